import type {
  Count,
  LimitedRows,
  Queries,
  RetryingRow,
} from '../../shared/backends/store/inspection.ts';
import { shortName } from '../../shared/core/names.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';
import { isOwnConsumer } from '../diagnosis/read-consumers.ts';
import { maxCounted, type ReadResult, type Sources } from '../diagnosis/sources.ts';
import { functionKinds } from '../subscriptions/decide-function.ts';
import {
  consumerOfPage,
  countedInOneRead,
  countOf,
  isAny,
  largerOf,
  limitWithin,
  type OverviewSubject,
  shareOf,
  subjectsOf,
  withUncounted,
} from './decide.ts';
import { type StoredRetries, withStored } from './decide-stored.ts';
import { retryWaitSinceMs } from './decide-wait.ts';
import type { Overview, OverviewRow, Totals } from './overview.ts';
import {
  countOverdueRetries,
  type OverdueCounts,
  type Running,
  readRunning,
  sumOf,
} from './read-counts.ts';
import { readParkedSinceMs } from './read-parked-wait.ts';
import { readStoredRetries } from './read-stored.ts';

export type OverviewOptions = {
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /**
   * A page has as many rows as fit into this many reads, the registry's included, and at least one.
   */
  readonly reads?: number;
  /** Saves a query if the caller has just read the registry. */
  readonly registry?: Registry | undefined;
  /**
   * Counts up to `maxCountedInFull`, and includes all stored retries rather than the first overdue
   * ones. The reads then grow with what is counted. In `oldestAtMs`, a planned wait then counts from
   * its due time, which may be in the future.
   */
  readonly isFull?: boolean;
};

/** The lists of running and retrying messages are this long. */
const listed = 10;
const maxRows = 50;
/** For so many reads of a page, the overdue retries of one more subscription are counted. */
const readsForOwner = 14;
/** Firestore bills 1,000 reads for a count this high. */
export const maxCountedInFull = 1_000_000;

/**
 * The totals alone, for badges: usually 7 reads with the default limit.
 * @throws STORE_UNAVAILABLE
 */
export async function readTotals(
  sources: Sources,
  limit = countedInOneRead,
): Promise<Totals & ReadResult> {
  const queries = sources.store.inspect.begin();
  return { ...totalsIn(await readStock(sources, queries, limit)), ...queries.summary() };
}

/**
 * `retrying` does not yet include the dead letters whose retry was `requested`, or the `overdue`
 * stored retries.
 */
type Stock = Totals & { readonly requested: Count; readonly overdue: OverdueCounts };

const totalsIn = ({ requested, overdue, ...totals }: Stock): Totals => ({
  ...totals,
  retrying: withUncounted(totals.retrying, requested, sumOf(overdue)),
});

async function readStock(
  { redis }: Sources,
  queries: Queries,
  limit: number,
  isFull = false,
  mostOwners = listed,
): Promise<Stock> {
  // This count comes first, because only the summary shows whether its index is missing.
  const dead = await queries.countDeadLetters({ state: 'dead' }, limit);
  const deadLetters = queries.summary().lacksIndex ? undefined : dead;
  const [retrying, requested, parked, delayed, overdue] = await Promise.all([
    redis ? undefined : queries.countRetrying(limit),
    queries.countDeadLetters({ state: 'retrying' }, limit),
    queries.countAllParked(limit),
    queries.countDelayed(limit),
    isFull ? { rows: [], isMore: false } : countOverdueRetries(queries, listed, limit, mostOwners),
  ]);
  return { retrying, requested, overdue, parked, delayed, deadLetters };
}

/**
 * One row for each subscription, with its counts. A count whose store-wide total is zero costs no
 * reads per row, so pages get shorter when there is more to count.
 * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an `after` that no page returned
 */
export async function readOverview(
  sources: Sources,
  options: OverviewOptions = {},
): Promise<Overview> {
  const { store, redis } = sources;
  const { after, isFull = false, reads = isFull ? Number.POSITIVE_INFINITY : 140 } = options;
  const most = isFull ? maxCountedInFull : maxCounted;
  const afterConsumer = after === undefined ? undefined : consumerOfPage(after);
  const [queries, runQueries] = [store.inspect.begin(), store.inspect.begin()];
  const [registry, totals, running, stored] = await Promise.all([
    options.registry ?? readRegistry(store),
    readStock(sources, queries, most, isFull, Math.max(listed, Math.floor(reads / readsForOwner))),
    redis ? undefined : readRunning(runQueries, listed),
    isFull ? readStoredRetries(queries, most) : undefined,
  ]);
  const retrying = totals.retrying
    ? await queries.retryingRuns(listed)
    : { rows: [], isMore: false };
  const allRunning = await running?.count(maxCounted);
  const used = () => registry.reads + runQueries.summary().reads + queries.summary().reads;

  const counted = [
    retrying.isMore ? totals.retrying : undefined,
    // A count of runs takes two queries.
    ...(running?.isMore ? [allRunning, allRunning] : []),
    totals.requested,
    totals.parked,
    totals.delayed,
    totals.deadLetters,
  ].filter(isAny);
  const oldestReads = Number(isAny(totals.parked));
  // Finding a consumer in the store takes two reads.
  const size = Math.min(
    Math.max(Math.floor((reads - used() - 2) / (2 + counted.length + oldestReads)), 1),
    maxRows,
  );
  const found = await Promise.all([
    queries.cursorConsumers(size + 1, afterConsumer),
    queries.recordConsumers(size + 1, afterConsumer),
  ]);
  const all = subjectsOf(
    registry.subscriptions,
    [...found.flat(), ...(sources.consumers ?? [])],
    after,
  );
  const subjects = all.slice(0, size);
  const counts = subjects.flatMap(() => counted);
  const limit = limitWithin(reads - used() - subjects.length * oldestReads, counts, most);

  const rowOf = createRows({
    sources,
    queries,
    registry,
    totals,
    running,
    retrying,
    stored,
    limit,
  });
  const rows = await Promise.all(
    subjects
      .filter(({ consumer, registered }) => registered || !isOwnConsumer(consumer))
      .map(rowOf),
  );
  const next = all.length > size ? subjects.at(-1)?.id : undefined;
  return {
    rows: rows.sort((a, b) => a.name.localeCompare(b.name, 'en')),
    totals: {
      ...totalsIn({ ...totals, retrying: largerOf(totals.retrying, countOf(retrying)) }),
      running: allRunning,
    },
    next,
    isMore: next !== undefined || registry.isMore,
    reads: used(),
    nowMs: queries.nowMs(),
    lacksIndex: queries.summary().lacksIndex || runQueries.summary().lacksIndex,
  };
}

