import type { Transaction } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import {
  firestoreKeyStores,
  type KeyStores,
  type TransactionalHandler,
  transactionalDedup,
} from '../../support/setups/transactional-dedup.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);

const context = () => ({ signal: new AbortController().signal });
const message = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'payment' });

function setUp() {
  const database = databases.open();
  const db = database.client();
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (fields) => warnings.push(JSON.stringify(fields)) };
  const store = (client = db) => firestoreKeyStores(client, system.clock);
  const layer = (over: KeyStores<Transaction> = store()) =>
    transactionalDedup({ consumer: 'c', ...over, system, log });
  const account = db.doc('accounts/a');
  const handler = Object.assign(
    async (_: unknown, { transaction }: { readonly transaction: Transaction }) => {
      handler.runs += 1;
      const balance = (await transaction.get(account)).get('balance') ?? 0;
      transaction.set(account, { balance: balance + 10 });
    },
    { runs: 0 },
  );
  return {
    ...database,
    db,
    warnings,
    store,
    layer,
    account,
    handler,
    balance: async () => (await account.get()).get('balance'),
    marker: async () => (await db.doc(`ptk-dedup/c~${hash('k')}`).get()).data(),
    failCommits: (kind: 'answer-lost' | 'fail-before' | 'abort-transaction', times: number) =>
      databases.emulator.faults.add({
        kind,
        rpc: 'Firestore.Commit',
        resource: database.projectId,
        times,
      }),
  };
}

describe('a transactional handler on Firestore', () => {
  test('the effect and the dedup record are written in one commit', async () => {
    const { db, layer, account, handler, balance, marker } = setUp();
    expect(await layer()(handler)(message, context())).toEqual(ack('processed'));
    expect(await balance()).toBe(10);
    expect(await marker()).toMatchObject({
      v: 1,
      rev: expect.any(Number),
      state: 'done',
      key: 'k',
      expireAt: expect.anything(),
    });
    const [effect, done] = await db.getAll(account, db.doc(`ptk-dedup/c~${hash('k')}`));
    expect(effect?.updateTime).toEqual(done?.updateTime);
  });

  test('a later duplicate is acked and does not run', async () => {
    const { layer, handler, balance } = setUp();
    await layer()(handler)(message, context());
    expect(await layer()(handler)(message, context())).toEqual(ack('duplicate'));
    expect(handler.runs).toBe(1);
    expect(await balance()).toBe(10);
  });

  test('20 copies at once in five processes have one effect, and none is acked without it', async () => {
    const { client, store, layer, handler, balance } = setUp();
    const processes = Array.from({ length: 5 }, () => layer(store(client()))(handler));
    const deliveries = processes.flatMap((deliver) =>
      Array.from({ length: 4 }, () => deliver(message, context())),
    );
    const seen = await Promise.all(
      deliveries.map(async (delivery) => {
        const { kind, reason } = await delivery;
        return { reason, effect: kind === 'ack' ? await balance() : 10 };
      }),
    );
    const count = (reason: string) => seen.filter((verdict) => verdict.reason === reason).length;
    expect(count('processed')).toBe(1);
    expect(count('duplicate') + count('inProgress')).toBe(19);
    expect(seen.filter(({ effect }) => effect !== 10)).toEqual([]);
    expect(await balance()).toBe(10);
  });

  test.each([0, 5])(
    'a handler that throws stores only its failure, and is retried (%i attempts allowed)',
    async (maxAttempts) => {
      const { store, account, handler, balance, marker } = setUp();
      const layer = transactionalDedup({
        consumer: 'c',
        ...store(),
        system,
        log: silentLog,
        options: { maxAttempts },
      });
      const failing: TransactionalHandler<Transaction> = async (_, { transaction }) => {
        transaction.set(account, { balance: 99 });
        throw new RangeError('boom');
      };
      for (const attempts of [1, 2]) {
        expect(await layer(failing)(message, context())).toEqual(nack('failed'));
        const failure = {
          name: 'RangeError',
          code: '',
          place: expect.stringContaining('transactional.long.test.ts:'),
          failedAt: expect.anything(),
        };
        expect([await balance(), await marker()]).toEqual([
          undefined,
          expect.objectContaining({ state: 'failed', attempts, failure }),
        ]);
      }
      expect(await layer(handler)(message, context())).toEqual(ack('processed'));
      expect([await balance(), await marker()]).toEqual([
        10,
        expect.objectContaining({ state: 'done' }),
      ]);
    },
  );

  test.each([nack('early'), deadLetter('refused', 'no')])(
    'a verdict other than ack ($kind) commits nothing, frees the key and is returned',
    async (verdict) => {
      const { layer, account, balance, marker } = setUp();
      const handler: TransactionalHandler<Transaction> = async (_, { transaction }) => {
        transaction.set(account, { balance: 99 });
        return verdict;
      };
      expect(await layer()(handler)(message, context())).toMatchObject(verdict);
      expect([await balance(), await marker()]).toEqual([
        undefined,
        expect.objectContaining({ state: 'failed', attempts: 0 }),
      ]);
    },
  );

  test.each([
    ['answer-lost', 1],
    ['fail-before', 1],
    ['abort-transaction', 3],
  ] as const)(
    'the effect happens once despite the commit fault %s, %i times',
    async (kind, times) => {
      const { layer, handler, balance, failCommits } = setUp();
      failCommits(kind, times);
      expect(await layer()(handler)(message, context())).toEqual(ack('processed'));
      expect(await layer()(handler)(message, context())).toEqual(ack('duplicate'));
      expect(await balance()).toBe(10);
      expect(handler.runs).toBe(kind === 'abort-transaction' ? 4 : 1);
    },
  );

  test('a handler whose read was aborted by another transaction runs again, and has not failed', async () => {
    const { layer, handler, warnings, balance } = setUp();
    const contended: TransactionalHandler<Transaction> = async (message, context) => {
      const aborted = Object.assign(new Error('too much contention'), { code: 10 });
      // Replaces the read of the client's transaction, underneath the toolkit's proxy.
      if (handler.runs === 0) context.transaction.get = () => Promise.reject(aborted);
      await handler(message, context);
    };
    expect(await layer()(contended)(message, context())).toEqual(ack('processed'));
    expect([await balance(), warnings, handler.runs]).toEqual([10, [], 2]);
  });

  test('nacks when every attempt at the transaction is aborted', async () => {
    const { layer, handler, balance, failCommits } = setUp();
    failCommits('abort-transaction', 8);
    expect(await layer()(handler)(message, context())).toEqual(nack('inProgress', 1_000));
    expect(handler.runs).toBe(8);
    expect(await balance()).toBeUndefined();
  });

  test('a commit whose response is lost is recognized as applied, and acked', async () => {
    const { store, layer, handler, balance } = setUp();
    const kept = store();
    const lossy: KeyStores<Transaction> = {
      ...kept,
      batchTransactions: {
        async transact(...args: Parameters<typeof kept.batchTransactions.transact>) {
          await kept.batchTransactions.transact(...args);
          throw new ToolkitError('STORE_UNAVAILABLE', 'the answer was lost');
        },
      },
    };
    expect(await layer(lossy)(handler)(message, context())).toEqual(ack('processed'));
    expect([handler.runs, await balance()]).toEqual([1, 10]);
  });

  test('nacks if the commit was not applied', async () => {
    const { store, layer, handler, balance } = setUp();
    const down: KeyStores<Transaction> = {
      ...store(),
      batchTransactions: {
        transact: () => Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down')),
      },
    };
    expect(await layer(down)(handler)(message, context())).toEqual(nack('storeUnavailable'));
    expect(await balance()).toBeUndefined();
  });

  test('creating a document that exists counts as a handler failure', async () => {
    const { layer, account, balance, marker } = setUp();
    await account.set({ balance: 5 });
    const creating: TransactionalHandler<Transaction> = async (_, { transaction }) =>
      void transaction.create(account, { balance: 10 });
    expect(await layer()(creating)(message, context())).toEqual(nack('failed'));
    expect([await balance(), await marker()]).toEqual([
      5,
      expect.objectContaining({ state: 'failed', attempts: 1 }),
    ]);
  });

  test('a read after a write is refused in clear words, and nothing is committed', async () => {
    const { layer, account, warnings, balance, marker } = setUp();
    const late: TransactionalHandler<Transaction> = async (_, { transaction }) => {
      transaction.set(account, { balance: 99 });
      await transaction.get(account);
    };
    expect(await layer()(late)(message, context())).toEqual(nack('failed'));
    const reason =
      'accounts/a is read after accounts/a was written: in a transaction all reads come before all writes';
    expect(warnings).toEqual([expect.stringContaining(reason)]);
    expect([await balance(), (await marker())?.state]).toEqual([undefined, 'failed']);
  });

  test('different data under a finished key is a dead letter', async () => {
    const { layer, handler, balance } = setUp();
    await layer()(handler)(message, context());
    const other = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'refund' });
    expect(await layer()(handler)(other, context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'conflict',
    });
    expect(await balance()).toBe(10);
  });
});

