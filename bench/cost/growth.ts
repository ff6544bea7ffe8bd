import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Counts, nameOf, type Way } from '../../src/cli/plan/ways.ts';
import { type Figures, printTable } from '../measure/figures.ts';

export const grownWays: readonly Way[] = [
  { via: 'connect', store: 'two-tier' },
  { via: 'connect', store: 'firestore', order: 'outbox' },
  { via: 'connect', store: 'firestore', order: 'compact' },
  { via: 'connect', store: 'inbox', delay: 'ledger' },
];

/** `backlog`: messages of each stream. `size`: bytes of each. */
const dimensions = ['backlog', 'streams', 'size'] as const;
export type Load = Readonly<Record<(typeof dimensions)[number], number>>;
const baseOf = ({ order }: Way, scale: number): Load =>
  order
    ? { backlog: 25 * scale, streams: 4, size: 10_000 }
    : { backlog: 100 * scale, streams: 1, size: 10_000 };
const factor = 10;

/**
 * Smaller figures are noise, and are taken as these: a poll or a lost race, and what the compiler
 * leaves on the heap.
 */
const floors = { Cost: 20, Memory: 1 };
const kinds = ['Cost', 'Memory'] as const;
export type Measured = Readonly<Record<(typeof kinds)[number], Counts>>;

/**
 * For each dimension, by how much the cost and the memory that grow most have grown, over the
 * growth of the work.
 */
export async function measureGrowth(ways: readonly Way[], scale: number): Promise<Figures> {
  const worst: Record<string, number> = {};
  for (const way of ways) {
    const base = baseOf(way, scale);
    const small = await measure(way, base);
    const grown = new Map<keyof Load, Measured>();
    for (const dimension of dimensions.filter((name) => way.order || name !== 'streams'))
      grown.set(dimension, await measure(way, { ...base, [dimension]: base[dimension] * factor }));

    const rows = [
      [nameOf(way), 'base', ...[...grown.keys()].map((dimension) => `${dimension} x ${factor}`)],
    ];
    for (const kind of kinds)
      for (const [name, from] of Object.entries(small[kind])) {
        if (from === 0 && [...grown.values()].every((large) => large[kind][name] === 0)) continue;
        const cells = [...grown].map(([dimension, large]) => {
          const to = large[kind][name] ?? 0;
          const growth = to / Math.max(from, floors[kind]);
          worst[`${dimension}${kind}Growth`] = Math.max(
            worst[`${dimension}${kind}Growth`] ?? 0,
            growth / factor,
          );
          return `${shown(to)} (x ${shown(growth)})`;
        });
        rows.push([`  ${name}`, shown(from), ...cells]);
      }
    printTable([...rows, []]);
  }
  return worst;
}

const shown = (value: number): string => String(Number(value.toFixed(1)));

/** In a new process: what an earlier load left would be freed during this one. */
async function measure(way: Way, load: Load): Promise<Measured> {
  const script = join(import.meta.dirname, 'load-process.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [
    script,
    JSON.stringify(way),
    JSON.stringify(load),
  ]);
  return JSON.parse(stdout);
}
