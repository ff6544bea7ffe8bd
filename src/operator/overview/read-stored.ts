import type { Queries, StoredRetryRow } from '../../shared/backends/store/inspection.ts';
import { redeliveryMs } from '../../shared/dedup/retrying.ts';
import { type StoredRetries, storedRetriesOf } from './decide-stored.ts';

const sampled = 25;

/**
 * Counts the stored retries of each subscription that has any, with a sample and two counts each.
 * @throws STORE_UNAVAILABLE
 */
export async function readStoredRetries(queries: Queries, limit: number): Promise<StoredRetries[]> {
  const found: StoredRetries[] = [];
  let after: StoredRetryRow | undefined;
  for (;;) {
    const page = await queries.storedRetries(sampled, after);
    const [first] = page;
    if (!first) return found;
    const { consumer, subscription } = first;
    const sample = page.filter(
      (row) => row.consumer === consumer && row.subscription === subscription,
    );
    const lateByMs = queries.nowMs() - redeliveryMs;
    const count = async (dueByMs?: number) =>
      sample.length < sampled
        ? sample.filter(({ dueAtMs }) => dueAtMs <= (dueByMs ?? dueAtMs)).length
        : // The sample came from the same index.
          ((await queries.countStoredRetries(first, limit, dueByMs))?.count ?? sample.length);
    // Records without a subscription are the tasks of delayed messages.
    if (subscription !== '') {
      const [all, late] = await Promise.all([count(), count(lateByMs)]);
      found.push(storedRetriesOf({ consumer, all, late, lateByMs, sample }));
    }
    after = first;
  }
}
