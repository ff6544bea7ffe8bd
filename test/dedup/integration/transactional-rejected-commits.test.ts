import type { Firestore, Transaction } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ack } from '../../../src/shared/core/delivery.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import {
  firestoreKeyStores,
  transactionalDedup,
} from '../../support/setups/transactional-dedup.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);

const layerOf = (db: Firestore, handle: (transaction: Transaction) => unknown) => {
  const stores = firestoreKeyStores(db, system.clock);
  const deliver = transactionalDedup<Transaction>({
    consumer: 'c',
    ...stores,
    system,
    log: silentLog,
  })(async (_, { transaction }) => {
    await handle(transaction);
  });
  return () =>
    deliver(testMessage({ attributes: { 'ptk-key': 'k' } }), {
      signal: new AbortController().signal,
    });
};

describe('a transactional handler that writes what Firestore can never hold', () => {
  test.each<[string, (db: Firestore, transaction: Transaction) => unknown]>([
    [
      'a document over 1 MiB',
      (db, transaction) => transaction.set(db.doc('orders/17'), { picture: 'x'.repeat(1_048_577) }),
    ],
    ['a reserved id', (db, transaction) => transaction.set(db.doc('orders/__17__'), { total: 1 })],
  ])(
    '%s: the message is a dead letter at once, and nothing of the handler is stored',
    async (_, write) => {
      const db = databases.open().client();
      const deliver = layerOf(db, (transaction) => {
        transaction.set(db.doc('accounts/a'), { balance: 1 });
        write(db, transaction);
      });
      expect(await deliver()).toMatchObject({ kind: 'deadLetter', reason: 'refused' });
      expect((await db.listCollections()).map(({ id }) => id)).toEqual(['ptk-dedup']);
    },
  );
});

test('a handler that outlasts its transaction is nacked, and succeeds on redelivery', async () => {
  const db = timed.open().client();
  let tookMs = 60_000;
  const deliver = layerOf(db, async (transaction) => {
    transaction.set(db.doc('accounts/a'), { balance: 1 });
    await manual.time.advance(tookMs);
  });
  expect(await deliver()).toMatchObject({ kind: 'nack', reason: 'failed' });
  tookMs = 0;
  expect(await deliver()).toEqual(ack('processed'));
  expect((await db.doc('accounts/a').get()).data()).toEqual({ balance: 1 });
});
