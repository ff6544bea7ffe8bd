/**
 * `split`: attempt each half of this part, unless it is a single item. `stop`: skip the parts that
 * follow in sequence.
 */
export type BisectStep = 'done' | 'split' | 'stop';

/** The size of the larger half. */
export const halfOf = (items: readonly unknown[]): number => Math.ceil(items.length / 2);

/**
 * Isolates the items that make a group fail: attempts the whole group, then the halves of every
 * part that asks for a split.
 */
export async function bisect<Item>(
  items: readonly Item[],
  attempt: (part: readonly Item[]) => Promise<BisectStep>,
  order: 'sequential' | 'concurrent' = 'sequential',
): Promise<'done' | 'stop'> {
  const step = await attempt(items);
  if (step !== 'split') return step;
  if (items.length < 2) return 'done';
  const middle = halfOf(items);
  const halves = [items.slice(0, middle), items.slice(middle)];
  if (order === 'concurrent') await Promise.all(halves.map((half) => bisect(half, attempt, order)));
  else for (const half of halves) if ((await bisect(half, attempt)) === 'stop') return 'stop';
  return 'done';
}
