import type { Scans } from '../../shared/core/continued-scan.ts';
import type { Count, ReadSummary } from '../../shared/core/lists.ts';
import {
  type CauseRange,
  type Causes,
  continueCauses,
  type DeadLetterGroup,
  groupOfLetter,
  largestFirst,
  readCauses,
  scanPageSize,
  selectedRows,
} from '../../shared/failures/dead-letters/causes.ts';
import { joinedOrder } from '../../shared/failures/dead-letters/decide-order.ts';
import {
  causeIdOf,
  causeIdsOf,
  groupOf,
  sharedIdDigits,
  shortIdOf,
} from '../../shared/failures/dead-letters/group-key.ts';
import type {
  DeadLetterInspection,
  DeadLetterQueries,
  DeadLetterRow,
  GroupKey,
} from '../../shared/failures/dead-letters/inspection.ts';

export type DeadLetterGroups = ReadSummary & {
  readonly total: Count;
  /**
   * Those whose retry was requested and has not finished. They are in neither `total` nor a group.
   */
  readonly retrying: Count;
  /** The largest first. */
  readonly groups: readonly DeadLetterGroup[];
  /**
   * The list is incomplete: there are more groups, or ungrouped dead letters, for example because
   * an index is missing (`lacksIndex`).
   */
  readonly isMore: boolean;
  /** The `after` of the following groups. */
  readonly next: GroupKey | undefined;
  /** The store's clock before the first count. */
  readonly startedAtMs: number;
};

export type GroupOptions = {
  /** The most keys to list. Each has a group for each of its causes. */
  readonly mostGroups?: number;
  /** A key is split by cause only if the total stays within these reads. */
  readonly reads?: number;
  /** A key with more causes is not split, so that it hides no other. */
  readonly mostCauses?: number;
  /** With these, a key that does not fit into `reads` is split over several calls. */
  readonly scans?: Scans<Causes>;
  /** Only the dead letters of this subscription, by its short name. */
  readonly subscription?: string | undefined;
  readonly after?: GroupKey | undefined;
};

type Inspected = { readonly store: { readonly inspect: DeadLetterInspection } };

/** Counts stop here. */
export const maxCountedLetters = 10_000;
/** The `reads` of `dead-letters groups`, which may read far more than a page. */
export const commandReads = 100_000;
/** Firestore bills one read for this many. */
const countedPerRead = 1_000;
/** The reads for counting beyond the first thousand, shared by the groups that have more. */
const largeCountReads = 44;

/**
 * Counts the stored dead letters, and groups them. It jumps from key to key, so a huge group hides
 * no other. That costs 4 reads without dead letters, and at most 68 + 4 for each key. Splitting a
 * key by cause costs one read for each of its dead letters.
 * @throws STORE_UNAVAILABLE
 */
export async function readDeadLetterGroups(
  { store }: Inspected,
  options: GroupOptions = {},
): Promise<DeadLetterGroups> {
  const { mostGroups = 20, subscription, after } = options;
  const queries = store.inspect.begin();
  const startedAtMs = await queries.fetchNowMs();
  const countOf = (state: 'dead' | 'retrying') =>
    queries.countDeadLetters(
      { state, ...(subscription !== undefined && { subscription }) },
      maxCountedLetters,
    );
  const [total, retrying] = await Promise.all([countOf('dead'), countOf('retrying')]);
  const found: DeadLetterRow[] = [];
  for await (const row of latestOfGroups(queries, after, subscription))
    if (found.push(row) > mostGroups) break;
  const latest = found.slice(0, mostGroups);
  const counted = await countedFurther(
    queries,
    await Promise.all(latest.map((row) => described(queries, row))),
  );
  const keys = counted.filter(({ count }) => count.count > 0);
  const groups = await splitByCause(queries, keys, options);
  const last = found.length > mostGroups ? latest.at(-1) : undefined;
  const grouped = keys.reduce(
    (sum, { count }) => sum + (count.isMore ? Number.POSITIVE_INFINITY : count.count),
    0,
  );
  const isMore = last !== undefined || (after === undefined && grouped < total.count);
  return {
    ...queries.summary(),
    total,
    retrying,
    groups,
    isMore,
    next: last && groupOf(last),
    startedAtMs,
  };
}

