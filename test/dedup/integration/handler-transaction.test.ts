import type { Firestore, Transaction } from '@google-cloud/firestore';
import grpc from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { firestoreSettings } from '../../../src/shared/backends/firestore/settings.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { losing } from '../../support/fakes/contended-client.ts';
import {
  firestoreKeyStores,
  type TransactionalHandler,
  type TransactionalParts,
  transactionalDedup,
} from '../../support/setups/transactional-dedup.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const context = () => ({ signal: new AbortController().signal });
const message = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'payment' });

function setUp() {
  const db = databases.open().client();
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (fields) => warnings.push(JSON.stringify(fields)) };
  return {
    db,
    warnings,
    account: db.doc('accounts/a'),
    layer: (client: Firestore = db, options: TransactionalParts<Transaction>['options'] = {}) =>
      transactionalDedup<Transaction>({
        consumer: 'c',
        ...firestoreKeyStores(client, system.clock),
        system,
        log,
        options,
      }),
    documents: async () =>
      (await db.collection('accounts').get()).docs.map((snapshot) => [
        snapshot.id,
        snapshot.data(),
      ]),
  };
}

describe.concurrent('the transaction of a handler', () => {
  test('reads, then writes, in any number', async () => {
    const { db, account, layer, documents } = setUp();
    await account.set({ balance: 5 });
    const handler: TransactionalHandler<Transaction> = async (_, { transaction }) => {
      const [first] = await transaction.getAll(account, db.doc('accounts/b'));
      const found = await transaction.get(db.collection('accounts'));
      transaction
        .update(account, { balance: first?.get('balance') + found.size })
        .create(db.doc('accounts/c'), { balance: 1 });
      transaction.set(db.doc('accounts/d'), {}).delete(db.doc('accounts/d'));
    };
    expect(await layer()(handler)(message, context())).toEqual(ack('processed'));
    expect(await documents()).toEqual([
      ['a', { balance: 6 }],
      ['c', { balance: 1 }],
    ]);
  });

  test.each<[string, (transaction: Transaction, db: Firestore) => Promise<unknown>, string]>([
    [
      'a document',
      (transaction, db) => transaction.get(db.doc('accounts/b')),
      'accounts/b is read after accounts/a was written',
    ],
    [
      'several',
      (transaction, db) => transaction.getAll(db.doc('accounts/b')),
      'accounts/b is read after accounts/a was written',
    ],
    [
      'a query',
      (transaction, db) => transaction.get(db.collection('accounts').limit(1)),
      'a query is read after accounts/a was written',
    ],
  ])(
    'a read of %s after a write is an error that names both, and nothing of the handler is committed',
    async (_, read, reason) => {
      const { db, account, warnings, layer, documents } = setUp();
      const late: TransactionalHandler<Transaction> = async (_, { transaction }) => {
        transaction.set(account, { balance: 99 }).set(db.doc('accounts/c'), {});
        await read(transaction, db);
      };
      expect(await layer()(late)(message, context())).toEqual(nack('failed'));
      expect(warnings).toEqual([expect.stringContaining(reason)]);
      expect(await documents()).toEqual([]);
    },
  );

  type Read = (read: Promise<unknown>) => Promise<unknown>;
  test.each<[string, Read]>([
    ['rethrows the error', (read) => read],
    ['throws its own error', (read) => read.catch(() => Promise.reject(new Error('no balance')))],
    ['falls back to a default', (read) => read.catch(() => 0)],
    [
      'nacks',
      (read) =>
        read.then(
          () => 0,
          () => nack('early'),
        ),
    ],
  ])('an aborted read is retried at once, even if the handler %s', async (_, read) => {
    const { db, account, warnings, layer, documents } = setUp();
    let runs = 0;
    const handler: TransactionalHandler<Transaction> = async (_, { transaction }) => {
      runs += 1;
      const found = await read(transaction.get(account));
      transaction.set(account, { balance: runs });
      return found;
    };
    expect(await layer(losing(db, 2))(handler)(message, context())).toEqual(ack('processed'));
    expect([runs, await documents(), warnings]).toEqual([3, [['a', { balance: 3 }]], []]);
  });

  test.each([8, 13, 14])(
    'a read that is interrupted with status %i is retried at once, and uses no attempt',
    async (code) => {
      const { db, account, warnings, layer, documents } = setUp();
      const handler: TransactionalHandler<Transaction> = async (_, { transaction }) => {
        const before = await transaction.get(account);
        transaction.set(account, { balance: (before.get('balance') ?? 0) + 1 });
      };
      expect(
        await layer(losing(db, 2, code), { maxAttempts: 1 })(handler)(message, context()),
      ).toEqual(ack('processed'));
      expect([await documents(), warnings]).toEqual([[['a', { balance: 1 }]], []]);
    },
  );

  test('an error with a non-retryable code counts as a handler failure', async () => {
    const { db, layer, documents } = setUp();
    const failing: TransactionalHandler<Transaction> = async () =>
      Promise.reject(Object.assign(new Error('no'), { code: 9 }));
    expect(await layer(losing(db, 0))(failing)(message, context())).toEqual(nack('failed'));
    expect(await documents()).toEqual([]);
  });
});

test('a client with firestoreSettings does not itself retry a read aborted without headers', async () => {
  let calls = 0;
  const server = new grpc.Server();
  const raw = (bytes: Buffer) => bytes;
  const lost = (call: grpc.ServerWritableStream<Buffer, Buffer>) => {
    calls += 1;
    call.emit('error', { code: 10, details: 'too much contention' });
  };
  server.register(
    '/google.firestore.v1.Firestore/BatchGetDocuments',
    lost,
    raw,
    raw,
    'serverStream',
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  const db = firestoreClient(`127.0.0.1:${port}`, 'p', firestoreSettings());
  onTestFinished(async () => {
    await db.terminate();
    server.forceShutdown();
  });
  const { batchTransactions } = firestoreKeyStores(db, system.clock);
  expect(await batchTransactions.transact(['k'], async () => undefined, 60_000)).toBe('contended');
  // Without `firestoreSettings`, the client makes three calls, at least 2 s and 4 s apart.
  expect(calls).toBe(1);
});
