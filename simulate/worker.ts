import { enableCompileCache } from 'node:module';
import { parentPort, workerData } from 'node:worker_threads';
import { type Protection, takeOut } from './protections.ts';

/** What one thread does: it runs seeds, or tells the story of one. Without a protection it ends with the first seed that breaks a promise. */
export type Job = { readonly seeds: readonly number[]; readonly without?: Protection; readonly tells?: boolean };
export type Broken = { readonly seed: number; readonly row: string; readonly what: string };
export type Tested = { readonly runs: number; readonly times: number };
export type Done = {
  readonly seeds: number;
  readonly messages: number;
  readonly kills: number;
  readonly faults: number;
  /** In how many runs each promise was put to the test, and how often. */
  readonly tests: Readonly<Record<string, Tested>>;
  readonly broken: readonly Broken[];
  readonly story: readonly string[];
};

const { seeds, without, tells = false } = workerData as Job;
// Each protection takes a thread of its own, which loads the whole toolkit.
enableCompileCache();
if (without) takeOut(without);
// Thousands of errors are made on purpose, and nobody reads where.
Error.stackTraceLimit = 0;
const [{ planOf }, { promises }, { simulate }, { shortened }] = await Promise.all([
  import('./plan.ts'),
  import('./promises.ts'),
  import('./world.ts'),
  import('./shorten.ts'),
]);

const done = { seeds: 0, messages: 0, kills: 0, faults: 0 };
const tests: Record<string, Tested> = {};
const broken: Broken[] = [];
let story: readonly string[] = [];
for (const seed of seeds) {
  if (without && broken.length > 0) break;
  const outcome = await simulate(planOf(seed), tells);
  done.seeds += 1;
  done.messages += outcome.accepted.size;
  done.kills += outcome.machines.filter((machine) => !machine.isAlive()).length;
  done.faults += outcome.misfortunes.length + outcome.plan.disasters.length;
  for (const { row, check } of promises) {
    const found = check(outcome);
    const { runs = 0, times = 0 } = tests[row] ?? {};
    tests[row] = { runs: runs + Math.sign(found.tests), times: times + found.tests };
    for (const what of found.broken) broken.push({ seed, row, what });
  }
  story = outcome.story;
}
const [first] = broken;
if (tells && first) {
  const promise = promises.find(({ row }) => row === first.row);
  const run = async (plan: Parameters<typeof simulate>[0]) => {
    const outcome = await simulate(plan);
    return { isBroken: promise !== undefined && promise.check(outcome).broken.length > 0, misfortunes: outcome.misfortunes };
  };
  const shortest = await simulate(await shortened(planOf(first.seed), run), true);
  story = [`set up with ${JSON.stringify(shortest.plan.setup)}`, ...shortest.story, ...(promise?.check(shortest).broken ?? [])];
}
parentPort?.postMessage({ ...done, tests, broken, story } satisfies Done);
