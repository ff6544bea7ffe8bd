import type { Count } from '../../shared/backends/store/inspection.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { isAny } from './decide.ts';
import type { Overview, OverviewRow } from './overview.ts';
import { maxCountedInFull, readOverview } from './read.ts';
import type { FullStats } from './stats.ts';

const numberOf = (counted: Count | undefined): number => counted?.count ?? Number.NaN;

async function readAllPages(sources: Sources, registry: Registry): Promise<Overview> {
  let all = await readOverview(sources, { registry, isFull: true });
  while (all.next !== undefined) {
    const page = await readOverview(sources, { registry, isFull: true, after: all.next });
    all = {
      ...page,
      rows: [...all.rows, ...page.rows],
      lacksIndex: all.lacksIndex || page.lacksIndex,
    };
  }
  return all;
}

/**
 * The full overview as plain numbers, with blocked streams and the outbox.
 * @throws STORE_UNAVAILABLE
 */
export async function readStats(sources: Sources, registry: Registry): Promise<FullStats> {
  const queries = sources.store.inspect.begin();
  const delayQueries = sources.store.inspect.begin();
  const [overview, allBlocked, outbox, delays, databaseName] = await Promise.all([
    readAllPages(sources, registry),
    queries.countBlocked(maxCountedInFull),
    queries.countPendingEntries(maxCountedInFull),
    delayQueries.pendingDelays(1),
    sources.store.inspect.databaseName?.(),
  ]);
  const nowMs = Math.max(overview.nowMs, queries.nowMs());
  const ageOf = (...times: (number | undefined)[]) =>
    nowMs - Math.min(...times.map((atMs) => atMs ?? nowMs), nowMs);

  const statsOf = async (row: OverviewRow) => {
    const { name, consumer, registered } = row;
    const blocked = isAny(allBlocked)
      ? await queries.countBlocked(maxCountedInFull, { consumer })
      : allBlocked;
    // Dedup records alone do not make a subscription: it may be removed, or use the low-level API.
    if (!registered && ![blocked, row.parked, row.retrying, row.deadLetters].some(isAny)) return [];
    const lastHandledAtMs = registered?.activity?.lastHandledAtMs;
    // A worker's own pause ends with its process.
    const isWorkerPaused = registered?.isWorkerPaused === true && registered.status !== 'down';
    return {
      name,
      paused: registered?.pausedSinceMs !== undefined || isWorkerPaused,
      blocked: numberOf(blocked),
      parked: numberOf(row.parked),
      retrying: numberOf(row.retrying),
      deadLetters: numberOf(row.deadLetters),
      oldestWaitMs: ageOf(row.oldestAtMs, blocked?.sinceMs) || (row.parked ? 0 : Number.NaN),
      lastHandledAt: lastHandledAtMs === undefined ? null : new Date(lastHandledAtMs),
      consumer,
      pausedMs: ageOf(registered?.pausedSinceMs),
    };
  };

  const subscriptions = (await Promise.all(overview.rows.map(statsOf))).flat();
  const ownDeadLetters = subscriptions.reduce((sum, one) => sum + (one.deadLetters || 0), 0);
  return {
    subscriptions: subscriptions.sort((a, b) => a.name.localeCompare(b.name, 'en')),
    outbox: numberOf(outbox),
    delayed: numberOf(overview.totals.delayed),
    outboxAgeMs: outbox ? ageOf(outbox.sinceMs) : Number.NaN,
    delayOverdueMs: delayQueries.summary().lacksIndex ? Number.NaN : ageOf(delays.rows[0]?.dueAtMs),
    otherDeadLetters: Math.max(numberOf(overview.totals.deadLetters) - ownDeadLetters, 0),
    lacksIndex: overview.lacksIndex || !allBlocked || !outbox,
    location: sources.store.location,
    databaseName,
    nowMs,
  };
}
