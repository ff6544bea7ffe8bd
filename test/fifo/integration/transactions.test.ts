import type { Transaction } from '@google-cloud/firestore';
import { describe, test } from 'vitest';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { firestoreFifoTransactions } from '../../../src/shared/backends/firestore/transactions.ts';
import type { FifoTransactions, Step } from '../../../src/shared/fifo/store.ts';
import {
  type FifoTransactionsUnderTest,
  fifoTransactionsContract,
} from '../../support/databases/contracts/fifo-transactions.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type UnderTest = FifoTransactionsUnderTest<Transaction>;
type Transact = FifoTransactions<Transaction>['transact'];

const databases = await firestoreDatabases();

function open(): UnderTest {
  const db = databases.open().client();
  const effect = (id: string) => db.collection('effects').doc(id);
  return {
    store: firestoreFifoStore(db, system.clock),
    transactions: firestoreFifoTransactions(db, system.clock),
    write: (transaction, id) => transaction.set(effect(id), {}),
    isWritten: async (id) => (await effect(id).get()).exists,
  };
}

const breaking =
  (breakIt: (transact: Transact, under: UnderTest) => Transact) =>
  (under: UnderTest): Partial<UnderTest> => ({
    transactions: { transact: breakIt(under.transactions.transact, under) },
  });

/**
 * Builds a deliberately faulty transaction store. A step is the part of a transaction that handles
 * one message, and `change` overrides members of each step.
 */
const withChangedSteps = (change: (step: Step<Transaction>) => Partial<Step<Transaction>>) =>
  breaking((transact) => (key, work) => {
    const changed = (step: Step<Transaction>) => ({ ...step, ...change(step) });
    return transact(key, (steps) => work({ begin: () => changed(steps.begin()) }));
  });

const together =
  'the writes of kept steps commit with the cursor and the parked messages, and a discarded step writes nothing';

const broken: Broken<UnderTest>[] = [
  [
    'a step writes though it is not kept',
    together,
    withChangedSteps((step) => ({
      async mark(...args) {
        await step.mark(...args);
        await step.keep();
      },
    })),
  ],
  [
    'the park stays as it was',
    together,
    breaking(
      (transact) => (key, work) =>
        transact(key, async (steps) => ({ ...(await work(steps)), unpark: [] })),
    ),
  ],
  [
    'the cursor is written whatever its version',
    'nothing is written if the cursor does not have the expected version',
    breaking(
      (transact, { store }) =>
        (key, work) =>
          transact(key, async (steps) => ({
            ...(await work(steps)),
            expected: (await store.get(key))?.version ?? '',
          })),
    ),
  ],
  [
    'an error of the work is told as another one',
    'if the callback throws, transact rethrows the same error and writes nothing',
    breaking(
      (transact) =>
        (...args) =>
          transact(...args).catch((error) => Promise.reject(new Error('failed', { cause: error }))),
    ),
  ],
  [
    'no step is ever stale',
    'a step either sees the uncommitted write of an earlier step or reports isStale',
    withChangedSteps(() => ({ isStale: () => false })),
  ],
];

describe('FifoTransactions in Firestore', () => fifoTransactionsContract({ test }, open));

findsBrokenStores(fifoTransactionsContract<Transaction>, open, broken);
