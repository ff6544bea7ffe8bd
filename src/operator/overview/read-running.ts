import type { Queries } from '../../shared/backends/store/inspection.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import { lengthOf } from './decide.ts';

/**
 * The first of the handlers that are running, and how to count them all.
 * @returns `undefined` without its index
 */
export async function readRunning(queries: Queries, listed: number) {
  const { rows, isMore } = await queries.longRuns(listed);
  if (queries.summary().lacksIndex) return undefined;
  const live = rows
    .filter(({ record, writtenAtMs, nowMs }) => nowMs < writtenAtMs + record.leaseMs)
    .map(({ record }) => record);
  // Lease lengths are not indexed, so assume the longest lease among the listed runs.
  const afterMs =
    queries.nowMs() -
    Math.max(dedupOptions.leaseMs.default, ...rows.map(({ record }) => record.leaseMs));
  return {
    rows: live,
    isMore,
    count: (limit: number, consumer?: string) =>
      lengthOf(
        { rows: live.filter((run) => run.consumer === (consumer ?? run.consumer)), isMore },
        () =>
          queries.countLongRuns(afterMs, limit, consumer === undefined ? undefined : { consumer }),
      ),
  };
}
