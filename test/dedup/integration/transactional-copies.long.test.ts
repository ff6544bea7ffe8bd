import type { Firestore, Transaction } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ack, type Verdict, type VerdictHandler } from '../../../src/shared/core/delivery.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../support/databases/second-firestore.ts';
import { isOfficial, notRun } from '../../support/runner/official.ts';
import {
  firestoreKeyStores,
  type TransactionalHandler,
  type TransactionalParts,
  transactionalDedup,
} from '../../support/setups/transactional-dedup.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);
const second = secondFirestore(databases, databases.open().projectId);

const context = () => ({ signal: new AbortController().signal });
const message = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'payment' });
/** Delivers a copy to each process at once, and then again to those that found the key claimed. */
async function deliverCopies(processes: readonly VerdictHandler[]): Promise<Verdict[]> {
  const first = await Promise.all(processes.map((deliver) => deliver(message, context())));
  return Promise.all(
    processes.map((deliver, index) => {
      const verdict = first[index] as Verdict;
      return verdict.reason === 'inProgress' ? deliver(message, context()) : verdict;
    }),
  );
}
const counts = (verdicts: readonly Verdict[]) => {
  const count = (reason: string) => verdicts.filter((verdict) => verdict.reason === reason).length;
  return { processed: count('processed'), duplicate: count('duplicate'), all: verdicts.length };
};

function layerOn(db: Firestore, parts: Partial<TransactionalParts<Transaction>> = {}) {
  return transactionalDedup<Transaction>({
    consumer: 'c',
    ...firestoreKeyStores(db, system.clock),
    system,
    log: silentLog,
    ...parts,
  });
}

/** A handler that reads a balance and adds 10 to it, both inside the transaction. */
const paying =
  (db: Firestore): TransactionalHandler<Transaction> =>
  async (_, { transaction }) => {
    const account = db.doc('accounts/a');
    const balance = (await transaction.get(account)).get('balance');
    transaction.update(account, { balance: balance + 10 });
    return { balance: balance + 10 };
  };

/** A client wrapper that only delegates, and reports the number of attempts of each transaction. */
const delegating = (db: Firestore, attempted: (times: number) => void = () => {}): Firestore =>
  ({
    collection: (path: string) => db.collection(path),
    batch: () => db.batch(),
    getAll: (...refs: Parameters<Firestore['getAll']>) => db.getAll(...refs),
    async runTransaction(work: (transaction: Transaction) => Promise<unknown>, options: object) {
      let attempts = 0;
      const counted = (transaction: Transaction) => {
        attempts += 1;
        return work(transaction);
      };
      return db.runTransaction(counted, options).finally(() => attempted(attempts));
    },
  }) as unknown as Firestore;

async function withAccount(
  client: () => Firestore,
): Promise<{ readonly db: Firestore; balance(): Promise<unknown> }> {
  const db = client();
  await db.doc('accounts/a').set({ balance: 5 });
  return { db, balance: async () => (await db.doc('accounts/a').get()).get('balance') };
}

describe('copies of one message at a transactional handler', () => {
  test('50 concurrent copies on separate clients have one effect, in one transaction', async () => {
    if (isOfficial) notRun('faults');
    const { client } = databases.open();
    const { balance } = await withAccount(client);
    const processes = Array.from({ length: 50 }, client);
    await Promise.all(processes.map((db) => db.doc('accounts/a').get()));
    const attempts: number[] = [];
    const layers = processes.map((db) =>
      layerOn(delegating(db, (times) => attempts.push(times)))(paying(db)),
    );
    const verdicts = await deliverCopies(layers);
    expect(counts(verdicts)).toEqual({ processed: 1, duplicate: 49, all: 50 });
    expect(await balance()).toBe(15);
    // The Firestore client must make only one attempt at each transaction, because its own retries
    // back off for a second or more.
    expect(attempts).toEqual([1]);
  });

  test('of 20 concurrent copies with an expired dedup record, exactly one runs', async () => {
    const { client } = timed.open();
    const { db, balance } = await withAccount(client);
    const parts = (own: Firestore) => ({
      ...firestoreKeyStores(own, manual.clock),
      options: { ttlSeconds: 60 },
    });
    expect(await layerOn(db, parts(db))(paying(db))(message, context())).toEqual(ack('processed'));
    await manual.time.advance(60_000);
    const verdicts = await deliverCopies(
      Array.from({ length: 20 }, client).map((own) => layerOn(own, parts(own))(paying(own))),
    );
    expect(counts(verdicts)).toEqual({ processed: 1, duplicate: 19, all: 20 });
    expect(await balance()).toBe(25);
    expect((await db.doc(`ptk-dedup/c~${hash('k')}`).get()).data()).toMatchObject({
      rev: expect.any(Number),
      state: 'done',
    });
  });

  test('concurrent and later duplicates get the result of the first run', async () => {
    const { client } = databases.open();
    const { db, balance } = await withAccount(client);
    const replayed: unknown[] = [];
    const layer = layerOn(db, {
      replay: async (_, { isKept, value }) => void replayed.push([isKept, value]),
    })(paying(db));
    const verdicts = await Promise.all([layer(message, context()), layer(message, context())]);
    expect(verdicts).toEqual([ack('processed'), ack('duplicate')]);
    expect(await layer(message, context())).toEqual(ack('duplicate'));
    expect(replayed).toEqual(Array(2).fill([true, { balance: 15 }]));
    expect(await balance()).toBe(15);
  });

  test('a result that is not JSON is not stored, and duplicates are still acked', async () => {
    const db = databases.open().client();
    const replayed: unknown[] = [];
    const layer = layerOn(db, {
      replay: async (_, first) => void replayed.push([first.isKept, first.value]),
    })(async () => new Map());
    expect([await layer(message, context()), await layer(message, context())]).toEqual([
      ack('processed'),
      ack('duplicate'),
    ]);
    expect(replayed).toEqual([[false, undefined]]);
  });
});

describe('a transactional handler with other clients', () => {
  test('works with a client from a second copy of the package', async () => {
    const { db, balance } = await withAccount(() => second.db);
    const layer = layerOn(db)(paying(db));
    expect([await layer(message, context()), await layer(message, context())]).toEqual([
      ack('processed'),
      ack('duplicate'),
    ]);
    expect(await balance()).toBe(15);
    const marker = await db.doc(`ptk-dedup/c~${hash('k')}`).get();
    expect(marker.get('expireAt')).toBeInstanceOf(second.copy.Timestamp);
    expect(marker.get('firstSeenAt')).toBeInstanceOf(second.copy.Timestamp);
  });

  test('works with a wrapper that delegates to a client', async () => {
    const { db, balance } = await withAccount(databases.open().client);
    const layer = layerOn(delegating(db))(paying(db));
    expect([await layer(message, context()), await layer(message, context())]).toEqual([
      ack('processed'),
      ack('duplicate'),
    ]);
    expect(await balance()).toBe(15);
  });
});
