/**
 * Publishing in a Firestore transaction uses private members of the Firestore client, so these
 * tests run on both the oldest and the newest supported client.
 */

import { createRequire } from 'node:module';
import type * as firestore from '@google-cloud/firestore';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createOutbox } from '../../../../src/low-level/outbox.ts';
import { firestoreStreamStore } from '../../../../src/shared/backends/firestore/streams.ts';
import { firestoreBatchTransactions } from '../../../../src/shared/backends/firestore/transactions.ts';
import { RolledBackError } from '../../../../src/shared/core/rolled-back.ts';
import { planNumbers } from '../../../../src/shared/outbox/decide.ts';
import { callsIn } from '../../../../src/shared/outbox/transaction-calls.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const require = createRequire(import.meta.url);
const aborted = Object.assign(new Error('another transaction won'), { code: 10 });

describe.each(['@google-cloud/firestore', 'firestore-oldest'])('%s', (name) => {
  const { Firestore }: typeof firestore = require(name);

  function setUp() {
    const db = new Firestore({
      projectId: newProjectId(),
      host: databases.emulator.firestore.address,
      ssl: false,
    });
    onTestFinished(() => db.terminate());
    const streams = firestoreStreamStore(db, system.clock, '');
    const outbox = createOutbox({ streams, system });
    return {
      db,
      streams,
      order: db.doc('orders/17'),
      add: (transaction: firestore.Transaction, key: string) =>
        outbox.add(transaction, { topic: 't', stream: 's', key, data: key }),
      stored: async () =>
        (await streams.pending('s', 10)).map(({ entry }) => `${entry.key}:${entry.seq}`),
    };
  }

  test('calls may come before and after the reads and writes of the user', async () => {
    const { db, order, add, stored } = setUp();
    await db.runTransaction(async (transaction) => {
      await add(transaction, 'a');
      await transaction.get(order);
      transaction.set(order, { state: 'paid' });
      await Promise.all(['b', 'a', 'c'].map((key) => add(transaction, key)));
      expect(() => transaction.get(order)).toThrow('all reads to be executed before all writes');
    });
    expect([await stored(), (await order.get()).data()]).toEqual([
      ['a:1', 'b:2', 'c:3'],
      { state: 'paid' },
    ]);
  });

  test('a retried transaction starts clean, also of calls that were pending when it failed', async () => {
    const { db, add, stored } = setUp();
    let attempts = 0;
    await db.runTransaction(async (transaction) => {
      await add(transaction, `awaited-${++attempts}`);
      void add(transaction, `pending-${attempts}`);
      if (attempts === 1) throw aborted;
    });
    expect(await stored()).toEqual(['awaited-2:1', 'pending-2:2']);
  });

  test('the commit fails if a call fails that was not awaited', async () => {
    const { db, order, streams } = setUp();
    const committing = db.runTransaction(async (transaction) => {
      transaction.set(order, {});
      void callsIn(streams, transaction).run(async () => {
        await streams.lookWithin(transaction, 's', []);
        throw new Error('refused');
      });
    });
    await expect(committing).rejects.toThrow('refused');
    expect((await order.get()).exists).toBe(false);
  });

  test('a call that fails leaves no write', async () => {
    const { db, streams, add, stored } = setUp();
    await db.runTransaction(async (transaction) => {
      await add(transaction, 'a');
      const failing = callsIn(streams, transaction).run(async () => {
        const { state } = await streams.lookWithin(transaction, 's', []);
        const message = {
          stream: 's',
          key: 'b',
          topic: 't',
          plain: true,
          message: { data: Buffer.of(1), attributes: {} },
        };
        await streams.appendWithin(
          transaction,
          's',
          planNumbers(state, [message], { nowMs: 0, handoffMs: 0 }),
        );
        throw new Error('refused');
      });
      await expect(failing).rejects.toThrow('refused');
      await add(transaction, 'c');
    });
    expect(await stored()).toEqual(['a:1', 'c:2']);
  });

  test('a call after the end of its transaction is refused', async () => {
    const { db, order, add, stored } = setUp();
    const works = [
      () => {},
      (transaction: firestore.Transaction) => transaction.set(order, {}),
      (transaction: firestore.Transaction) => add(transaction, 'a'),
    ];
    for (const work of works) {
      const ended = await db.runTransaction(async (transaction) => {
        await work(transaction);
        return transaction;
      });
      await expect(add(ended, 'late')).rejects.toThrow('the transaction has ended');
    }
    expect(await stored()).toEqual(['a:1']);
  });

  test('a read-only transaction is refused', async () => {
    const { db, add } = setUp();
    await expect(
      db.runTransaction((transaction) => add(transaction, 'a'), { readOnly: true }),
    ).rejects.toThrow('read-only');
  });
});

test("a handler's failed attempt is rolled back although a call in it hangs", async () => {
  const db = databases.open().client();
  const hanging = Promise.withResolvers<never>();
  let call: Promise<unknown> | undefined;
  const outcome = await firestoreBatchTransactions(db, system.clock).transact(
    [],
    async (_, transaction) => {
      const streams = firestoreStreamStore(db, system.clock, '');
      call = callsIn(streams, transaction).run(() => hanging.promise);
      return undefined;
    },
  );
  hanging.reject(new Error('the transaction is closed'));
  expect(outcome).toBe('nothing');
  await expect(call).rejects.toBeInstanceOf(RolledBackError);
});
