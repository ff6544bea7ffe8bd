import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Clock } from '../core/ports.ts';
import type { DelayRecord } from '../delay/ledger.ts';
import type { ListedRecords, StreamRecords } from '../fifo/stream-records.ts';
import type { RelayLease } from '../outbox/decide.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { idField, recordsIn, storedOf } from './records.ts';
import { streamClockOf } from './store-clock.ts';
import { unchangedSince } from './versions.ts';

/** Sorts after every character of an id. */
const afterIds = '\x7f';

/** A read in a transaction would lock its documents, so these reads stay outside. */
export function firestoreStreamRecords(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix: string,
): StreamRecords<Transaction> {
  const { asked } = streamClockOf(db, clock);
  const collection = (name: string) => db.collection(`${prefix}${name}`);
  const listed = <R>(name: string): ListedRecords<R> => ({
    async list(begin, limit, after) {
      const all = collection(name).orderBy(idField);
      const from = after ? all.startAfter(after) : begin ? all.startAt(begin) : all;
      const range = begin ? from.endBefore(`${begin}${afterIds}`) : from;
      return recordsIn<R>(await withStoreErrors(() => range.limit(limit).get()));
    },
    remove: async (id, version) =>
      (await unlessConflict(() => collection(name).doc(id).delete(unchangedSince(db, version)))) !==
      undefined,
  });
  return {
    counters: listed('ptk-streams'),
    cursors: listed('ptk-cursors'),
    // The origin may be all that a process reads outside a transaction before its first stamp.
    relayRecord: async (key) =>
      storedOf<RelayLease>(await asked(() => collection('ptk-relays').doc(key).get())),
    async delays(keys) {
      const documents = keys.map((key) => collection('ptk-delays').doc(key));
      return (await withStoreErrors(() => db.getAll(...documents))).map(storedOf<DelayRecord>);
    },
    async hasPending(stream) {
      const lowest = collection('ptk-outbox')
        .where('state', '==', 'pending')
        .where('stream', '==', stream)
        .orderBy('epoch')
        .orderBy('seq')
        .select('epoch', 'seq')
        .limit(1);
      return !(await withStoreErrors(() => lowest.get())).empty;
    },
  };
}
