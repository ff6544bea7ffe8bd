import { parseArgs } from 'node:util';
import { plant, readMarkedSources } from '../../tools/simulate/planting/plant.ts';
import { seedOf } from '../support/runner/seed.ts';
import { type Case, type Mistake, type Scenario, type StoreName, titleOf } from './case.ts';
import { type Control, controls } from './controls.ts';
import { runBusyLoad } from './driver/busy-load.ts';
import { runLoad } from './driver/load.ts';
import { createRunner } from './driver/rounds.ts';
import type { Report } from './driver/trial.ts';
import { openWorld, type World } from './driver/world.ts';
import type { CrashTest } from './figures.ts';
import { entriesOf } from './journal.ts';
import { sample, withEveryFault } from './matrix.ts';
import { alwaysInUnits, postgresProtections } from './protections.ts';
import { scenarioOf, scenarios, scenariosByFeature } from './scenarios.ts';
import { type ControlReport, summarize } from './summary.ts';

function countOf(flag: string, text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new Error(`--${flag} is "${text}"; it must be a whole number`);
}

/** `README.md` describes the flags. */
function optionsOf(args: readonly string[]) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string' },
      scenario: { type: 'string', multiple: true },
      fault: { type: 'string', default: '' },
      sample: { type: 'string' },
      laps: { type: 'string', default: '1' },
      busy: { type: 'boolean', default: false },
      units: { type: 'boolean', default: false },
      compact: { type: 'boolean', default: false },
      planted: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
    },
  });
  return {
    ...values,
    seed: seedOf(values.seed),
    scenarios: values.scenario?.map(scenarioOf) ?? scenarios,
    sample: values.sample ? countOf('sample', values.sample) : Number.POSITIVE_INFINITY,
    laps: countOf('laps', values.laps),
  };
}

type Suite = (world: World, options: ReturnType<typeof optionsOf>) => Promise<Report[]>;

/**
 * Runs each scenario without a fault to learn its injection points, and then with faults at those
 * points.
 */
const matrix =
  (included: readonly Scenario[], stores: readonly StoreName[]): Suite =>
  async (world, options) => {
    await using runner = createRunner(world);
    const faultless = await runner.run(
      included
        .filter((scenario) => options.scenarios.includes(scenario))
        .filter(({ subscriptions }) => !options.units || subscriptions[0]?.transaction)
        .flatMap((scenario) => scenario.stores.map((store) => ({ scenario, store })))
        .filter(({ store }) => stores.includes(store)),
    );
    const cases = faultless
      .flatMap((report) => withEveryFault(report.case, stepsOf(report)))
      .filter((given) => titleOf(given).includes(options.fault));
    if (cases.length === 0) throw new Error('no case matches --scenario and --fault');
    const chosen = sample(cases, options.sample, options.seed);
    console.log(`running ${chosen.length} of ${cases.length} cases`);
    return [...faultless, ...(await runner.run(chosen))];
  };

/** The injection points that a test case passed before its final redelivery of all messages. */
function stepsOf({ history: { journal } }: Report): string[] {
  const end = journal.findIndex(({ is }) => is === 'redelivery');
  return entriesOf(journal.slice(0, end), 'step').map(({ step }) => step);
}

const caseOf = ({ revealedBy, fault }: Control): Case => ({
  scenario: scenarioOf(revealedBy),
  store: 'postgres',
  ...(fault && { fault }),
});

/**
 * Runs the test case for each deliberate application mistake and each planted toolkit bug. A bug's
 * test case must also pass without the bug.
 */
async function runControls(world: World) {
  await using runner = createRunner(world);
  const all = await runner.run([
    ...postgresProtections.map(caseOf),
    ...Object.entries(controls).map(([name, control]) => ({
      ...caseOf(control),
      mistake: name as Mistake,
    })),
  ]);
  const defective = all.flatMap((report): ControlReport[] => {
    const { mistake } = report.case;
    return mistake
      ? [{ ...report, name: `with ${mistake}`, breaks: controls[mistake].breaks }]
      : [];
  });
  const sources = readMarkedSources();
  for (const protection of postgresProtections) {
    await using planted = createRunner(world, plant(protection, sources));
    for (const report of await planted.run([caseOf(protection)]))
      defective.push({
        ...report,
        name: `without "${protection.name}"`,
        breaks: protection.breaks,
      });
  }
  return { correct: all.filter((report) => !report.case.mistake), defective };
}

const crashTestOf =
  (suite: Suite): CrashTest =>
  async (args) => {
    const options = optionsOf(args);
    console.log(`seed ${options.seed}`);
    await using stack = new AsyncDisposableStack();
    const world = await openWorld(stack, options.seed, options.keep);
    if (!options.planted) {
      const sources = options.units ? plant(alwaysInUnits, readMarkedSources()) : undefined;
      const startWorker = () => world.startWorker(sources);
      return summarize(await suite({ ...world, startWorker }, options), []);
    }
    const { correct, defective } = await runControls(world);
    return summarize(correct, defective);
  };

export const suites: Readonly<Record<string, CrashTest>> = {
  dedup: crashTestOf(matrix(scenariosByFeature.dedup, ['firestore', 'redis', 'two-tier'])),
  fifo: crashTestOf(matrix(scenariosByFeature.fifo, ['firestore'])),
  delay: crashTestOf(matrix(scenariosByFeature.delay, ['firestore'])),
  postgres: crashTestOf(matrix(scenarios, ['postgres'])),
  'postgres-faults': crashTestOf(async (world, { seed, laps, busy, compact }) => {
    if (busy && compact) throw new Error('--busy publishes without the toolkit; remove --compact');
    const numbering = compact ? 'compact' : undefined;
    return [await (busy ? runBusyLoad(world, seed, laps) : runLoad(world, seed, laps, numbering))];
  }),
};
