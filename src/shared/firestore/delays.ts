import type { Firestore } from '@google-cloud/firestore';
import { documentId, encodeName, keyHashOf, shards } from '../core/message.ts';
import type { Clock } from '../core/ports.ts';
import { isReadable } from '../core/records.ts';
import type { DelayLedger, DelayRecord, DelayState } from '../delay/ledger.ts';
import { type LatenessStore, latenessKeepMs, readHistogram } from '../delay/status.ts';
import { withStoreErrors } from './errors.ts';
import { withWorkarounds } from './internals.ts';
import { firestoreRecordStore, idField, storedOf } from './records.ts';

export const withKeyHash = (record: DelayRecord): DelayRecord & { readonly keyHash: string } => ({
  ...record,
  keyHash: keyHashOf(record.key),
});

export const everyShard = Array.from({ length: shards }, (_, shard) => shard);

/**
 * Stores the delay ledger in the collection `ptk-delays`, with the given prefix. The due-time index
 * is sharded: each shard accepts about 500 new entries a second, which would otherwise be the total
 * limit.
 * @example
 * const ledger = firestoreDelayLedger(firestoreClient(), system.clock);
 */
export function firestoreDelayLedger(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): DelayLedger {
  const collection = db.collection(`${prefix}ptk-delays`);
  const inOrder = (state: DelayState) =>
    collection.where('state', '==', state).where('shard', 'in', everyShard).orderBy('dueAt');
  const records = firestoreRecordStore<DelayRecord>(db, clock, collection.path, undefined, true);
  return {
    get: records.get,
    put: (key, record, ...how) => records.put(key, withKeyHash(record), ...how),
    look: (key) =>
      withStoreErrors(async () => {
        const snapshot = await collection.doc(key).get();
        return { nowMs: snapshot.readTime.toMillis(), stored: storedOf<DelayRecord>(snapshot) };
      }),
    inState: (state, limit, after) =>
      withStoreErrors(async () => {
        const ordered = inOrder(state).orderBy(idField).limit(limit);
        const { docs } = await (after
          ? ordered.startAfter(new Date(after.dueAtMs), after.key)
          : ordered
        ).get();
        return docs.flatMap((document) => {
          const stored = storedOf<DelayRecord>(document);
          return stored ? [{ key: document.id, stored }] : [];
        });
      }),
    count: (state, dueBeforeMs) =>
      withStoreErrors(async () => {
        const all = inOrder(state);
        const counted =
          dueBeforeMs === undefined ? all : all.where('dueAt', '<', new Date(dueBeforeMs));
        return (await counted.count().get()).data().count;
      }),
  };
}

/**
 * Stores lateness counts in the collection `ptk-lateness`, with the given prefix. The caller
 * creates and closes the client.
 * @example
 * const lateness = createLateness({ store: firestoreLatenessStore(firestoreClient()), system, log });
 */
export function firestoreLatenessStore(db: Firestore, prefix = ''): LatenessStore {
  withWorkarounds(db);
  const collection = db.collection(`${prefix}ptk-lateness`);
  return {
    put: ({ counter, hourAtMs, counts }) =>
      withStoreErrors(async () => {
        const hourAt = new Date(hourAtMs);
        const id = documentId(
          encodeName(counter, 'the counter'),
          hourAt.toISOString().slice(0, 13),
        );
        // Only this counter writes the document, so overwriting never loses newer counts.
        await collection
          .doc(id)
          .set({ v: 1, hourAt, counts, expireAt: new Date(hourAtMs + latenessKeepMs) });
      }),
    since: (fromMs) =>
      withStoreErrors(async () => {
        const { docs } = await collection.where('hourAt', '>=', new Date(fromMs)).get();
        return docs
          .filter((document) => isReadable({ v: document.get('v') }))
          .map((document) => readHistogram(document.get('counts')));
      }),
  };
}
