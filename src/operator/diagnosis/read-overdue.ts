import type {
  LimitedRows,
  Queries,
  StoredRetryRow,
} from '../../shared/backends/store/inspection.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { lastFailureOf } from '../../shared/dedup/record.ts';
import { redeliveryMs } from '../../shared/dedup/retrying.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { diagnose } from './decide.ts';
import type { Reading } from './reading.ts';

type OverdueRetry = StoredRetryRow & { readonly key: string };

/**
 * The stored retries that are so late that their dedup records no longer count as retrying. Costs
 * one read for each subscription that has stored retries, and about twice `limit` at most.
 */
async function findOverdueRetries(
  queries: Queries,
  limit: number,
  consumer?: string,
): Promise<LimitedRows<OverdueRetry>> {
  const isLate = (atMs: number) => atMs + redeliveryMs <= queries.nowMs();
  const rows: OverdueRetry[] = [];
  let after: StoredRetryRow | undefined;
  let isMore = false;
  for (let left = 2 * limit; left > 0; left -= 1) {
    const [first] = await queries.storedRetries(1, after);
    if (!first) return { rows: rows.slice(0, limit), isMore: isMore || rows.length > limit };
    if (
      isLate(first.dueAtMs) &&
      first.subscription !== '' &&
      first.consumer === (consumer ?? first.consumer)
    ) {
      const size = Math.min(left, limit + 1);
      const page = await queries.storedRetries(size, after);
      const late = page.filter(
        (row) =>
          row.consumer === first.consumer &&
          row.subscription === first.subscription &&
          isLate(row.dueAtMs),
      );
      rows.push(
        ...late.filter(
          (row): row is OverdueRetry => row.key !== undefined && isLate(row.waitsUntilMs),
        ),
      );
      isMore ||= late.length === size;
      left -= page.length;
    }
    after = first;
  }
  return { rows: rows.slice(0, limit), isMore: true };
}

/**
 * Diagnoses them. A retry may have no dedup record: it has expired, is in another store, or has a
 * key from a key rule.
 */
export async function readOverdueRetries(reading: Reading, limit: number, only?: string) {
  const { rows, isMore } = await findOverdueRetries(reading.queries, limit, only);
  const runs = await reading.records(rows.map(({ consumer, key }) => dedupIdOf({ consumer, key })));
  const [pausesOf, nowMs] = [await reading.pauses(), reading.queries.nowMs()];
  const problems = rows.map(({ consumer, key, ...overdue }, index) => {
    const run = runs[index];
    const diagnosis = diagnose({ of: 'message', run, overdue, ...pausesOf(consumer), nowMs });
    return {
      consumer,
      key,
      diagnosis,
      attempts: diagnosis.attempts ?? 0,
      failure: run && lastFailureOf(run.record),
    };
  });
  return {
    rows: problems.filter(({ diagnosis: { state } }) => state !== 'done' && state !== 'dead'),
    isMore,
  };
}

/**
 * The first dead letters whose retry was requested. Their messages are acked and their dedup
 * records are given up, so no other list has them.
 */
export async function readRequestedRetries(
  { queries, notChecked, pauses }: Reading,
  most: number,
): Promise<LimitedRows<Problem>> {
  const { rows, isMore } = await queries.deadLetters({ state: 'retrying' }, most);
  const pausesOf = await pauses();
  const problems = rows.map(({ consumer, key, ...letter }) => ({
    consumer,
    key,
    diagnosis: diagnose({
      of: 'message',
      letter,
      ...pausesOf(consumer),
      nowMs: queries.nowMs(),
    }),
  }));
  if (isMore && !problems.some(({ diagnosis }) => diagnosis.level === 'problem'))
    notChecked.set('more retries of dead letters', `only ${most} were checked`);
  return { rows: problems, isMore };
}
