import type { Query, QuerySnapshot } from '@google-cloud/firestore';
import { hash } from '../core/message.ts';
import type { RecordStore, Revised, Stored } from '../core/ports.ts';
import type { RetryOwner } from '../dead-letters/store.ts';
import type { DueWork } from '../scheduling/timer-driver.ts';

/**
 * A name and a number in one string that sorts by both (**wire**). A query on it needs no composite
 * index.
 */
export const orderOf = (scope: string, number: number): string =>
  `${scope}~${String(Math.floor(number)).padStart(16, '0')}`;

// Protection: a dead letter is retried only by its own consumer.
// Protection: a stored retry runs only in its own subscription.
const scopeOf = ({ consumer, subscription }: RetryOwner): string =>
  hash(JSON.stringify([consumer, subscription])).slice(0, 32);

/** The field `retryOrder`: owner and due time. */
export const retryOrderOf = (owner: RetryOwner, dueAtMs: number): string =>
  orderOf(scopeOf(owner), dueAtMs);

/** An owner's documents that are due at a timestamp, earliest first. */
export const dueBy = (all: Query, owner: RetryOwner, atMs = Number.MAX_SAFE_INTEGER): Query =>
  all
    .where('retryOrder', '>=', retryOrderOf(owner, 0))
    .where('retryOrder', '<=', retryOrderOf(owner, atMs))
    .orderBy('retryOrder');

export const firstDueAtMs = ({ docs: [first] }: Pick<QuerySnapshot, 'docs'>): number | undefined =>
  first && Number(first.get('retryOrder').split('~')[1]);

/** Watches the earliest value of a timestamp field. */
export const watchingField =
  (collection: Query, field: string): DueWork['watch'] =>
  (fromMs, onNext, onError) => {
    const next = collection.where(field, '>=', new Date(fromMs)).orderBy(field).limit(1);
    return next.onSnapshot(({ docs: [first] }) => onNext(first?.get(field)?.toMillis()), onError);
  };

/** Drops the fields that exist only for queries. */
export function withoutOrders<S extends Stored<unknown> | undefined>(stored: S): S {
  if (!stored) return stored;
  const { retryOrder: _, groupOrder: __, queueOrder: ___, ...record } = Object(stored.record);
  return { ...stored, record };
}

/** Stores each record with its order fields, which callers never see. */
export const withOrders = <R extends Revised>(
  records: RecordStore<R>,
  ordersOf: (record: R) => object,
): RecordStore<R> => ({
  get: async (id) => withoutOrders(await records.get(id)),
  async put(id, record, expected, keepMs) {
    const result = await records.put(id, { ...record, ...ordersOf(record) }, expected, keepMs);
    return 'conflict' in result ? { conflict: withoutOrders(result.conflict) } : result;
  },
});
