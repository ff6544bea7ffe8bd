import type {
  Reporter,
  SerializedError,
  TestCase,
  TestModule,
  TestSuite,
  Vitest,
} from 'vitest/node';

type Entity = TestCase | TestSuite | TestModule;

const shellQuoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;
const asPattern = (text: string): string => text.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&');

const baseCommand = (): string => `TEST_SEED=${process.env.TEST_SEED} npx vitest run --mode search`;

/** Repeats the outermost suite or else the file, because a test may depend on the tests before it. */
function repeatCommandOf(entity: Entity): string {
  if (entity.type === 'module')
    return `${baseCommand()} --project ${entity.project.name} ${entity.relativeModuleId}`;
  const command = repeatCommandOf(entity.parent);
  return entity.type === 'suite' && entity.parent.type === 'module'
    ? `${command} -t ${shellQuoted(`^${asPattern(entity.name)} `)}`
    : command;
}

/**
 * Cancels the run at the deadline, and reports the results up to then. A test that the deadline
 * interrupts is not counted, but it is named, because it may hang.
 */
export class SearchReporter implements Reporter {
  readonly totals = { passed: 0, failed: 0, skipped: 0 };
  readonly #commands = new Set<string>();
  readonly #skipReasons = new Set<string>();
  /** When each running test began. */
  readonly #running = new Map<TestCase, number>();
  readonly #deadline: AbortSignal;
  #vitest: Vitest | undefined;
  #unhandledAtDeadline: number | undefined;

  constructor(deadline: AbortSignal) {
    this.#deadline = deadline;
    deadline.addEventListener('abort', () => {
      for (const [test, startMs] of this.#running) {
        const seconds = Math.round((performance.now() - startMs) / 1_000);
        console.log(`interrupted after ${seconds} s: ${test.fullName}\n  ${repeatCommandOf(test)}`);
      }
      this.#cancel();
    });
  }

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
    console.log(`Searching with TEST_SEED=${process.env.TEST_SEED}`);
  }

  /** The deadline may have passed during the set-up, when there was no run to cancel. */
  onTestModuleStart(): void {
    if (this.#deadline.aborted) this.#cancel();
  }

  onTestCaseReady(test: TestCase): void {
    this.#running.set(test, performance.now());
  }

  onTestCaseResult(test: TestCase): void {
    this.#running.delete(test);
    if (this.#deadline.aborted) return;
    const result = test.result();
    if (result.state === 'passed') this.totals.passed += 1;
    if (result.state === 'failed') this.#fail(test.fullName, result.errors, repeatCommandOf(test));
    if (result.state === 'skipped') {
      this.totals.skipped += 1;
      this.#skipReasons.add(
        result.note ?? `${test.module.relativeModuleId} ${test.tags.join(' ')}`,
      );
    }
  }

  onTestSuiteResult(suite: TestSuite): void {
    if (!this.#deadline.aborted) this.#fail(suite.fullName, suite.errors(), repeatCommandOf(suite));
  }

  onTestModuleEnd(module: TestModule): void {
    if (this.#deadline.aborted) return;
    const seconds = Math.round(module.diagnostic().duration / 1_000);
    const title = `${module.relativeModuleId} (${module.project.name})`;
    console.log(`${module.state()} after ${seconds} s: ${title}`);
    this.#fail(title, module.errors(), repeatCommandOf(module));
  }

  onTestRunEnd(_: unknown, errors: readonly SerializedError[]): void {
    for (const error of errors.slice(0, this.#unhandledAtDeadline))
      this.#fail('unhandled error', [error], `${baseCommand()} ${error.VITEST_TEST_PATH ?? ''}`);
  }

  printSummary(): void {
    const printList = (heading: string, lines: ReadonlySet<string>) => {
      if (lines.size > 0) console.log([heading, ...lines].join('\n  '));
    };
    const { passed, failed, skipped } = this.totals;
    printList('Skipped tests:', this.#skipReasons);
    printList('Repeat the failures with:', this.#commands);
    if (passed + failed === 0)
      console.log('No test finished. Check the filter, or allow more time.');
    console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
  }

  #cancel(): void {
    this.#unhandledAtDeadline ??= this.#vitest?.state.getUnhandledErrors().length;
    this.#vitest?.cancelCurrentRun('keyboard-input').catch(console.error);
  }

  #fail(title: string, errors: readonly SerializedError[], command: string): void {
    if (errors.length === 0) return;
    this.totals.failed += 1;
    this.#commands.add(command);
    console.log(` FAIL  ${title}\n${command}`);
    for (const error of errors) this.#vitest?.logger.printError(error);
  }
}
