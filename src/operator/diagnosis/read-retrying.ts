import type { LimitedRows, RetryingRow } from '../../shared/backends/store/inspection.ts';
import type { ReadResult, Sources } from './sources.ts';

/** A command groups, or retries, at most this many retrying messages. */
export const mostGroupedRetries = 5_000;

/** What `listRetrying` may read beyond its limit. */
export const retryListOverhead = 5;

/**
 * Retrying messages with their errors, at one read each.
 * @throws STORE_UNAVAILABLE
 */
export async function listRetrying(
  { store }: Sources,
  limit: number,
): Promise<ReadResult & LimitedRows<RetryingRow>> {
  const queries = store.inspect.begin();
  const { rows, isMore } = await queries.retryingRuns(limit);
  return { rows, isMore, ...queries.summary() };
}
