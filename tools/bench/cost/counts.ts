import {
  type Arrival,
  type CountedWay,
  type Counts,
  headings,
  measures,
  nameOf,
  total,
  type Way,
} from '../../../src/cli/plan/ways.ts';
import { printTable } from '../measure/figures.ts';
import { arrivalsOf, bursts, warmedUp } from './arrivals.ts';
import { startProgram } from './programs.ts';
import { openRig } from './rig.ts';

/**
 * Rounds of single messages are mostly idle, so several configurations are counted concurrently.
 */
const waysAtOnce = 8;

/** Counts and prints the operations of each configuration. Bursts are counted one at a time. */
export async function countWays(ways: readonly Way[], repeats: number): Promise<CountedWay[]> {
  const counted: CountedWay[] = [];
  for (let from = 0; from < ways.length; from += waysAtOnce) {
    const rigs = await Promise.all(
      ways.slice(from, from + waysAtOnce).map((way) => openRig(way, startProgram)),
    );
    const begun = await Promise.all(
      rigs.map(async (rig) => {
        const count = await warmedUp(rig, repeats);
        const arrivals: Partial<Record<Arrival, Counts>> = {};
        for (const arrival of arrivalsOf(rig.way))
          if (!bursts.includes(arrival)) arrivals[arrival] = await count(arrival);
        return { ...rig, count, arrivals };
      }),
    );
    for (const { way, count, arrivals, close } of begun) {
      for (const arrival of arrivalsOf(way)) arrivals[arrival] ??= await count(arrival);
      await close();
      print({ way, arrivals });
      counted.push({ way, arrivals });
    }
  }
  return counted;
}

function print({ way, arrivals }: CountedWay): void {
  const used = measures.filter((measure) =>
    Object.values(arrivals).some((counts) => total(counts, measure) > 0),
  );
  console.log(nameOf(way));
  printTable([
    ['', ...used.map((measure) => headings[measure]), 'reads/writes/deletes by collection'],
    ...Object.entries(arrivals).map(([arrival, counts]) => [
      `  ${arrival}`,
      ...used.map((measure) => String(Number(total(counts, measure).toFixed(2)))),
      byCollection(counts),
    ]),
  ]);
  console.log();
}

function byCollection(counts: Counts): string {
  const collections = new Set(
    Object.keys(counts)
      .filter((name) => !name.includes('Bytes'))
      .flatMap((name) => name.split(' ').slice(1)),
  );
  const of = (collection: string) =>
    ['reads', 'writes', 'deletes']
      .map((measure) => counts[`${measure} ${collection}`] ?? 0)
      .join('/');
  return [...collections]
    .sort()
    .map((collection) => `${collection.replace('ptk-', '')} ${of(collection)}`)
    .join(', ');
}
