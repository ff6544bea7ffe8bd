import type { Transaction } from '@google-cloud/firestore';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import {
  type DelayTransactionsUnderTest,
  delayTransactionsContract,
} from '../../support/databases/contracts/delay-transactions.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { marksInFirestore } from '../../support/databases/old-marks.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type UnderTest = DelayTransactionsUnderTest<Transaction>;

const databases = await firestoreDatabases();

/**
 * Opens a working store, which the tests below then break on purpose. The contract tests for the
 * working store are in `test/backends/firestore/integration/store.long.test.ts`.
 */
function open(): UnderTest {
  const db = databases.open().client();
  return { ...firestoreStore(db, system.clock), plantMark: marksInFirestore(db) };
}

const breaking =
  <Name extends 'delays' | 'delayTransactions' | 'waitingDelays' | 'taskMarks'>(
    name: Name,
    breakIt: (port: UnderTest[Name], store: UnderTest) => Partial<UnderTest[Name]>,
  ) =>
  (store: UnderTest): Partial<UnderTest> => ({
    [name]: { ...store[name], ...breakIt(store[name], store) },
  });

const broken: Broken<UnderTest>[] = [
  [
    'entries come in another order',
    'lookWithin returns the entries in the order of the keys, and the store’s time for a missing entry',
    breaking('delayTransactions', ({ lookWithin }) => ({
      lookWithin: (transaction, keys) => lookWithin(transaction, keys.toReversed()),
    })),
  ],
  [
    'writes bypass the transaction',
    'an entry commits with the transaction, or rolls back with it',
    breaking('delayTransactions', ({ setWithin }, { transaction }) => ({
      setWithin: (_, record) => transaction(async (other) => setWithin(other, record)),
    })),
  ],
  [
    'entries of other keys are found',
    'waitingWithKey returns the pending and releasing entries of a key',
    breaking('delays', ({ inState }) => ({
      waitingWithKey: async () => (await inState('pending', 9)).map(({ stored }) => stored.record),
    })),
  ],
  [
    'a transaction finds only committed entries',
    'waitingWithKey in a transaction sees the writes of that transaction',
    breaking('delayTransactions', (_, { delays }) => ({
      waitingWithKey: async (_, key) => (await delays.waitingWithKey?.(key)) ?? [],
    })),
  ],
  [
    'an entry loses its lease',
    'list returns the entries of a state with what decides their release',
    breaking('waitingDelays', ({ list }) => ({
      list: async (...call) => (await list(...call)).map((entry) => ({ ...entry, leaseMs: 0 })),
    })),
  ],
  [
    'a page skips the rest of a due time',
    'list pages by due time and key, also between entries with one due time',
    breaking('waitingDelays', ({ list }) => ({
      list: ({ after, ...range }, onlyDue) =>
        list({ ...range, after: after && { ...after, key: 'z' } }, onlyDue),
    })),
  ],
  [
    'entries are listed before they are due',
    'list with onlyDue leaves out what is not due by the store’s clock',
    breaking('waitingDelays', ({ list }) => ({ list: (range) => list(range, false) })),
  ],
  [
    'a watch reports entries before its range',
    'watch reports its range at once, and after an earlier entry is written',
    breaking('waitingDelays', ({ watch }) => ({
      watch: (range, ...listeners) => watch({ ...range, after: undefined }, ...listeners),
    })),
  ],
  [
    'marks are listed before they are due',
    'due returns the marks that were due by a time, earliest first',
    breaking('taskMarks', ({ due }) => ({ due: (_, limit) => due(Date.now(), limit) })),
  ],
  [
    'a mark stays',
    'remove deletes a mark, and accepts a missing mark',
    breaking('taskMarks', () => ({ remove: async () => {} })),
  ],
];

findsBrokenStores(delayTransactionsContract<Transaction>, open, broken);