/** A count is far cheaper than reading a key's dead letters only to find that they are too many. */
async function countedInFull(
  queries: DeadLetterQueries,
  key: DeadLetterGroup,
): Promise<DeadLetterGroup> {
  if (!key.count.isMore) return key;
  const range = { group: key, untilOrderMs: key.latestOrderMs };
  return { ...key, count: await queries.countDeadLetterGroup(range, commandReads) };
}

/** The smallest keys first, while the reads last. */
async function splitByCause(
  queries: ReturnType<DeadLetterInspection['begin']>,
  keys: readonly DeadLetterGroup[],
  { reads = 200, mostCauses = 10, scans }: GroupOptions,
): Promise<DeadLetterGroup[]> {
  const causesOf = (key: DeadLetterGroup) => {
    const { count, isMore } = key.count;
    const left = reads - queries.summary().reads;
    if (key.cause !== undefined) return undefined;
    if (scans && !isMore) return continueCauses(queries, scans, key, left);
    if ((isMore ? Math.max(count, maxCountedLetters) + 1 : count) > left) return undefined;
    return readCauses(queries, { group: key, untilOrderMs: key.latestOrderMs }, left);
  };
  const groups: DeadLetterGroup[] = [];
  for (const listed of keys.toSorted(largestFirst).reverse()) {
    const key = reads > maxCountedLetters ? await countedInFull(queries, listed) : listed;
    const found = await causesOf(key);
    if (!found || found.isMore) groups.push(key);
    else if (found.rows.length > mostCauses)
      groups.push({
        ...key,
        causeCount: found.rows.length,
        outOfOrder: found.rows.map(({ outOfOrder }) => outOfOrder).reduce(joinedOrder),
      });
    else for (const group of found.rows) groups.push(group);
  }
  return groups.sort(largestFirst);
}

/**
 * The group with this `shortIdOf`, if it has dead letters. One read for each key before it and, for
 * the id of a cause, one for each dead letter of its key.
 * @throws STORE_UNAVAILABLE
 */
export async function findGroup(
  queries: DeadLetterQueries,
  shortId: string,
): Promise<CauseRange | undefined> {
  for await (const row of latestOfGroups(queries)) {
    const group = groupOf(row);
    if (shortIdOf(group) === shortId) return { group };
    if (!shortIdOf(group).startsWith(shortId.slice(0, sharedIdDigits))) continue;
    for await (const { row: letter } of selectedRows(queries, { group }, scanPageSize)) {
      const cause = causeIdsOf(letter).find(
        (one) => shortIdOf({ ...group, cause: one }) === shortId,
      );
      if (cause) return { group, cause };
    }
  }
  return undefined;
}

async function* latestOfGroups(
  queries: DeadLetterQueries,
  after?: GroupKey,
  subscription?: string,
) {
  let row = await queries.nextDeadLetterGroup(after, subscription);
  while (row) {
    yield row;
    row = await queries.nextDeadLetterGroup(groupOf(row), subscription);
  }
}

async function described(
  queries: DeadLetterQueries,
  latest: DeadLetterRow,
): Promise<DeadLetterGroup> {
  const range = { group: groupOf(latest), untilOrderMs: latest.orderMs };
  const [count, oldest] = await Promise.all([
    queries.countDeadLetterGroup(range, countedPerRead - 1),
    queries.deadLettersOfGroup(range, 1),
  ]);
  const isSingle = count.count === 1 && oldest.rows[0]?.id === latest.id;
  return {
    ...groupOfLetter(latest),
    count,
    oldestAtMs: (oldest.rows[0] ?? latest).deadAtMs,
    // The time of a replay is known only once every dead letter has been read.
    ...(isSingle
      ? { cause: causeIdOf(latest) }
      : { outOfOrder: (latest.outOfOrder ?? oldest.rows[0]?.outOfOrder) && {} }),
  };
}

function countedFurther(
  queries: DeadLetterQueries,
  groups: readonly DeadLetterGroup[],
): Promise<DeadLetterGroup[]> {
  const readsEach = Math.floor(largeCountReads / groups.filter(({ count }) => count.isMore).length);
  const limit = Math.min(maxCountedLetters, (readsEach - 1) * countedPerRead);
  return Promise.all(
    groups.map(async (group) => {
      if (!group.count.isMore || limit < countedPerRead) return group;
      const range = { group, untilOrderMs: group.latestOrderMs };
      return { ...group, count: await queries.countDeadLetterGroup(range, limit) };
    }),
  );
}
