import { hashOf, seededRandom } from '../../src/emulator/core/faults.ts';

/** Random choices that depend only on the seed and the name. */
export function diceOf(seed: number, name: string) {
  const next = seededRandom(hashOf(`${seed} ${name}`));
  const between = (least: number, most: number) => least + Math.floor(next() * (most - least + 1));
  return {
    between,
    chance: (share: number) => next() < share,
    oneOf: <const T>(...choices: readonly T[]): T => choices[between(0, choices.length - 1)] as T,
    shuffled: <T>(items: Iterable<T>): T[] =>
      Array.from(items, (item) => ({ item, rank: next() }))
        .sort((left, right) => left.rank - right.rank)
        .map(({ item }) => item),
  };
}
