import { invalidArgument } from './grpc.ts';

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

export type Paging = { readonly pageSize: number; readonly pageToken: string };
export type Page<Item> = { readonly items: readonly Item[]; readonly nextPageToken: string };

function sizeOf({ pageSize }: Paging, maxSize: number): number {
  if (pageSize < 0) throw invalidArgument(`page_size is ${pageSize}; it must not be negative`);
  return Math.min(pageSize || maxSize, maxSize);
}

const maxListPage = 1_000;

const foreignToken = (token: string) =>
  invalidArgument(`page_token "${token}" was not issued by this service`);

/**
 * The response with one page of a list that is in creation order. The page token is the next page's
 * offset.
 * @param member the field of the response that holds the items
 */
export function listPage(member: string, all: readonly unknown[], paging: Paging): object {
  const from = Number(paging.pageToken);
  const end = from + sizeOf(paging, maxListPage);
  if (!Number.isSafeInteger(from) || from < 0) throw foreignToken(paging.pageToken);
  return { [member]: all.slice(from, end), nextPageToken: end < all.length ? String(end) : '' };
}

/**
 * One page in the order of the items' names. The page token is the previous page's last name, so
 * paging stays correct when items are added or deleted.
 */
export function pageByName<Item>(
  all: Iterable<Item>,
  nameOf: (item: Item) => string,
  paging: Paging,
  { maxSize = Number.POSITIVE_INFINITY, compare = byCodeUnits },
): Page<Item> {
  const after = Buffer.from(paging.pageToken, 'base64url').toString();
  if (tokenOf(after) !== paging.pageToken) throw foreignToken(paging.pageToken);
  const rest = [...all]
    .filter((item) => after === '' || compare(nameOf(item), after) > 0)
    .sort((left, right) => compare(nameOf(left), nameOf(right)));
  const items = rest.slice(0, sizeOf(paging, maxSize));
  const last = items.length < rest.length ? items.at(-1) : undefined;
  return { items, nextPageToken: last === undefined ? '' : tokenOf(nameOf(last)) };
}

const tokenOf = (name: string): string => Buffer.from(name).toString('base64url');

const byCodeUnits = (left: string, right: string): number =>
  Number(left > right) - Number(left < right);
