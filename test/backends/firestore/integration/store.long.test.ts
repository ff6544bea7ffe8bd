import type { Firestore, Transaction } from '@google-cloud/firestore';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { afterAll, describe, onTestFinished, test } from 'vitest';
import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import type { Store } from '../../../../src/shared/backends/store/store.ts';
import { firestoreClient } from '../../../support/clients/targets.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { marksInFirestore } from '../../../support/databases/old-marks.ts';
import { type Broken, findsBrokenStores } from '../../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';
import {
  type StoreUnderTest,
  storeContract,
  storeMembersContract,
  storeOutageContract,
} from '../../support/store-suite.ts';

type UnderTest = StoreUnderTest<Transaction>;

const databases = await firestoreDatabases();

function open(db: Firestore = databases.open().client()): UnderTest {
  const effect = (id: string) => db.collection('effects').doc(id);
  return {
    store: firestoreStore(db, system.clock, 'x-'),
    write: (transaction, id) => transaction.set(effect(id), {}),
    plantMark: marksInFirestore(db, 'x-'),
    isWritten: async (id) => (await effect(id).get()).exists,
  };
}

describe('Store on Firestore', () => storeContract({ test }, open));

/**
 * Answers every call with UNIMPLEMENTED. The client would retry the emulator's UNAVAILABLE for
 * minutes.
 */
const refusing = new Server();
const port = await new Promise<number>((resolve, reject) =>
  refusing.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
    error ? reject(error) : resolve(bound),
  ),
);
afterAll(() => refusing.forceShutdown());

describe('Store on a Firestore that refuses every request', () =>
  storeOutageContract({ test }, () => {
    const db = firestoreClient(`127.0.0.1:${port}`, 'p');
    onTestFinished(() => db.terminate());
    return open(db);
  }));

const breaking =
  (breakIt: (store: Store<Transaction>) => Partial<Store<Transaction>>) =>
  ({ store }: UnderTest): Partial<UnderTest> => ({ store: { ...store, ...breakIt(store) } });

const broken: Broken<UnderTest>[] = [
  [
    'the watch of a relay record drops its alert',
    'watchRelayLease reports a missing record, and then an alert',
    breaking((store) => ({
      watchRelayLease: (key, onNext, onError) =>
        store.watchRelayLease(
          key,
          (record) => onNext(record && { rev: record.rev, runId: '' }),
          onError,
        ) ?? (() => {}),
    })),
  ],
  [
    'a transaction loses its result',
    'transaction commits the writes of its work, and returns its result',
    breaking(({ transaction }) => ({
      transaction: (work) => transaction(work).then(() => undefined as never),
    })),
  ],
  [
    'a failed transaction commits',
    'transaction rolls back if its work throws, and rethrows that error',
    breaking(({ transaction }) => ({
      transaction: (work) =>
        transaction((own) => work(own).catch((error) => error)).then((error) =>
          Promise.reject(error),
        ),
    })),
  ],
  [
    'a transaction reads only committed counters',
    'a transaction reads streams after a write, and sees the counter and entries that it has written',
    breaking(({ streams }) => ({
      streams: { ...streams, lookWithin: (_, stream, group) => streams.look(stream, group) },
    })),
  ],
  [
    'a transaction reads only committed ledger entries',
    'a transaction sees the ledger entry that it has written',
    breaking(({ delayTransactions, delays }) => ({
      delayTransactions: {
        ...delayTransactions,
        lookWithin: (_, keys) => Promise.all(keys.map(delays.look)),
      },
    })),
  ],
  [
    'ready needs data',
    'ready resolves on an empty database',
    breaking(() => ({ ready: () => Promise.reject(new Error('empty')) })),
  ],
];

findsBrokenStores(storeMembersContract<Transaction>, open, broken);
