import assert from 'node:assert/strict';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import { neverScheduled } from '../../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import type { ConsumerRecord } from '../../../src/shared/fifo/joining/consumers.ts';
import { planNumbers, type RelayLease } from '../../../src/shared/outbox/decide.ts';
import {
  type ContractHooks,
  downTests,
  type OpenStore,
} from '../../../src/testing/contracts/contract.ts';
import { delayLedgerContract } from '../../../src/testing/contracts/delay-ledger.ts';
import { fifoStoreContract } from '../../../src/testing/contracts/fifo-store.ts';
import { latenessStoreContract } from '../../../src/testing/contracts/lateness-store.ts';
import { payloadStoreContract } from '../../../src/testing/contracts/payload-store.ts';
import { recordStoreContract, recordTests } from '../../../src/testing/contracts/record-store.ts';
import { streamStoreContract } from '../../../src/testing/contracts/stream-store.ts';
import { batchTransactionsContract } from '../../support/databases/contracts/batch-transactions.ts';
import { deadLetterStoreContract } from '../../support/databases/contracts/dead-letter-store.ts';
import {
  type DelayTransactionsUnderTest,
  delayTransactionsContract,
} from '../../support/databases/contracts/delay-transactions.ts';
import { fifoTransactionsContract } from '../../support/databases/contracts/fifo-transactions.ts';

/**
 * An empty store, and a function that writes application data in one of the store's transactions.
 */
export type StoreUnderTest<Transaction> = {
  readonly store: Store<Transaction>;
  readonly write: (transaction: Transaction, id: string) => unknown;
  /** Whether the write of this id was committed. */
  readonly isWritten: (id: string) => Promise<boolean>;
  readonly plantMark: DelayTransactionsUnderTest<Transaction>['plantMark'];
};

/**
 * Registers the contract tests for every part of a `Store`, and `storeMembersContract`. Compact
 * stream numbering is optional for a store, and has its own contract tests.
 */
export function storeContract<Transaction>(
  hooks: ContractHooks,
  open: OpenStore<StoreUnderTest<Transaction>>,
): void {
  const port = <Port>(
    name: string,
    contract: (hooks: ContractHooks, open: OpenStore<Port>) => void,
    portOf: (store: Store<Transaction>, under: StoreUnderTest<Transaction>) => Port,
  ) =>
    contract({ test: (title, run) => hooks.test(`${name}: ${title}`, run) }, async () => {
      const under = await open();
      return portOf(under.store, under);
    });
  const leaseOf = (runId: string, rev: number): RelayLease => ({
    v: 1,
    runId,
    rev,
    leaseMs: 500,
    restMs: 100,
  });
  const leasesContract = (
    own: ContractHooks,
    openLeases: OpenStore<Store<Transaction>['relayLeases']>,
  ) => recordTests(own, openLeases, undefined, leaseOf);

  port('records', recordStoreContract, (store) => store.records);
  port('cursors', fifoStoreContract, (store) => store.cursors);
  port('cursorTransactions', fifoTransactionsContract<Transaction>, (store, under) => ({
    ...under,
    store: store.cursors,
    transactions: store.cursorTransactions,
  }));
  port('batchTransactions', batchTransactionsContract<Transaction>, (_, under) => under);
  port('streams', streamStoreContract<Transaction>, (store) => ({
    streams: store.streams,
    transact: (work) => store.transaction(work),
  }));
  const consumerOf = (runId: string, rev: number): ConsumerRecord => ({
    v: 1,
    runId,
    rev,
    subscriptions: [
      { name: 's', topic: 't', filter: '', absentMs: 0, existedMs: 1_000.125, beganMs: 1_000.125 },
    ],
  });
  port<Store<Transaction>['consumers']>(
    'consumers',
    (own, openOwn) => recordTests(own, openOwn, undefined, consumerOf),
    (store) => store.consumers,
  );
  port('relayLeases', leasesContract, (store) => store.relayLeases);
  port('delays', delayLedgerContract, (store) => store.delays);
  port('delayTransactions', delayTransactionsContract<Transaction>, (store, { plantMark }) => ({
    ...store,
    plantMark,
    transaction: (work) => store.transaction(work),
  }));
  port('deadLetters', deadLetterStoreContract, (store) => store.deadLetters);
  port('payloads', payloadStoreContract, (store) => store.payloads);
  port('lateness', latenessStoreContract, (store) => store.lateness);
  storeMembersContract(hooks, open);
}

