/** A part of a list: what follows the item `after`, where the part before ended, and so many at most. */
export type Part<Item> = { readonly after?: Item | undefined; readonly limit?: number | undefined };

/** Puts an item in its place among the first `count`, and leaves out what comes after them. */
export function insertSorted<Item>(items: Item[], item: Item, count: number, compare: (left: Item, right: Item) => number): void {
  const last = items.at(-1);
  if (items.length >= count && (!last || compare(item, last) >= 0)) return;
  let low = 0;
  for (let high = items.length; low < high; ) {
    const middle = (low + high) >> 1;
    const other = items[middle];
    if (other && compare(item, other) > 0) low = middle + 1;
    else high = middle;
  }
  items.splice(low, 0, item);
  if (items.length > count) items.pop();
}
