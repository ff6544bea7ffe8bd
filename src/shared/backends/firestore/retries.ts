import type { Firestore } from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';
import type { RetryRecord, RetryStore } from '../../failures/retries/store.ts';
import { recordsWithBodies } from './bodies.ts';
import {
  dueBy,
  firstDueAtMs,
  orderOf,
  retryOrderOf,
  watchingOwners,
  withOrders,
  withoutOrders,
} from './due-order.ts';
import { withStoreErrors } from './errors.ts';
import { runQuery } from './queries.ts';
import { recordsIn } from './records.ts';
import { storeClock } from './store-clock.ts';

/**
 * Waiting messages in `ptk-retries`. Every query uses single-field indexes only, so it also works
 * on a database whose indexes were not updated.
 * @param prefix prepended to the collection's name
 */
export function firestoreRetryStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): RetryStore {
  const collection = db.collection(`${prefix}ptk-retries`);
  const { records, remove } = recordsWithBodies<RetryRecord>(db, collection, clock, prefix);
  const { nowMs, asked } = storeClock(clock);
  return {
    nowMs,
    ...withOrders(records, (record) => ({
      retryOrder: retryOrderOf(record, record.dueAtMs),
      ...(record.queue !== '' && { queueOrder: orderOf(record.queue, record.position) }),
    })),
    remove,
    async due(owner, limit, fromMs) {
      const { docs } = await asked(() =>
        runQuery(dueBy(collection, owner, nowMs(), fromMs).limit(limit).select()),
      );
      return docs.map(({ id }) => id);
    },
    nextDueAtMs: async (owner) =>
      firstDueAtMs(
        await asked(() => runQuery(dueBy(collection, owner).limit(1).select('retryOrder'))),
      ),
    ...watchingOwners(collection, clock, asked),
    async endOf(queue, end) {
      const inQueue = collection
        .where('queueOrder', '>=', orderOf(queue, 0))
        .where('queueOrder', '<=', orderOf(queue, Number.MAX_SAFE_INTEGER));
      const ordered = inQueue.orderBy('queueOrder', end === 'first' ? 'asc' : 'desc').limit(1);
      return withoutOrders(
        recordsIn<RetryRecord>(await withStoreErrors(() => runQuery(ordered)))[0],
      );
    },
  };
}
