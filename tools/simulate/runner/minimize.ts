import type { Troubles } from '../scenarios/basic/plan.ts';

type Ran = { readonly isBroken: boolean; readonly misfortunes: readonly string[] };

/**
 * What may be removed from a plan: items of these lists, and processes down to a minimum number.
 */
export type Cuts<List extends string> = {
  readonly lists: readonly List[];
  readonly leastPlaces: number;
};

/** Filters that remove each half of a list, then each quarter, and so on down to single items. */
function* cutsOf(length: number): Generator<(index: number) => boolean> {
  for (let size = Math.ceil(length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2))
    for (let from = 0; from < length; from += size)
      yield (index) => index < from || index >= from + size;
}

/** A smaller plan draws different random numbers, so each cut is tried several times. */
const tries = 12;

/**
 * Minimizes a plan to the fewest messages, processes, commands, disasters and random faults that
 * still violate the same guarantee.
 * @param run reports whether the guarantee is violated, and which random faults occurred
 */
export async function shortened<
  List extends string,
  Plan extends Troubles & Record<List, readonly unknown[]>,
>(
  plan: Plan,
  { lists, leastPlaces }: Cuts<List>,
  run: (plan: Plan) => Promise<Ran>,
): Promise<Plan> {
  const sizeOf = (one: Plan): number => lists.reduce((size, name) => size + one[name].length, 0);
  let shortest = plan;
  const isTaken = async (candidate: Plan, chances: number): Promise<boolean> => {
    for (let chance = 0; chance < chances; chance++) {
      const tried =
        chance === 0 ? candidate : { ...candidate, seed: candidate.seed + chance, spared: [] };
      if (!(await run(tried)).isBroken) continue;
      shortest = tried;
      return true;
    }
    return false;
  };
  for (let size = Number.POSITIVE_INFINITY; sizeOf(shortest) < size;) {
    size = sizeOf(shortest);
    for (const name of lists)
      for (const stays of cutsOf(shortest[name].length))
        if (shortest[name].some((_, index) => !stays(index)))
          await isTaken(
            {
              ...shortest,
              [name]: (shortest[name] as readonly unknown[]).filter((_, index) => stays(index)),
            },
            tries,
          );
  }
  while (shortest.skewsMs.length > leastPlaces)
    if (!(await isTaken({ ...shortest, skewsMs: shortest.skewsMs.slice(0, -1) }, tries))) break;
  await isTaken({ ...shortest, skewsMs: shortest.skewsMs.map(() => 0) }, 1);
  const { misfortunes } = await run(shortest);
  for (const stays of cutsOf(misfortunes.length))
    await isTaken(
      {
        ...shortest,
        spared: [...shortest.spared, ...misfortunes.filter((_, index) => !stays(index))],
      },
      1,
    );
  return shortest;
}
