import { graceMs, isHungRun } from '../../operator/diagnosis/decide.ts';
import type { ReadResult, Sources } from '../../operator/diagnosis/sources.ts';
import { countedInOneRead } from '../../operator/overview/decide.ts';
import type { Totals } from '../../operator/overview/overview.ts';
import { readTotals } from '../../operator/overview/read.ts';
import { lengthOf } from '../../operator/overview/read-counts.ts';
import type { Count, Queries } from '../../shared/backends/store/inspection.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';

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

/** About 15 reads, and 35 during an incident. @throws STORE_UNAVAILABLE */
export async function readBadges(sources: Sources): Promise<Badges> {
  const queries = sources.store.inspect.begin();
  const [totals, listed] = await Promise.all([readTotals(sources), queries.blocked(mostListed)]);
  const lateMs = queries.nowMs() - graceMs;
  // A stream that follows a newer epoch by itself needs no operator.
  const rows = listed.rows.filter(({ untilMs }) => listed.isMore || untilMs === undefined);
  const [blocked, overdue, unpublished, hung] = await Promise.all([
    lengthOf({ ...listed, rows }, () => queries.countBlocked(countedInOneRead)),
    queries.countDelays(0, lateMs, countedInOneRead),
    queries
      .dueEntries(lateMs, mostListed)
      .then((late) => lengthOf(late, () => queries.countDueEntries(lateMs, countedInOneRead))),
    countHung(sources, queries),
  ]);
  const { reads, nowMs, lacksIndex } = queries.summary();
  return {
    ...totals,
    blocked,
    overdue,
    unpublished,
    hung,
    reads: reads + totals.reads,
    nowMs,
    lacksIndex: lacksIndex || totals.lacksIndex,
  };
}

async function countHung({ limitsOf }: Sources, queries: Queries): Promise<Badges['hung']> {
  const runs = await queries.longRuns(mostListed);
  const rows = runs.rows.filter((run) =>
    isHungRun(
      run,
      limitsOf?.(run.record.consumer).gapTimeoutMs ?? fifoOptions.gapTimeoutMs.default,
    ),
  );
  const isMore = runs.isMore && rows.length > 0;
  const count = await lengthOf({ rows, isMore }, () => queries.countLongRuns(0, countedInOneRead));
  return { ...count, isExact: !isMore };
}
