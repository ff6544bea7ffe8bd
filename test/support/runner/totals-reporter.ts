import type { Reporter, TestCase, TestModule } from 'vitest/node';
import { skipReasonOf } from './requirements.ts';
import { seedOf } from './seed.ts';

/** The number of skipped tests for each skip reason. Empty if no test was skipped. */
function reasonsOf(tests: readonly TestCase[]): string[] {
  const reasons = new Map<string, number>();
  for (const test of tests) {
    const result = test.result();
    if (result.state !== 'skipped') continue;
    const reason = result.note ?? skipReasonOf(test.tags) ?? 'without a reason';
    reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  }
  return [...reasons].map(([reason, count]) => `${count} ${reason}`);
}

const countOf = (tests: readonly TestCase[], state: string) =>
  tests.filter((test) => test.result().state === state).length;

/**
 * The totals of the tests that `EMULATORS=official` ran against Google's emulators: the conformance
 * tests of the `emulator` project, and all tests of the other projects. A conformance test that ran
 * against both emulators counts once.
 */
function officialTotals(tests: readonly TestCase[]): string {
  const keyOf = ({ module, name }: TestCase) => `${module.moduleId} ${name}`;
  const targetOf = (test: TestCase) =>
    test.meta().target ?? (test.project.name === 'emulator' ? 'embedded' : 'google');
  const asked = new Set(tests.filter((test) => targetOf(test) === 'google').map(keyOf));
  const own = tests.filter(
    (test) => targetOf(test) === 'google' || (test.meta().target && !asked.has(keyOf(test))),
  );
  const totals = `${countOf(own, 'passed')} passed, ${countOf(own, 'failed')} failed, ${countOf(own, 'skipped')} not run`;
  return `On Google's emulators: ${totals} (${reasonsOf(own).join(', ')})`;
}

const seedLine = () => `Seed of random input: TEST_SEED=${seedOf(process.env.TEST_SEED)}`;

/** The last line of a run: `N passed, N failed, N skipped`, counted from the results themselves. */
export default class TotalsReporter implements Reporter {
  onTestRunStart(): void {
    console.log(seedLine());
  }

  onTestRunEnd(modules: readonly TestModule[], errors: readonly unknown[]): void {
    const tests = modules.flatMap((module) => [...module.children.allTests()]);
    // A file that failed to load has no tests, so it must be counted separately.
    const unloaded = modules.filter(
      (module) =>
        module.state() === 'failed' && countOf([...module.children.allTests()], 'failed') === 0,
    );
    const [passed, failed] = [
      countOf(tests, 'passed'),
      countOf(tests, 'failed') + errors.length + unloaded.length,
    ];
    const skipped = tests.length - passed - countOf(tests, 'failed');
    if (process.env.EMULATORS === 'official') console.log(officialTotals(tests));
    else if (skipped > 0) console.log(['Skipped tests:', ...reasonsOf(tests)].join('\n  '));
    if (skipped > 0 && process.env.FAIL_ON_SKIP) {
      console.log(' FAIL  Tests were skipped, and FAIL_ON_SKIP is set.');
      process.exitCode = 1;
    }
    if (failed > 0) console.log(seedLine());
    console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
  }
}
