import { graceMs } from '../../shared/diagnosis/decide.ts';
import type { ReadResult, Sources } from '../../shared/diagnosis/sources.ts';
import { countedInOneRead, countOf } from '../../shared/overview/decide.ts';
import type { Totals } from '../../shared/overview/overview.ts';
import { readTotals } from '../../shared/overview/read.ts';
import type { Count } from '../../shared/store/inspection.ts';

/** The counts in the menu. */
export type Badges = ReadResult &
  Totals & { readonly [name in 'blocked' | 'overdue' | 'unpublished']: Count };

/** These two have no count query, so their rows are read. */
const mostListed = 5;

/** About 13 reads, and 23 at most. @throws STORE_UNAVAILABLE */
export async function readBadges(sources: Sources): Promise<Badges> {
  const queries = sources.store.inspect.begin();
  const [totals, blocked] = await Promise.all([readTotals(sources), queries.blocked(mostListed)]);
  const lateMs = queries.nowMs() - graceMs;
  const [overdue, late] = await Promise.all([
    queries.countDelays(0, lateMs, countedInOneRead),
    queries.dueEntries(lateMs, mostListed),
  ]);
  const { reads, nowMs, lacksIndex } = queries.summary();
  const summary = {
    reads: reads + totals.reads,
    nowMs,
    lacksIndex: lacksIndex || totals.lacksIndex,
  };
  // A stream that follows a newer epoch by itself needs no operator.
  const rows = blocked.rows.filter(({ untilMs }) => blocked.isMore || untilMs === undefined);
  return {
    ...totals,
    blocked: countOf({ ...blocked, rows }),
    overdue,
    unpublished: countOf(late),
    ...summary,
  };
}
