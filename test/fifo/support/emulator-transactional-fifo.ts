/**
 * Setup for streams with transactional handlers. The consumer and Google's Firestore client are
 * real, and run in this process. Firestore is emulated.
 */

import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { FaultKind } from '../../../src/emulator/core/faults.ts';
import type { Time } from '../../../src/emulator/core/time.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { firestoreFifoTransactions } from '../../../src/shared/backends/firestore/transactions.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import type { Databases } from '../../support/databases/firestore-databases.ts';
import {
  type TransactionalFifoParts,
  transactionalFifo,
} from '../../support/setups/connect-fifo.ts';
import { sequencing } from '../../support/setups/emulator-sequencing.ts';
import { numbered } from '../../support/setups/memory-fifo-processes.ts';
import {
  firestoreKeyStores,
  type TransactionalHandler,
} from '../../support/setups/transactional-dedup.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

export type StreamHandler = TransactionalHandler<Transaction>;

/** An empty database, and a factory for processes of one consumer that share it. */
export function transactionalStreams(databases: Databases<Time>, system: System = patientSystem) {
  const parts = sequencing(databases, system);
  const { db, client, failCommits } = parts;
  const deadLetters = keptDeadLetters();
  const process = (
    handle: StreamHandler,
    { options, ...more }: Partial<TransactionalFifoParts<Transaction>> = {},
    over: Firestore = client(),
  ) =>
    transactionalFifo<Transaction>({
      consumer: 'c',
      store: firestoreFifoStore(over, system.clock),
      transactions: firestoreFifoTransactions(over, system.clock),
      ...firestoreKeyStores(over, system.clock),
      system,
      log: silentLog,
      deadLetters,
      options: { leaseMs: 60_000, holdMs: 30_000, commitEvery: 10, ...options },
      ...more,
    })(handle);
  return {
    ...parts,
    deadLetters,
    process,
    cursor: async (stream = 's') => (await db.doc(`ptk-cursors/c~${stream}`).get()).data(),
    effects: async () =>
      (await db.collection('effects').get()).docs.map((document) => document.data()),
    count: async (collection: string) =>
      (await db.collection(collection).count().get()).data().count,
    fail: (kind: FaultKind, times = 1) => failCommits(kind, times),
  };
}

/**
 * A handler that appends each sequence number to one document, which every message of the stream
 * reads and writes.
 */
export const summing =
  (db: Firestore): StreamHandler =>
  async ({ attributes }, { transaction }) => {
    const sum = db.doc('sums/s');
    const had: string = (await transaction.get(sum)).get('had') ?? '';
    transaction.set(sum, { had: `${had}${attributes['ptk-seq']} ` });
  };

/** A handler that creates one document per sequence number in its transaction. */
export const writing =
  (db: Firestore): StreamHandler =>
  async ({ attributes }, { transaction }) => {
    transaction.create(db.doc(`effects/${attributes['ptk-seq']}`), {
      seq: Number(attributes['ptk-seq']),
    });
  };

/** Delivers these sequence numbers concurrently, in the given order. Resolves to their verdicts. */
export const deliverAll = (
  handle: ReturnType<ReturnType<typeof transactionalStreams>['process']>,
  numbers: readonly number[],
) =>
  Promise.all(
    numbers.map((number) => handle(numbered(number), { signal: new AbortController().signal })),
  );
