import type { Transaction } from '@google-cloud/firestore';
import { describe, test } from 'vitest';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { BatchTransactions, BatchWrites } from '../../../src/shared/fifo/batch/store.ts';
import {
  type BatchTransactionsUnderTest,
  batchTransactionsContract,
} from '../../support/databases/contracts/batch-transactions.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type UnderTest = BatchTransactionsUnderTest<Transaction>;
type Transact = BatchTransactions<Transaction>['transact'];

const databases = await firestoreDatabases();

function open(): UnderTest {
  const db = databases.open().client();
  const effect = (id: string) => db.collection('effects').doc(id);
  const { batchTransactions, cursors, records } = firestoreStore(db, system.clock);
  return {
    store: { batchTransactions, cursors, records },
    write: (transaction, id) => transaction.set(effect(id), {}),
    isWritten: async (id) => (await effect(id).get()).exists,
  };
}

const breaking =
  (breakIt: (transact: Transact, store: UnderTest['store']) => Transact) =>
  ({ store }: UnderTest): Partial<UnderTest> => ({
    store: {
      ...store,
      batchTransactions: { transact: breakIt(store.batchTransactions.transact, store) },
    },
  });

const withChangedWrites = (change: (writes: BatchWrites | undefined) => BatchWrites | undefined) =>
  breaking((transact) => (ids, work) => transact(ids, (...given) => work(...given).then(change)));

const rolledBack = 'nothing is written if the callback returns undefined or throws';

const broken: Broken<UnderTest>[] = [
  [
    'the transactions have their own records',
    'application writes, records, cursors and parked messages change in one commit',
    ({ store }) => ({ store: { ...store, records: open().store.records } }),
  ],
  [
    'the work is not told what is stored',
    'the callback receives the stored record of each id, in the order of the ids',
    breaking(
      (transact) => (ids, work) =>
        transact(ids, (markers, transaction) =>
          work(
            markers.map(() => undefined),
            transaction,
          ),
        ),
    ),
  ],
  [
    'the writes of a work that returns nothing are committed',
    rolledBack,
    breaking((transact) => async (ids, work) => {
      await transact(
        ids,
        async (...given) => (await work(...given)) ?? { records: [], cursors: [] },
      );
      return 'nothing';
    }),
  ],
  [
    'an error of the work is told as another one',
    rolledBack,
    breaking(
      (transact) =>
        (...args) =>
          transact(...args).catch((error) => Promise.reject(new Error('failed', { cause: error }))),
    ),
  ],
  [
    'the work goes by what was read before its transaction',
    'concurrent transactions on one key lose no update, and a contended transaction writes nothing',
    breaking((transact, { records }) => {
      let read: Promise<Awaited<ReturnType<typeof records.get>>[]> | undefined;
      return async (ids, work) => {
        read ??= Promise.all(ids.map((id) => records.get(id)));
        const seen = await read;
        return transact(ids, (_, transaction) => work(seen, transaction));
      };
    }),
  ],
  [
    'a record is written whatever its version',
    'a transaction that writes a record without reading it commits only at the expected version',
    withChangedWrites(
      (writes) =>
        writes && { ...writes, records: writes.records.map(({ expected: _, ...write }) => write) },
    ),
  ],
  [
    'only the first cursor is checked',
    'nothing is written if one of the cursors has changed',
    withChangedWrites((writes) => writes && { ...writes, cursors: writes.cursors.slice(0, 1) }),
  ],
];

describe('BatchTransactions in Firestore', () => batchTransactionsContract({ test }, open));

findsBrokenStores(batchTransactionsContract<Transaction>, open, broken);
