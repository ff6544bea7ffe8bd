import type { Transaction } from '@google-cloud/firestore';
import type { Revised } from '../../core/ports.ts';
import type { DelayRecord } from '../../delay/ledger.ts';
import type { StreamRecords } from '../../fifo/retention/stream-records.ts';
import { withStoreErrors } from './errors.ts';
import { listedRecords } from './listed-records.ts';
import type { FirestoreParts } from './parts.ts';
import { runQuery } from './queries.ts';
import { storedOf } from './records.ts';
import { streamClockOf } from './store-clock.ts';

/** A read in a transaction would lock its documents, so these reads stay outside. */
export function firestoreStreamRecords({
  db,
  clock,
  collection,
}: FirestoreParts): StreamRecords<Transaction> {
  const { asked } = streamClockOf(db, clock);
  return {
    counters: listedRecords(collection('ptk-streams')),
    cursors: listedRecords(collection('ptk-cursors')),
    // The origin may be all that a process reads outside a transaction before its first stamp.
    relayRecord: async (key) =>
      storedOf<Revised>(await asked(() => collection('ptk-relays').doc(key).get())),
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
      return (await withStoreErrors(() => runQuery(lowest))).docs.length > 0;
    },
  };
}
