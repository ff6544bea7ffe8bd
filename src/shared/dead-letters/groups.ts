import { type Failure, withoutDetails } from '../core/errors.ts';
import type { Count, ReadSummary } from '../core/lists.ts';
import { encodeGroup, groupOf, shortIdOf } from './group-key.ts';
import type {
  DeadLetterInspection,
  DeadLetterQueries,
  DeadLetterRow,
  GroupKey,
} from './inspection.ts';

/** Dead letters with the same subscription, consumer, reason, and class and code of the error. */
export type DeadLetterGroup = GroupKey & {
  /** The value of `group` in a link to the console's page `dead-letters`. */
  readonly id: string;
  readonly count: Count;
  /** When the group's oldest and latest messages were dead-lettered. */
  readonly oldestAtMs: number;
  readonly latestAtMs: number;
  /** The position of the latest dead letter, for `GroupRange`. */
  readonly latestOrderMs: number;
  /** The latest dead letter's error (without message and stack) and detail. */
  readonly failure: Failure | undefined;
  readonly detail: string;
  /** Whether the latest dead letter was imported from a topic. */
  readonly isImported: boolean;
};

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

type GroupOptions = {
  readonly mostGroups?: number;
  /** Only the dead letters of this subscription, by its short name. */
  readonly subscription?: string | undefined;
  readonly after?: GroupKey | undefined;
};

type Inspected = { readonly store: { readonly inspect: DeadLetterInspection } };

/** Counts stop here. */
export const maxCountedLetters = 10_000;
/** Firestore bills one read for this many. */
const countedPerRead = 1_000;
/** The reads for counting beyond the first thousand, shared by the groups that have more. */
const largeCountReads = 44;

/**
 * Counts the stored dead letters, and groups them. It jumps from group to group, so a huge group
 * hides no other. It costs 4 reads without dead letters, and at most 68 + 4 for each group.
 * @throws STORE_UNAVAILABLE
 */
export async function readDeadLetterGroups(
  { store }: Inspected,
  { mostGroups = 20, subscription, after }: GroupOptions = {},
): Promise<DeadLetterGroups> {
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
  const groups = counted
    .filter(({ count }) => count.count > 0)
    .sort((a, b) => b.count.count - a.count.count || (a.id < b.id ? -1 : 1));
  const last = found.length > mostGroups ? latest.at(-1) : undefined;
  const grouped = groups.reduce(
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

/**
 * The group with this `shortIdOf`, if it has dead letters. One read for each group before it.
 * @throws STORE_UNAVAILABLE
 */
export async function findGroup(
  queries: DeadLetterQueries,
  shortId: string,
): Promise<GroupKey | undefined> {
  for await (const row of latestOfGroups(queries))
    if (shortIdOf(groupOf(row)) === shortId) return groupOf(row);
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
  return {
    ...range.group,
    id: encodeGroup(range.group),
    count,
    failure: latest.failure ? withoutDetails(latest.failure) : undefined,
    detail: latest.detail,
    oldestAtMs: (oldest.rows[0] ?? latest).deadAtMs,
    latestAtMs: latest.deadAtMs,
    latestOrderMs: latest.orderMs,
    isImported: Boolean(latest.imported),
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
