import type { Query, QueryDocumentSnapshot, QuerySnapshot } from '@google-cloud/firestore';
import type { RecordStore, Revised, Stored } from '../../core/ports.ts';
import type { SharingClock } from '../../core/shared-calls.ts';
import type { DueWork } from '../../execution/scheduling/timer-driver.ts';
import {
  ownerIdOf,
  type RetryOwner,
  type RetryWatches,
} from '../../failures/dead-letters/store.ts';
import { listenable } from './internals.ts';
import { shareListeners } from './shared-listeners.ts';
import type { storeClock } from './store-clock.ts';

/**
 * A name and a number in one string that sorts by both (**wire**). A query on it needs no composite
 * index.
 */
export const orderOf = (scope: string, number: number): string =>
  `${scope}~${String(Math.floor(number)).padStart(16, '0')}`;

/** The field `retryOrder`: owner and due time. */
export const retryOrderOf = (owner: RetryOwner, dueAtMs: number): string =>
  orderOf(ownerIdOf(owner), dueAtMs);

const inRetryOrder = (all: Query, first: string, last: string): Query =>
  all.where('retryOrder', '>=', first).where('retryOrder', '<=', last).orderBy('retryOrder');

/**
 * An owner's documents that are due at a timestamp, earliest first.
 * @param fromMs skips the deleted documents before it, which stay in the index for a while
 */
export const dueBy = (
  all: Query,
  owner: RetryOwner,
  atMs = Number.MAX_SAFE_INTEGER,
  fromMs = 0,
): Query =>
  inRetryOrder(all, retryOrderOf(owner, Math.min(fromMs, atMs)), retryOrderOf(owner, atMs));

const dueAtMsOf = (document: QueryDocumentSnapshot): number =>
  Number(document.get('retryOrder').split('~')[1]);

export const firstDueAtMs = ({ docs: [first] }: Pick<QuerySnapshot, 'docs'>): number | undefined =>
  first && dueAtMsOf(first);

/** Watches the earliest due time of each owner. */
export function watchingOwners(
  all: Query,
  clock: SharingClock,
  asked?: ReturnType<typeof storeClock>['asked'],
): RetryWatches {
  const { watch, pollsWatches } = shareListeners(
    {
      between: (first, last) =>
        inRetryOrder(all, orderOf(first, 0), orderOf(last, Number.MAX_SAFE_INTEGER)),
      scopeOf: (document) => document.get('retryOrder').split('~')[0],
      reportOf: dueAtMsOf,
      checkEveryMs: 3_600_000,
    },
    clock,
    asked,
  );
  return {
    pollsWatches,
    watch: (owner, onNext, onError) => watch(ownerIdOf(owner), onNext, onError),
  };
}

/** Watches the earliest value of a timestamp field. */
export const watchingField =
  (collection: Query, field: string): DueWork['watch'] =>
  (fromMs, onNext, onError) => {
    const next = collection.where(field, '>=', new Date(fromMs)).orderBy(field).limit(1);
    return listenable(next).onSnapshot(
      ({ docs: [first] }) => onNext(first?.get(field)?.toMillis()),
      onError,
    );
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