type RowParts = {
  readonly sources: Sources;
  readonly queries: Queries;
  readonly registry: Registry;
  readonly totals: Stock;
  readonly running: Running | undefined;
  readonly retrying: LimitedRows<RetryingRow>;
  /** Only in a full overview. */
  readonly stored: readonly StoredRetries[] | undefined;
  readonly limit: number;
};

function createRows({
  sources,
  queries,
  registry,
  totals,
  running,
  retrying,
  stored,
  limit,
}: RowParts) {
  const part = async (total: Count | undefined, count: () => Promise<Count | undefined>) =>
    isAny(total) ? count() : total;

  const parkedSinceMs = (consumer: string) =>
    stored ? readParkedSinceMs(sources, consumer) : queries.firstParkedAtMs(consumer);

  const countRetrying = async (consumer: string) => {
    const own = countOf(shareOf(retrying, consumer));
    if (!own.isMore) return totals.retrying && own;
    return largerOf(
      await part(totals.retrying, () => queries.countRetrying(limit, { consumer })),
      own,
    );
  };

  const countDeadLetters = async ({ consumer, name, registered }: OverviewSubject) => {
    const isShared =
      registry.subscriptions.filter((other) => other.consumer === consumer).length > 1;
    const query = { state: 'dead', consumer, ...(isShared && { subscription: name }) } as const;
    const count = await part(totals.deadLetters, () => queries.countDeadLetters(query, limit));
    // Other services keep their dead letters on a topic.
    return registered?.storesDeadLetters || isAny(count) ? count : undefined;
  };

  return async (subject: OverviewSubject): Promise<OverviewRow> => {
    const { consumer, name, registered } = subject;
    const { topic = '', keys = 'database' } = registered ?? {};
    const hasRecords = keys === 'database' || keys === 'two-tier';
    const topics = [topic, shortName(topic)];
    const [retries, requested, parked, delayed, deadLetters] = await Promise.all([
      hasRecords ? countRetrying(consumer) : undefined,
      part(totals.requested, () =>
        queries.countDeadLetters({ state: 'retrying', consumer }, limit),
      ),
      part(totals.parked, () => queries.countAllParked(limit, { consumer })),
      part(totals.delayed, async () =>
        topic === '' ? undefined : queries.countDelayed(limit, { topics }),
      ),
      countDeadLetters(subject),
    ]);
    const runs = hasRecords && running ? shareOf(running, consumer) : undefined;
    // The store-wide list may be filled by other consumers.
    const ownRetrying =
      stored && retrying.isMore && isAny(retries)
        ? await queries.retryingRunsOf(consumer, listed)
        : shareOf(retrying, consumer);
    const ownStored = (stored ?? []).filter((one) => one.consumer === consumer);
    // A function stores a delayed message like a retry. Neither that message nor those behind it
    // are late, so only running, failing and overdue messages count while a function has delays.
    const hasDelays =
      functionKinds.some((kind) => kind === registered?.service.program) &&
      ownRetrying.rows.some(({ failure }) => !failure);
    const lateRetries = ownRetrying.rows.filter(({ failure }) => failure || !hasDelays);
    const lateStored = ownStored.filter(({ overdue }) => overdue > 0 || !hasDelays);
    const seenAtMs = [
      ...(runs?.rows ?? []).map(({ firstSeenAtMs }) => firstSeenAtMs),
      ...lateRetries.flatMap((one) => (stored ? retryWaitSinceMs(one) : one.firstSeenAtMs) ?? []),
      ...lateStored.flatMap(({ sinceMs }) => sinceMs ?? []),
    ];
    const parkedAtMs = isAny(parked) && !hasDelays ? await parkedSinceMs(consumer) : undefined;
    if (parkedAtMs !== undefined) seenAtMs.push(parkedAtMs);
    return {
      consumer,
      name,
      registered,
      running: runs && (await running?.count(limit, consumer)),
      retrying: withUncounted(
        withStored(retries, ownStored),
        requested,
        sumOf(shareOf(totals.overdue, consumer)),
      ),
      parked,
      delayed,
      deadLetters,
      oldestAtMs: seenAtMs.length > 0 ? Math.min(...seenAtMs) : undefined,
    };
  };
}
