import type {
  LimitedRows,
  Queries,
  StoredRetryRow,
} from '../../shared/backends/store/inspection.ts';
import { redeliveryMs } from '../../shared/dedup/retrying.ts';
import { firstOfEach } from '../names/read-consumers.ts';
import { limitWithin } from './decide.ts';
import type { CountBudget } from './decide-budget.ts';
import { type StoredRetries, storedRetriesOf } from './decide-stored.ts';

const mostSampled = 25;
/** Finding a subscription, and counting its stored retries and its dedup records. */
const readsOfSubscription = 3;

/**
 * Counts the stored retries of each subscription that has any. The reads that the counts leave go
 * to a sample of each. It costs one read if there are none.
 * @throws STORE_UNAVAILABLE
 */
export async function readStoredRetries(
  queries: Queries,
  { storedReads, limit: most }: CountBudget,
): Promise<LimitedRows<StoredRetries>> {
  const mostOwners = Math.floor(storedReads / readsOfSubscription);
  const firsts = await firstOfEach<StoredRetryRow>(mostOwners + 1, (after) =>
    queries.storedRetries(1, after),
  );
  const owners = firsts
    .slice(0, mostOwners)
    .map((first, index) => ({ first, previous: firsts[index - 1] }))
    // Records without a subscription are delay tasks of releases up to 0.7.0, which nothing needs.
    .filter(({ first }) => first.subscription !== '');
  const largest = owners.map(() => ({ count: most, isMore: false }));
  const limit = limitWithin(storedReads / readsOfSubscription, largest, most);
  const spare = storedReads - readsOfSubscription * owners.length;
  const sampled = Math.min(Math.floor(spare / owners.length), mostSampled);
  const lateByMs = queries.nowMs() - redeliveryMs;

  const rows = owners.map(async ({ first, previous }) => {
    const { consumer, subscription } = first;
    // The first record came from the same index.
    const all = (await queries.countStoredRetries(first, limit)) ?? { count: 1, isMore: true };
    const size = Math.min(all.count, sampled);
    const sample = (size > 1 ? await queries.storedRetries(size, previous) : [first]).filter(
      (row) => row.consumer === consumer && row.subscription === subscription,
    );
    const lateInSample = sample.filter(({ dueAtMs }) => dueAtMs <= lateByMs).length;
    const mayHaveMoreLate = lateInSample === sample.length && all.count > sample.length;
    const late = mayHaveMoreLate
      ? await queries.countStoredRetries(first, limit, lateByMs)
      : undefined;
    return storedRetriesOf({ consumer, all, late: late?.count ?? lateInSample, lateByMs, sample });
  });
  return { rows: await Promise.all(rows), isMore: firsts.length > mostOwners };
}
