import type { Transaction } from '@google-cloud/firestore';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { DelayTransactions } from '../../../src/shared/delay/transactional.ts';
import {
  type DelayTransactionsUnderTest,
  delayTransactionsContract,
} from '../../support/databases/contracts/delay-transactions.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type UnderTest = DelayTransactionsUnderTest<Transaction>;
type Port = DelayTransactions<Transaction>;

const databases = await firestoreDatabases();

/**
 * Opens a working store, which the tests below then break on purpose. The contract tests for the
 * working store are in `test/backends/firestore/integration/store.long.test.ts`.
 */
function open(): UnderTest {
  const { delays, delayTransactions, transaction } = firestoreStore(
    databases.open().client(),
    system.clock,
  );
  return { delays, delayTransactions, transaction };
}

const breaking =
  (breakIt: (port: Port, store: UnderTest) => Partial<Port>) =>
  (store: UnderTest): Partial<UnderTest> => ({
    delayTransactions: { ...store.delayTransactions, ...breakIt(store.delayTransactions, store) },
  });

const broken: Broken<UnderTest>[] = [
  [
    'entries come in another order',
    'lookWithin returns the entries in the order of the keys, and the store’s time for a missing entry',
    breaking(({ lookWithin }) => ({
      lookWithin: (transaction, keys) => lookWithin(transaction, keys.toReversed()),
    })),
  ],
  [
    'writes bypass the transaction',
    'an entry and its mark commit with the transaction, or roll back with it',
    breaking(({ setWithin }, { transaction }) => ({
      setWithin: (_, ...args) => transaction(async (other) => setWithin(other, ...args)),
    })),
  ],
  [
    'a mark loses its release',
    'marks returns the due marks with their release, earliest first',
    breaking(({ setWithin }) => ({
      setWithin: (transaction, record, id, dueAtMs) => setWithin(transaction, record, id, dueAtMs),
    })),
  ],
  [
    'every claim wins',
    'one of two concurrent claims wins, which postpones the mark and counts an attempt',
    breaking(({ claim }) => ({ claim: (...args) => claim(...args).then(() => true) })),
  ],
  [
    'a mark stays',
    'unmark removes a mark, and accepts a missing mark',
    breaking(() => ({ unmark: async () => {} })),
  ],
  [
    'a watch reports marks before its start',
    'watch reports when the next mark is due, at once and after a change',
    breaking(({ watch }) => ({ watch: (_, ...listeners) => watch(0, ...listeners) })),
  ],
];

findsBrokenStores(delayTransactionsContract<Transaction>, open, broken);
