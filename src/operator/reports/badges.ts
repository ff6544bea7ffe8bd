import type { Count, Queries } from '../../shared/backends/store/inspection.ts';
import { graceMs, isHungRun } from '../diagnosis/decide.ts';
import { limitsOf } from '../diagnosis/read-head.ts';
import type { ReadResult, Sources } from '../diagnosis/sources.ts';
import { countedInOneRead, lengthOf } from '../overview/decide.ts';
import { badgeReads } from '../overview/decide-budget.ts';
import type { Totals } from '../overview/overview.ts';
import { readBlockedCount } from '../overview/read-blocked-count.ts';
import { readTotals } from '../overview/read-counts.ts';

/** The counts in the menu. */
export type Badges = ReadResult &
  Totals & { readonly [name in 'blocked' | 'overdue' | 'unpublished']: Count } & {
    /**
     * No index tells which handlers hang. If some do and too many run to read them all, this counts
     * all long runs, and `isExact` is false.
     */
    readonly hung: Count & { readonly isExact: boolean };
  };

/** Longer lists are counted. */
const mostListed = 5;

/**
 * About 15 reads, and 35 during an incident. Stored retries add about `badgeReads`.
 * @throws STORE_UNAVAILABLE
 */
export async function readBadges(sources: Sources): Promise<Badges> {
  const queries = sources.store.inspect.begin();
  const [totals, blocked] = await Promise.all([
    readTotals(sources),
    readBlockedCount(queries, badgeReads),
  ]);
  const lateMs = totals.nowMs - graceMs;
  const [overdue, unpublished, hung] = await Promise.all([
    queries.countDelays(0, lateMs, countedInOneRead),
    queries
      .dueEntries(lateMs, mostListed)
      .then((late) => lengthOf(late, () => queries.countDueEntries(lateMs, countedInOneRead))),
    countHung(sources, queries),
  ]);
  const { reads, nowMs, lacksIndex } = queries.summary();
  return {
    ...totals,
    blocked: { count: blocked?.count ?? 0, isMore: blocked?.isMore ?? false },
    overdue,
    unpublished,
    hung,
    reads: reads + totals.reads,
    nowMs,
    lacksIndex: lacksIndex || totals.lacksIndex,
  };
}

async function countHung(sources: Sources, queries: Queries): Promise<Badges['hung']> {
  const runs = await queries.longRuns(mostListed);
  const rows = runs.rows.filter((run) =>
    isHungRun(run, limitsOf(sources, run.record.consumer).gapTimeoutMs),
  );
  const isMore = runs.isMore && rows.length > 0;
  const count = await lengthOf({ rows, isMore }, () => queries.countLongRuns(0, countedInOneRead));
  return { ...count, isExact: !isMore };
}
