import { deployedIn } from './deployables.ts';
import { blockOf, type Rule, textOf } from './world.ts';

/**
 * The memory that a function needs at its limit of 23 MB of push requests in progress. That limit
 * applies regardless of the number of requests.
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
