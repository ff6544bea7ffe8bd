import type { Troubles } from '../scenarios/basic/plan.ts';

type Ran = { readonly isBroken: boolean; readonly misfortunes: readonly string[] };

/** What may be left out of a plan: items of these lists, and all processes but so many. */
export type Cuts<List extends string> = {
  readonly lists: readonly List[];
  readonly leastPlaces: number;
};

/** Of a list half, then quarters, … then single items are left out. */
function* cutsOf(length: number): Generator<(index: number) => boolean> {
  for (let size = Math.ceil(length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2))
    for (let from = 0; from < length; from += size)
      yield (index) => index < from || index >= from + size;
}

/** With less in it a run draws other chances, so that each cut is tried with some. */
const tries = 12;

/**
 * The fewest messages, processes, commands, disasters and misfortunes with which a run still breaks
 * the same promise.
 * @param run tells whether it is broken, and what went wrong by chance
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
  for (let size = Number.POSITIVE_INFINITY; sizeOf(shortest) < size; ) {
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
