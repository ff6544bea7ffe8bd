/**
 * One page of a list: at most `limit` items that follow `after`, the last item of the previous
 * page.
 */
export type Part<Item> = { readonly after?: Item | undefined; readonly limit?: number | undefined };

/** Inserts an item into a sorted array and keeps only the first `count` items. */
export function insertSorted<Item>(
  items: Item[],
  item: Item,
  count: number,
  compare: (left: Item, right: Item) => number,
): void {
  const last = items.at(-1);
  if (items.length >= count && (!last || compare(item, last) >= 0)) return;
  const index = firstIndex(items, (other) => compare(item, other) <= 0);
  items.splice(index, 0, item);
  if (items.length > count) items.pop();
}

/**
 * Binary search: the index of the first item that fits, or the length if none does. All later items
 * must fit too.
 */
export function firstIndex<Item>(items: readonly Item[], fits: (item: Item) => boolean): number {
  let low = 0;
  for (let high = items.length; low < high;) {
    const middle = (low + high) >> 1;
    if (fits(items[middle] as Item)) high = middle;
    else low = middle + 1;
  }
  return low;
}
