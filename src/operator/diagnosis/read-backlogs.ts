import type { Count } from '../../shared/backends/store/inspection.ts';
import type { Cause, Problem } from '../../shared/core/diagnosis.ts';
import { graceMs } from './decide.ts';
import { inDrainingBacklog, lateSinceOf } from './decide-backlog.ts';
import type { Reading } from './reading.ts';
import { maxCountedInFull } from './sources.ts';

/** Work that is late, while running processes work through it. It is no problem. */
export type Backlog = {
  readonly of: 'streams' | 'retries' | 'outbox' | 'delays';
  readonly consumer?: string | undefined;
  readonly count: Count;
  /** When the longest of the waits began. */
  readonly sinceMs: number;
  /** No report of the workers shows the backlog yet, so they may also have stopped. */
  readonly isUnconfirmed?: boolean;
};

const earliestOf = (problems: readonly Problem[]): number => Math.min(...problems.map(lateSinceOf));

/** @param isCut not every stream or retry was diagnosed */
export function backlogsOfConsumers(problems: readonly Problem[], isCut: boolean): Backlog[] {
  const waiting = problems.filter(({ diagnosis }) => diagnosis.backlog);
  const kindOf = ({ stream }: Problem) => (stream === undefined ? 'retries' : 'streams');
  const groups = Map.groupBy(waiting, (one) => JSON.stringify([kindOf(one), one.consumer]));
  return [...groups.values()].flatMap((all) =>
    all[0]
      ? {
          of: kindOf(all[0]),
          consumer: all[0].consumer,
          count: { count: all.length, isMore: isCut },
          sinceMs: earliestOf(all),
          ...(all.every(({ diagnosis }) => diagnosis.backlog === 'unconfirmed') && {
            isUnconfirmed: true,
          }),
        }
      : [],
  );
}

/**
 * Relays and releases record no progress. So this counts the overdue outbox entries and delayed
 * messages again after a moment, and takes those of a falling count for a backlog.
 * @param pausesMs the waits between the counts
 * @returns the backlogs, and the problems that they do not explain
 */
export async function withoutDraining(
  { queries, sources }: Reading,
  problems: readonly Problem[],
  pausesMs: readonly number[],
): Promise<{ readonly backlogs: readonly Backlog[]; readonly problems: readonly Problem[] }> {
  const lateMs = queries.nowMs() - graceMs;
  const drain = async (
    of: Backlog['of'],
    cause: Cause,
    count: () => Promise<Count | undefined>,
  ) => {
    const overdue = problems.filter(
      ({ diagnosis: one }) => one.cause === cause && one.level === 'problem' && !one.attempts,
    );
    const late = inDrainingBacklog(overdue, queries.nowMs());
    const before = late.length > 0 && sources.pause && (await count());
    if (!before) return [];
    for (const pauseMs of pausesMs) {
      await sources.pause?.(pauseMs);
      const now = await count();
      // Protection: a backlog that is being published is not overdue.
      if (now && (now.count < before.count || now.count === 0))
        return [{ late, backlog: { of, count: now, sinceMs: earliestOf(late) } }];
    }
    return [];
  };
  const drained = await Promise.all([
    drain('outbox', 'unpublished', () => queries.countDueEntries(lateMs, maxCountedInFull)),
    drain('delays', 'overdue', () => queries.countDelays(0, lateMs + 1, maxCountedInFull)),
  ]);
  const explained = new Set(drained.flat().flatMap(({ late }) => late));
  return {
    backlogs: drained.flat().flatMap(({ backlog }) => (backlog.count.count > 0 ? backlog : [])),
    problems: problems.filter((one) => !explained.has(one)),
  };
}
