import type {
  Count,
  LimitedRows,
  Queries,
  StoredRetryRow,
} from '../../shared/backends/store/inspection.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import { redeliveryMs } from '../../shared/dedup/retrying.ts';
import { findOverdueRetries } from '../diagnosis/read-overdue.ts';
import { countOf, largerOf } from './decide.ts';

// A short list gives its own length, and a long one is counted.

/** The length of a list: counted if the list is cut, and a lower bound only without an index. */
export const lengthOf = async (
  list: LimitedRows<unknown>,
  count: () => Promise<Count | undefined>,
): Promise<Count> => (list.isMore && largerOf(await count(), countOf(list))) || countOf(list);

type Run = {
  readonly consumer: string;
  readonly firstSeenAtMs: number;
};

/** The first of the handlers that are running, and how to count them all. */
export type Running = LimitedRows<Run> & {
  count(limit: number, consumer?: string): Promise<Count>;
};

/** `undefined` without its index. */
export async function readRunning(queries: Queries, listed: number): Promise<Running | undefined> {
  const { rows, isMore } = await queries.longRuns(listed);
  if (queries.summary().lacksIndex) return undefined;
  const live = rows
    .filter(({ record, writtenAtMs, nowMs }) => nowMs < writtenAtMs + record.leaseMs)
    .map(({ record }) => record);
  // No index has a run's lease, so the listed ones stand for all.
  const afterMs =
    queries.nowMs() -
    Math.max(dedupOptions.leaseMs.default, ...rows.map(({ record }) => record.leaseMs));
  return {
    rows: live,
    isMore,
    count: (limit, consumer) =>
      lengthOf(
        { rows: live.filter((run) => run.consumer === (consumer ?? run.consumer)), isMore },
        () =>
          queries.countLongRuns(afterMs, limit, consumer === undefined ? undefined : { consumer }),
      ),
  };
}

/** The stored retries that are too late to count as retrying, by consumer. */
export type OverdueCounts = LimitedRows<Count & { readonly consumer: string }>;

/** If there are more than `listed`, it costs two reads for each of `mostOwners` subscriptions. */
export async function countOverdueRetries(
  queries: Queries,
  listed: number,
  limit: number,
  mostOwners: number,
): Promise<OverdueCounts> {
  const found = await findOverdueRetries(queries, listed);
  const one = { count: 1, isMore: false };
  if (!found.isMore || found.rows.length === 0)
    return { ...found, rows: found.rows.map(({ consumer }) => ({ consumer, ...one })) };
  const rows: OverdueCounts['rows'][number][] = [];
  const lateByMs = queries.nowMs() - redeliveryMs;
  let after: StoredRetryRow | undefined;
  for (let left = mostOwners; ; left--) {
    [after] = await queries.storedRetries(1, after);
    if (!after || left === 0) return { rows, isMore: after !== undefined };
    if (after.subscription === '' || after.dueAtMs > lateByMs) continue;
    const counted = await queries.countStoredRetries(after, limit, lateByMs);
    rows.push({ consumer: after.consumer, ...(counted ?? { count: 1, isMore: true }) });
  }
}

export const sumOf = ({ rows, isMore }: LimitedRows<Count>): Count => ({
  count: rows.reduce((sum, { count }) => sum + count, 0),
  isMore: isMore || rows.some((row) => row.isMore),
});
