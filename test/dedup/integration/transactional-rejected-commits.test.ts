import type { Firestore, Transaction } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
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

const layerOf = (
  db: Firestore,
  handle: (transaction: Transaction) => unknown,
  clock = system.clock,
) => {
  const stores = firestoreKeyStores(db, clock);
  const deliver = transactionalDedup<Transaction>({
    consumer: 'c',
    ...stores,
    system,
    log: silentLog,
    options: { maxAttempts: 2 },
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
  ])('%s: each run is a failed attempt, and nothing of the handler is stored', async (_, write) => {
    const db = databases.open().client();
    const deliver = layerOf(db, (transaction) => {
      transaction.set(db.doc('accounts/a'), { balance: 1 });
      write(db, transaction);
    });
    expect(await deliver()).toEqual(nack('failed'));
    expect(await deliver()).toMatchObject({ kind: 'deadLetter', reason: 'attempts' });
    expect((await db.listCollections()).map(({ id }) => id)).toEqual(['ptk-dedup']);
  });
});

test.each([
  ['has read nothing', false],
  ['has read a document', true],
])(
  'a handler that %s and outlasts its transaction is nacked, and succeeds on redelivery',
  async (_, reads) => {
    const db = timed.open().client();
    let tookMs = 60_001;
    const handle = async (transaction: Transaction) => {
      if (reads) await transaction.get(db.doc('accounts/a'));
      transaction.set(db.doc('accounts/a'), { balance: 1 });
      await manual.time.advance(tookMs);
    };
    const deliver = layerOf(db, handle, manual.clock);
    expect(await deliver()).toMatchObject({ kind: 'nack', reason: 'failed' });
    expect((await db.doc('accounts/a').get()).exists).toBe(false);
    tookMs = 0;
    expect(await deliver()).toEqual(ack('processed'));
    expect((await db.doc('accounts/a').get()).data()).toEqual({ balance: 1 });
  },
);
