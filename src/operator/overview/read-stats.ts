import type { Count } from '../../shared/backends/store/inspection.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { hasCountableRecords, isAny, type OverviewSubject, shareOf } from './decide.ts';
import { budgetOf } from './decide-budget.ts';
import { earliestOf, hasStoredDelays, retryWaitSinceMs } from './decide-wait.ts';
import type { Totals } from './overview.ts';
import { readBlockedCount } from './read-blocked-count.ts';
import { readCounts } from './read-counts.ts';
import { readParkedSinceMs } from './read-parked-wait.ts';
import { readRunning } from './read-running.ts';
import { mostSubjectsInPage, readSubjects } from './read-subjects.ts';
import type { FullStats } from './stats.ts';

/** The reads of the stats grow with what is counted. */
const reads = Number.POSITIVE_INFINITY;
const { limit, listed } = budgetOf(reads);

const numberOf = (counted: Count | undefined): number => counted?.count ?? Number.NaN;

/**
 * The counts of every subscription as plain numbers, with their waits and the outbox.
 * @throws STORE_UNAVAILABLE
 */
export async function readStats(sources: Sources, registry: Registry): Promise<FullStats> {
  const { inspect } = sources.store;
  const [queries, runQueries] = [inspect.begin(), inspect.begin()];
  const [otherQueries, delayQueries] = [inspect.begin(), inspect.begin()];
  const [counts, running, stopped, outbox, delays, databaseName] = await Promise.all([
    readCounts(sources, queries, registry.subscriptions, reads),
    sources.redis ? undefined : readRunning(runQueries, listed),
    otherQueries.countBlocked(limit),
    otherQueries.countPendingEntries(limit),
    delayQueries.pendingDelays(1),
    inspect.databaseName?.(),
  ]);

  /** A planned wait counts from its due time, which may be in the future. */
  async function readWaitSinceMs({ consumer, registered }: OverviewSubject, own: Totals) {
    const runs = running && hasCountableRecords(registered) ? shareOf(running, consumer).rows : [];
    // The store-wide list may be filled by other consumers.
    const { rows: retries } =
      counts.retrying.isMore && isAny(own.retrying)
        ? await queries.retryingRunsOf(consumer, listed)
        : shareOf(counts.retrying, consumer);
    const hasDelays = hasStoredDelays(registered, retries);
    return earliestOf([
      ...runs.map(({ firstSeenAtMs }) => firstSeenAtMs),
      ...retries.filter(({ failure }) => failure || !hasDelays).map(retryWaitSinceMs),
      ...shareOf(counts.stored, consumer)
        .rows.filter(({ overdue }) => overdue > 0 || !hasDelays)
        .map(({ sinceMs }) => sinceMs),
      isAny(own.parked) && !hasDelays ? await readParkedSinceMs(sources, consumer) : undefined,
    ]);
  }

  async function rowOf(subject: OverviewSubject) {
    const [own, blocked] = await Promise.all([
      counts.countsOf(subject, limit),
      isAny(stopped) ? readBlockedCount(otherQueries, reads, subject) : stopped,
    ]);
    const waitSinceMs = earliestOf([await readWaitSinceMs(subject, own), blocked?.sinceMs]);
    return { ...subject, ...own, blocked, waitSinceMs };
  }

  const rows: Awaited<ReturnType<typeof rowOf>>[] = [];
  let after: string | undefined;
  do {
    const page = await readSubjects(sources, queries, registry, mostSubjectsInPage, after);
    rows.push(...(await Promise.all(page.subjects.map(rowOf))));
    after = page.next;
  } while (after !== undefined);
  const nowMs = Math.max(queries.nowMs(), otherQueries.nowMs());
  const ageOf = (atMs = nowMs) => Math.max(nowMs - atMs, 0);

  const subscriptions = rows
    // Dedup records alone do not make a subscription: it may be removed, or use the low-level API.
    .filter(
      (row) =>
        row.registered || [row.blocked, row.parked, row.retrying, row.deadLetters].some(isAny),
    )
    .map(({ name, consumer, registered, ...row }) => {
      const lastHandledAtMs = registered?.activity?.lastHandledAtMs;
      // A worker's own pause ends with its process.
      const isWorkerPaused = registered?.isWorkerPaused === true && registered.status !== 'down';
      return {
        name,
        paused: registered?.pausedSinceMs !== undefined || isWorkerPaused,
        blocked: numberOf(row.blocked),
        parked: numberOf(row.parked),
        retrying: numberOf(row.retrying),
        deadLetters: numberOf(row.deadLetters),
        oldestWaitMs: ageOf(row.waitSinceMs) || (row.parked ? 0 : Number.NaN),
        lastHandledAt: lastHandledAtMs === undefined ? null : new Date(lastHandledAtMs),
        consumer,
        pausedMs: ageOf(registered?.pausedSinceMs),
      };
    });
  const ownDeadLetters = subscriptions.reduce((sum, one) => sum + (one.deadLetters || 0), 0);
  return {
    subscriptions: subscriptions.sort((a, b) => a.name.localeCompare(b.name, 'en')),
    outbox: numberOf(outbox),
    delayed: numberOf(counts.totals.delayed),
    outboxAgeMs: outbox ? ageOf(outbox.sinceMs) : Number.NaN,
    delayOverdueMs: delayQueries.summary().lacksIndex ? Number.NaN : ageOf(delays.rows[0]?.dueAtMs),
    otherDeadLetters: Math.max(numberOf(counts.totals.deadLetters) - ownDeadLetters, 0),
    lacksIndex:
      [queries, runQueries].some((one) => one.summary().lacksIndex) || !stopped || !outbox,
    location: sources.store.location,
    databaseName,
    nowMs,
  };
}
