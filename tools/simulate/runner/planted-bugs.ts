import { writeFileSync } from 'node:fs';
import { plant, readMarkedSources } from '../planting/plant.ts';
import type { Protection } from '../planting/protection.ts';
import { protections } from '../planting/protections.ts';
import { plantSwitchable } from '../planting/switchable.ts';
import recorded from '../seeds.json' with { type: 'json' };
import { runsOf, seedsOf } from './scenario-seeds.ts';
import { run, runAll } from './thread.ts';
import type { Broken, Job, Removal } from './worker.ts';

/** The search for a planted bug gives up after this many seeds. */
export const mostSeeds = 10_000;

const recordedSeeds: Readonly<Record<string, number>> = recorded;
const sources = readMarkedSources();

export const removalOf = (protection: Protection): Removal => ({
  name: protection.name,
  sources: plant(protection, sources),
});

/**
 * Tries the recorded seed first. After a change to the toolkit or the simulator, that seed may no
 * longer find the bug, and the search continues at seed 1.
 */
export function searchFor(without: Protection, count: number): Job {
  const seeds = runsOf(1, count);
  const first = seeds.filter((seed) => seed === recordedSeeds[without.name]);
  return {
    without: removalOf(without),
    seeds: seedsOf(without.scenario ?? 'basic', [...new Set([...first, ...seeds])]),
  };
}

/** Runs each recorded seed with its bug, and then each of those seeds without any bug. */
function recordedRuns(planted: readonly Protection[]): Job {
  const names = planted.map(({ name }) => name).filter((name) => name in recordedSeeds);
  const seeds = names.flatMap((name) => recordedSeeds[name] ?? []);
  return {
    seeds: [...seeds, ...new Set(seeds)],
    switched: { sources: plantSwitchable(planted, sources), names },
  };
}

export type Findings = {
  /** For each protection's name, a seed that fails without that protection. */
  readonly failingSeeds: ReadonlyMap<string, number>;
  /** A seed finds a planted bug only if the seed passes without that bug. */
  readonly brokenWithoutBug: readonly Broken[];
};

/**
 * Tries the recorded seeds in one thread. Each bug that remains gets a search of its own.
 * @param isolated whether every bug gets its own thread, where no earlier run can affect the result
 */
export async function findPlantedBugs(
  planted: readonly Protection[],
  threads: number,
  isolated: boolean,
): Promise<Findings> {
  const failingSeeds = new Map<string, number>();
  const brokenWithoutBug: Broken[] = [];
  const first = recordedRuns(isolated ? [] : planted);
  const done = await run(first);
  // A thread that was stopped in an endless run proves nothing.
  const isComplete = done.seeds === first.seeds.length;
  for (const failure of isComplete ? done.broken : []) {
    if (failure.removed) failingSeeds.set(failure.removed, failure.seed);
    else brokenWithoutBug.push(failure);
  }

  const searches = planted
    .filter(({ name }) => !failingSeeds.has(name))
    .map((protection) => searchFor(protection, mostSeeds));
  await runAll(searches.values(), threads, ({ broken: [failure] }, { without }) => {
    if (failure && without) failingSeeds.set(without.name, failure.seed);
  });

  const checked = isComplete ? first.seeds : [];
  const seeds = [...new Set(failingSeeds.values())].filter((seed) => !checked.includes(seed));
  if (seeds.length > 0) brokenWithoutBug.push(...(await run({ seeds })).broken);
  return { failingSeeds, brokenWithoutBug };
}

export function recordSeeds(failingSeeds: Findings['failingSeeds']): void {
  const seeds = protections.map(({ name }) => [
    name,
    failingSeeds.get(name) ?? recordedSeeds[name],
  ]);
  writeFileSync(
    new URL('../seeds.json', import.meta.url),
    `${JSON.stringify(Object.fromEntries(seeds), null, 2)}\n`,
  );
}