describe('a transactional handler on Firestore: time', () => {
  test('a failure after a duplicate has taken over and succeeded leaves the dedup record done', async () => {
    const db = timed.open().client();
    const parts = { consumer: 'c', ...firestoreKeyStores(db, manual.clock), log: silentLog };
    const effects = db.collection('effects');
    const write: TransactionalHandler<Transaction> = async (_, { transaction }) =>
      void transaction.create(effects.doc(), {});
    let second: unknown;
    // This clock never advances, so the process never renews its lease.
    const frozen = { ...manual, clock: manualSystem().clock };
    const overtaken = transactionalDedup({ ...parts, system: frozen })(async (...given) => {
      await write(...given);
      await manual.time.advance(60_001);
      second = await transactionalDedup({ ...parts, system: manual })(write)(message, context());
      throw new Error('boom');
    });
    expect([await overtaken(message, context()), second]).toEqual([
      nack('failed'),
      ack('processed'),
    ]);
    expect((await db.doc(`ptk-dedup/c~${hash('k')}`).get()).get('state')).toBe('done');
    expect(await overtaken(message, context())).toEqual(ack('duplicate'));
    expect((await effects.get()).size).toBe(1);
  });

  test('a finished key expires by the store’s clock, even if its record still exists', async () => {
    const db = timed.open().client();
    const store = firestoreKeyStores(db, manual.clock);
    const layer = transactionalDedup({
      consumer: 'c',
      ...store,
      system: manual,
      log: silentLog,
      options: { ttlSeconds: 60 },
    });
    const effects = db.collection('effects');
    const deliver = layer(async (_, { transaction }) => void transaction.create(effects.doc(), {}));
    expect(await deliver(message, context())).toEqual(ack('processed'));
    await manual.time.advance(59_999);
    expect(await deliver(message, context())).toEqual(ack('duplicate'));
    await manual.time.advance(1);
    expect(await deliver(message, context())).toEqual(ack('processed'));
    expect((await effects.get()).size).toBe(2);
    expect((await db.doc(`ptk-dedup/c~${hash('k')}`).get()).data()).toMatchObject({
      rev: expect.any(Number),
      state: 'done',
    });
  });
});
