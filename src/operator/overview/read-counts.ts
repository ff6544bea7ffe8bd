import type { Count, Queries } from '../../shared/backends/store/inspection.ts';
import { shortName } from '../../shared/core/names.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { ReadResult, Sources } from '../diagnosis/sources.ts';
import {
  countOf,
  hasCountableRecords,
  isAny,
  largerOf,
  type OverviewSubject,
  shareOf,
  sumOf,
  withUncounted,
} from './decide.ts';
import { badgeReads, budgetOf } from './decide-budget.ts';
import { withStored } from './decide-stored.ts';
import type { Totals } from './overview.ts';
import { readStoredRetries } from './read-stored.ts';

/**
 * The counts of messages, for `status`, the console, `stats()` and the gauges alike. Reads the
 * totals.
 * @param queries must not have been used, because their summary shows which index is missing
 * @param reads the caller's budget; see `budgetOf`
 * @throws STORE_UNAVAILABLE
 */
export async function readCounts(
  { redis }: Sources,
  queries: Queries,
  subscriptions: readonly RegisteredSubscription[],
  reads: number,
) {
  const budget = budgetOf(reads);
  // This count comes first, because only the summary shows whether its index is missing.
  const dead = await queries.countDeadLetters({ state: 'dead' }, budget.limit);
  const deadLetters = queries.summary().lacksIndex ? undefined : dead;
  const [recorded, requested, parked, delayed, stored] = await Promise.all([
    redis ? undefined : queries.countRetrying(budget.limit),
    queries.countDeadLetters({ state: 'retrying' }, budget.limit),
    queries.countAllParked(budget.limit),
    queries.countDelayed(budget.limit),
    readStoredRetries(queries, budget),
  ]);
  const list =
    recorded && budget.listed > 0 ? await queries.retryingRuns(budget.listed) : undefined;
  const retrying = list ?? { rows: [], isMore: isAny(recorded) };

  const partOf = async (total: Count | undefined, count: () => Promise<Count | undefined>) =>
    isAny(total) ? count() : total;

  /** A consumer's retrying dedup records, and with them its stored retries. */
  async function retriesOf(consumer: string, hasRecords: boolean, limit: number) {
    const listed = countOf(shareOf(retrying, consumer));
    const count = () => partOf(recorded, () => queries.countRetrying(limit, { consumer }));
    const own =
      hasRecords && recorded
        ? listed.isMore
          ? largerOf(await count(), listed)
          : listed
        : undefined;
    return { recorded: own, ...withStored(own, shareOf(stored, consumer).rows) };
  }

  const withStoredRetries = await Promise.all(
    [...new Set(stored.rows.filter(isAny).map(({ consumer }) => consumer))].map((consumer) => {
      const registered = subscriptions.find((one) => one.consumer === consumer);
      return retriesOf(consumer, hasCountableRecords(registered), budget.limit);
    }),
  );
  const withoutRecord = withStoredRetries.map((one) => ({
    count: (one.retrying?.count ?? 0) - (one.recorded?.count ?? 0),
    isMore: one.retrying?.isMore === true,
  }));
  /** The budget did not reach the stored retries of every subscription. */
  const asFarAsRead = (counted: Count | undefined) =>
    counted && { ...counted, isMore: counted.isMore || stored.isMore };

  async function countDeadLetters({ consumer, name, registered }: OverviewSubject, limit: number) {
    const isShared = subscriptions.filter((other) => other.consumer === consumer).length > 1;
    const query = { state: 'dead', consumer, ...(isShared && { subscription: name }) } as const;
    const count = await partOf(deadLetters, () => queries.countDeadLetters(query, limit));
    // Other services keep their dead letters on a topic.
    return registered?.storesDeadLetters || isAny(count) ? count : undefined;
  }

  /** The counts of one subscription, each up to `limit`. @throws STORE_UNAVAILABLE */
  async function countsOf(subject: OverviewSubject, limit: number): Promise<Totals> {
    const { consumer, registered } = subject;
    const topic = registered?.topic ?? '';
    const topics = [topic, shortName(topic)];
    const [retries, ownRequested, ownParked, ownDelayed, ownDeadLetters] = await Promise.all([
      retriesOf(consumer, hasCountableRecords(registered), limit),
      partOf(requested, () => queries.countDeadLetters({ state: 'retrying', consumer }, limit)),
      partOf(parked, () => queries.countAllParked(limit, { consumer })),
      partOf(delayed, async () =>
        topic === '' ? undefined : queries.countDelayed(limit, { topics }),
      ),
      countDeadLetters(subject, limit),
    ]);
    return {
      retrying: asFarAsRead(withUncounted(retries.retrying, ownRequested)),
      queued: asFarAsRead(retries.queued),
      parked: ownParked,
      delayed: ownDelayed,
      deadLetters: ownDeadLetters,
    };
  }

  const allRecorded = list ? largerOf(recorded, countOf(list)) : recorded;
  return {
    /** The counts of the whole database. */
    totals: {
      retrying: asFarAsRead(withUncounted(allRecorded, requested, sumOf(withoutRecord))),
      queued: asFarAsRead(sumOf(withStoredRetries.map(({ queued }) => queued))),
      parked,
      delayed,
      deadLetters,
    },
    /** The first retrying messages of all consumers, by their dedup records. */
    retrying,
    /** The stored retries of each subscription that has any. */
    stored,
    /** The totals for which `countsOf` takes a query. A total of zero costs nothing. */
    countedPerSubscription: [
      retrying.isMore ? recorded : undefined,
      requested,
      parked,
      delayed,
      deadLetters,
    ].filter(isAny),
    countsOf,
  };
}

/**
 * The totals alone, for badges: 7 reads while no retry is stored.
 * @throws STORE_UNAVAILABLE
 */
export async function readTotals(sources: Sources): Promise<Totals & ReadResult> {
  const queries = sources.store.inspect.begin();
  const subscriptions = (await sources.registered?.()) ?? [];
  const { totals } = await readCounts(sources, queries, subscriptions, badgeReads);
  return { ...totals, ...queries.summary() };
}
