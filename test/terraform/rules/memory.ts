import { deployedIn } from './deployables.ts';
import { blockOf, type Rule, textOf } from './world.ts';

/**
 * A function reads 32 MB of pushes at a time, however many there are; with these in hand it takes
 * this much.
 */
const neededMb = 500;
const unitMb: Readonly<Record<string, number>> = { M: 1, Mi: 1.05, G: 1_000, Gi: 1_074 };

function mbOf(size: string): number {
  const [, number, unit = ''] = /^(\d+)(\w+)$/.exec(size) ?? [];
  return Number(number) * (unitMb[unit] ?? Number.NaN);
}

export const memoryRules: readonly Rule[] = [
  {
    name: 'a function has room for large messages',
    findings: (world) =>
      deployedIn(world)
        .filter(({ kind }) => kind !== 'appengine')
        .map(({ address, values }) => ({
          address,
          size: textOf(blockOf(values, 'service_config')?.available_memory),
        }))
        .filter(({ size }) => !(mbOf(size) >= neededMb))
        .map(
          ({ address, size }) =>
            `${address}: available_memory is ${size || 'not set'}; large messages take up to ${neededMb} MB`,
        ),
  },
];
