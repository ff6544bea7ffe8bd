import type { Firestore, Transaction } from '@google-cloud/firestore';
import { errorCodeOf } from '../core/errors.ts';
import type { Clock } from '../core/ports.ts';
import { codeOf } from '../google/grpc.ts';
import type { Store } from '../store/store.ts';
import { firestoreDeadLetterStore } from './dead-letters.ts';
import { firestoreDelayLedger, firestoreLatenessStore } from './delays.ts';
import { duplicatesInFirestore } from './duplicates.ts';
import { storeError } from './errors.ts';
import { firestoreFifoStore } from './fifo.ts';
import { firestoreInspection } from './inspection.ts';
import { afterCommit } from './internals.ts';
import { createKnownClaims } from './known-records.ts';
import { firestorePayloadStore } from './payloads.ts';
import { firestoreProbeStore } from './probes.ts';
import { firestoreRecordStore, recordStoreFactory } from './records.ts';
import { firestoreRetryStore } from './retries.ts';
import { firestoreServiceStore } from './services.ts';
import { checkFirestoreSetup } from './setup.ts';
import { firestoreStreamStore } from './streams.ts';
import { firestoreDelayTransactions } from './task-marks.ts';
import {
  firestoreBatchTransactions,
  firestoreFifoTransactions,
  firestoreInbox,
  isHandlerTransaction,
} from './transactions.ts';
import { runUserTransaction } from './user-transaction.ts';

/**
 * The store on Firestore. It has no `migrate` and no `expire`: Terraform creates the indexes, and
 * TTL policies delete expired documents.
 * @param prefix prepended to every collection's name
 */
export function firestoreStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): Store<Transaction> {
  const keys = `${prefix}ptk-dedup`;
  return {
    records: recordStoreFactory(db, clock, keys, { known: createKnownClaims() })(),
    name: 'Firestore',
    billsReads: true,
    location: `${db.databaseId}/${prefix}`,
    duplicates: duplicatesInFirestore((path, fields) => db.doc(path).set(fields), prefix),
    inbox: firestoreInbox(db, clock, keys),
    cursors: firestoreFifoStore(db, clock, prefix),
    consumers: firestoreRecordStore(db, clock, `${prefix}ptk-consumers`),
    cursorTransactions: firestoreFifoTransactions(db, clock, prefix),
    batchTransactions: firestoreBatchTransactions(db, clock, prefix),
    streams: firestoreStreamStore(db, clock, prefix),
    relayLeases: firestoreRecordStore(db, clock, `${prefix}ptk-relays`),
    delays: firestoreDelayLedger(db, clock, prefix),
    delayTransactions: firestoreDelayTransactions(db, clock, prefix),
    releases: firestoreRecordStore(db, clock, `${prefix}ptk-releases`),
    services: firestoreServiceStore(db, clock, prefix),
    deadLetters: firestoreDeadLetterStore(db, clock, prefix),
    retries: firestoreRetryStore(db, clock, prefix),
    payloads: firestorePayloadStore(db, clock, prefix),
    lateness: firestoreLatenessStore(db, prefix),
    inspect: firestoreInspection(db, clock, prefix),
    probes: firestoreProbeStore(db, clock, prefix),
    afterCommit: (transaction, work) =>
      afterCommit(transaction, isHandlerTransaction(transaction) ? async () => void work() : work),
    transaction: (work, how) =>
      how?.isUsers
        ? runUserTransaction({ db, clock, collection: `${prefix}ptk-relays` }, work)
        : db.runTransaction(work).catch((error: unknown) => {
            throw errorCodeOf(error) || codeOf(error) === undefined ? error : storeError(error);
          }),
    checkSetup: (projectId) => checkFirestoreSetup(db, prefix, projectId),
    // Every deployable may read this collection; the document need not exist.
    ready: () => db.collection(keys).doc('ready').get(),
  };
}
