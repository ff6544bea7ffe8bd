import { hashOf, seededRandom } from '../../../src/emulator/core/faults.ts';

/**
 * The random numbers of one part of a run. They are independent of what other parts draw, so that a
 * run can be minimized.
 */
export type Dice = {
  next(): number;
  /** An integer from 0 to `limit`, exclusive. */
  below(limit: number): number;
  isBelow(chance: number): boolean;
  /** Like `isBelow`, but for a fault. The fault is recorded, and the minimizer can suppress it. */
  strikes(what: string, chance: number): boolean;
};

/**
 * The random faults of a run: `struck` occurred, and `spared` are suppressed. A fault has the same
 * name when the run is repeated.
 */
export type Misfortunes = { readonly spared: ReadonlySet<string>; readonly struck: string[] };

export function createDice(seed: number, name: string, { spared, struck }: Misfortunes): Dice {
  const next = seededRandom(hashOf(`${seed} ${name}`));
  let draws = 0;
  return {
    next,
    below: (limit) => Math.floor(next() * limit),
    isBelow: (chance) => next() < chance,
    strikes(what, chance) {
      draws += 1;
      if (next() >= chance) return false;
      const id = `${name}: ${what} ${draws}`;
      if (spared.has(id)) return false;
      struck.push(id);
      return true;
    },
  };
}