/**
 * Contract tests for the methods of the `Store` itself, such as `transaction`, as opposed to those
 * of its sub-stores.
 */
export function storeMembersContract<Transaction>(
  { test }: ContractHooks,
  open: OpenStore<StoreUnderTest<Transaction>>,
): void {
  test('transaction commits the writes of its work, and returns its result', async () => {
    const { store, write, isWritten } = await open();
    const result = await store.transaction(async (transaction) => {
      await write(transaction, 'a');
      return 17;
    });
    assert.deepEqual([result, await isWritten('a')], [17, true]);
  });

  test('transaction rolls back if its work throws, and rethrows that error', async () => {
    const { store, write, isWritten } = await open();
    const error = new Error('the work fails');
    const failing = store.transaction(async (transaction) => {
      await write(transaction, 'a');
      throw error;
    });
    await assert.rejects(failing, (thrown) => thrown === error);
    assert.equal(await isWritten('a'), false);
  });

  test('a transaction reads streams after a write, and sees the counter and entries that it has written', async () => {
    const { store, write } = await open();
    const message = { data: Buffer.from('x'), attributes: {} };
    await store.transaction(async (transaction) => {
      await write(transaction, 'a');
      for (const key of ['a', 'b']) {
        const { state } = await store.streams.lookWithin(transaction, 's', [{ key }]);
        const numbering = planNumbers(state, [{ stream: 's', key, topic: 't', message }], {
          nowMs: 0,
          handoffMs: 0,
        });
        await store.streams.appendWithin(transaction, 's', numbering);
      }
      const { entries } = await store.streams.lookWithin(transaction, 's', [
        { key: 'b' },
        { key: 'c' },
        { key: 'a' },
      ]);
      assert.deepEqual(
        entries.map((entry) => entry?.seq),
        [2, undefined, 1],
      );
    });
    const { state } = await store.streams.look('s', []);
    assert.equal('counter' in state && state.counter.next, 3);
  });

  test('a transaction sees the ledger entry that it has written', async () => {
    const { delayTransactions: ledger, transaction: transact } = (await open()).store;
    const record = neverScheduled('call', Date.UTC(2100, 0, 1), 'op', 'incarnation');
    const look = async (transaction: Transaction) => {
      const [found] = await ledger.lookWithin(transaction, [ledgerKeyOf('call')]);
      return found?.stored?.record.id;
    };
    await transact(async (transaction) => {
      await ledger.setWithin(transaction, record);
      assert.deepEqual(await look(transaction), 'call');
    });
    assert.deepEqual(await transact(look), 'call');
  });

  test('watchRelayLease reports a missing record, and then an alert', async () => {
    const { store } = await open();
    const reports = [Promise.withResolvers(), Promise.withResolvers()] as const;
    const stop = store.watchRelayLease(
      'key',
      (record?: Partial<RelayLease>) => reports[record ? 1 : 0].resolve(record?.alert),
      reports[0].reject,
    );
    await reports[0].promise;
    const alert = { v: 1, rev: 1, runId: '', leaseMs: 0, alert: 'failed' } as const;
    await store.relayLeases.put('key', alert, 'absent', 60_000);
    assert.equal(await reports[1].promise.finally(stop), 'failed');
  });

  test('ready resolves on an empty database', async () => {
    await (await open()).store.ready();
  });
}

/** Contract tests for the errors that a `Store` throws while its database refuses every request. */
export function storeOutageContract<Transaction>(
  hooks: ContractHooks,
  openDown: OpenStore<StoreUnderTest<Transaction>>,
): void {
  hooks.test('ready rejects', async () => assert.rejects((await openDown()).store.ready()));
  downTests(hooks, openDown, {
    transaction: ({ store, write }) =>
      store.transaction(async (transaction) => write(transaction, 'a')),
  });
}
