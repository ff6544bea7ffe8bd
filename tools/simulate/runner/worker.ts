import { enableCompileCache } from 'node:module';
import { parentPort, workerData } from 'node:worker_threads';
import { endsRow } from '../engine/step-limit.ts';
import { loadInstead } from '../planting/load.ts';
import type { Sources } from '../planting/plant.ts';
import { mixedReleases } from './scenario-seeds.ts';

/**
 * The name of a protection, and the files to load instead of the originals in order to remove it.
 */
export type Removal = { readonly name: string; readonly sources: Sources };
/**
 * The seeds for one thread; `tells` asks for a timeline. If a protection is removed, the thread
 * stops at the first seed that fails.
 */
export type Job = {
  readonly seeds: readonly number[];
  readonly without?: Removal;
  /** The result of `plantSwitchable`, and the protection to remove for each of the first seeds. */
  readonly switched?: { readonly sources: Sources; readonly names: readonly string[] };
  readonly tells?: boolean;
  readonly isMixed?: boolean;
};
export type Broken = {
  readonly seed: number;
  readonly row: string;
  readonly what: string;
  /** The protection that `switched` removed for this run. */
  readonly removed?: string | undefined;
};
export type Tested = { readonly runs: number; readonly times: number };
/** The seed whose run is starting, or `undefined` after the last run. */
export type Progress = { readonly running: number | undefined };
export type Done = {
  readonly seeds: number;
  readonly messages: number;
  readonly kills: number;
  readonly faults: number;
  /** For each guarantee, how many runs tested it, and how often. */
  readonly tests: Readonly<Record<string, Tested>>;
  /** The same counts for each situation that a scenario is meant to produce. */
  readonly situations: Readonly<Record<string, Tested>>;
  /** The same counts for each exception that has excused a violation. */
  readonly exceptions: Readonly<Record<string, Tested>>;
  readonly broken: readonly Broken[];
  readonly story: readonly string[];
};

const { seeds, without, switched, tells = false, isMixed = false } = workerData as Job;
const release = isMixed ? mixedReleases[0] : undefined;
// Each thread loads the whole toolkit.
enableCompileCache();
loadInstead(without?.sources ?? switched?.sources ?? []);
// Runs create thousands of errors on purpose, and their stack traces are never read.
Error.stackTraceLimit = 0;
const { scenarioOf } = await import('../scenarios.ts');

const done = { seeds: 0, messages: 0, kills: 0, faults: 0 };
const tests: Record<string, Tested> = {};
const situations: Record<string, Tested> = {};
const exceptions: Record<string, Tested> = {};
const broken: Broken[] = [];
let story: readonly string[] = [];
const count = (counts: Record<string, Tested>, name: string, more: number) => {
  const { runs = 0, times = 0 } = counts[name] ?? {};
  counts[name] = { runs: runs + Math.sign(more), times: times + more };
};
for (const [index, seed] of seeds.entries()) {
  if (without && broken.length > 0) break;
  const removed = switched?.names[index];
  parentPort?.postMessage({ running: seed } satisfies Progress);
  Object.assign(globalThis, { removedProtection: removed });
  const report = await scenarioOf(seed).run(seed, tells, release);
  done.seeds += 1;
  for (const name of ['messages', 'kills', 'faults'] as const) done[name] += report[name];
  for (const found of report.checks) {
    count(tests, found.row, found.tests);
    for (const what of found.broken) broken.push({ seed, row: found.row, what, removed });
  }
  for (const [name, times] of Object.entries(report.situations)) count(situations, name, times);
  const applied = report.checks.flatMap(({ applied = {} }) => Object.entries(applied));
  for (const [name, all] of Map.groupBy(applied, ([name]) => name))
    count(
      exceptions,
      name,
      all.reduce((sum, [, times]) => sum + times, 0),
    );
  ({ story } = report);
}
parentPort?.postMessage({ running: undefined } satisfies Progress);
const [first] = broken;
// To minimize an endless run would take hundreds of runs up to the limit.
if (tells && first && first.row !== endsRow)
  story = await scenarioOf(first.seed).shortestStory(first.seed, first.row, release);
parentPort?.postMessage({ ...done, tests, situations, exceptions, broken, story } satisfies Done);
