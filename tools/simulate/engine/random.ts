import { hashOf, seededRandom } from '../../../src/emulator/core/faults.ts';

/**
 * Chance in one part of a run. What another part draws changes nothing here, so that a run can be
 * shortened.
 */
export type Dice = {
  next(): number;
  /** A whole number from 0 to below `limit`. */
  below(limit: number): number;
  isBelow(chance: number): boolean;
  /** As `isBelow`, for what goes wrong: it is told, and can be spared. */
  strikes(what: string, chance: number): boolean;
};

/**
 * What went wrong by chance in a run, by a name that a repeated run gives it again; and what is
 * spared there.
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
