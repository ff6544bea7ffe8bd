import { type Figures, median, printTable } from '../../measure/figures.ts';
import { ratioWithSpread } from '../../measure/rounds.ts';
import { type Fleet, fleetSize, startFleet, stores } from './fleet.ts';
import { loads } from './loads.ts';
import { type Result, runRound } from './round.ts';

export type WorkersSetup = { readonly repeats: number; readonly scale: number };

export const workerCounts = [1, 2, fleetSize];

/** Every combination, with a name such as `workersPostgresBusyTransaction10ms`. */
export const workerRows = stores.flatMap((store) =>
  [0, 10].flatMap((latencyMs) =>
    [false, true].flatMap((transaction) =>
      Object.entries(loads).map(([loadName, load]) => ({
        name: `workers${store}${loadName}${transaction ? 'Transaction' : ''}${latencyMs ? `${latencyMs}ms` : ''}`,
        isOptional: transaction && load !== loads.Busy,
        store,
        latencyMs,
        transaction,
        load,
      })),
    ),
  ),
);
export type WorkerRow = (typeof workerRows)[number];

/** The name of a median in the JSON output, such as `workersPostgresBusyPerSecond4`. */
export const figureName = (row: WorkerRow, figure: string, workerCount: number): string =>
  `${row.name}${figure.replace(/^./, (first) => first.toUpperCase())}${workerCount}`;

/** One benchmark part per row. The first part that runs starts the processes. */
export function createWorkerParts() {
  let fleet: Fleet | undefined;
  const warmModes = new Set<string>();

  async function measure(row: WorkerRow, { repeats, scale }: WorkersSetup): Promise<Figures> {
    fleet ??= await startFleet();
    const mode = `${row.store} ${row.transaction}`;
    if (!warmModes.has(mode)) await warmUp(fleet, row, Math.min(scale, 1));
    warmModes.add(mode);
    const servers = await fleet.serversOf(row.store, row.latencyMs);
    const results = new Map(workerCounts.map((count) => [count, [] as Result[]]));
    for (let repeat = 1; repeat <= repeats; repeat++) {
      // No ratio uses the result for two workers, so that count is measured only once.
      const pair = repeat % 2 === 1 ? [1, fleetSize] : [fleetSize, 1];
      const shown: string[] = [];
      for (const workerCount of repeat === 1 ? [2, ...pair] : pair) {
        const result = await runRound(fleet, { ...row, servers, workerCount, scale });
        results.get(workerCount)?.push(result);
        shown.push(`${result[row.load.figure]?.toFixed(1)} with ${workerCount}`);
      }
      console.log(`${row.name} ${row.load.figure} ${repeat}/${repeats}: ${shown.join(', ')}`);
    }
    return summarize(row, results);
  }

  return {
    parts: Object.fromEntries(
      workerRows.map((row) => [row.name, (setup: WorkersSetup) => measure(row, setup)]),
    ),
    stop: () => fleet?.stop(),
  };
}

/** Warms up each process alone, and then all processes together. */
async function warmUp(fleet: Fleet, { store, transaction }: WorkerRow, scale: number) {
  const servers = await fleet.serversOf(store, 0);
  for (const workerCount of [...Array(fleetSize).fill(1), fleetSize])
    await runRound(fleet, {
      servers,
      latencyMs: 0,
      transaction,
      load: loads.Busy,
      workerCount,
      scale,
    });
}

/**
 * Prints all medians of a row.
 * @returns the medians of the row's main figure and operation counts, and the ratios
 */
function summarize(row: WorkerRow, results: ReadonlyMap<number, readonly Result[]>): Figures {
  const valuesOf = (figure: string, count: number) =>
    (results.get(count) ?? []).map((result) => result[figure] ?? Number.NaN);
  const measured = Object.keys(results.get(1)?.[0] ?? {});
  printTable([
    ['workers', ...workerCounts.map(String)],
    ...measured.map((figure) => [
      figure,
      ...workerCounts.map((count) => median(valuesOf(figure, count)).toFixed(2)),
    ]),
  ]);
  const compared = (figure: string, ratio: string): Figures => ({
    ...Object.fromEntries(
      workerCounts.map((count) => [
        figureName(row, figure, count),
        median(valuesOf(figure, count)),
      ]),
    ),
    ...ratioWithSpread(row.name + ratio, valuesOf(figure, fleetSize), valuesOf(figure, 1)),
  });
  return {
    ...compared(row.load.figure, 'Ratio'),
    ...compared('calls', 'CallsRatio'),
    ...(measured.includes('billed') && compared('billed', 'BilledRatio')),
  };
}
