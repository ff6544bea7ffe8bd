import { AggregateField, type Firestore, type Transaction } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../src/emulator/core/faults.ts';
import { loadFirestore } from '../../../../src/shared/backends/firestore/open.ts';
import { firestoreSettings } from '../../../../src/shared/backends/firestore/settings.ts';
import { silentLog, testMessage } from '../../../../src/testing/doubles.ts';
import { firestoreClient } from '../../../support/clients/targets.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../../support/databases/second-firestore.ts';
import { isOfficial } from '../../../support/runner/official.ts';
import { searchSize, seed } from '../../../support/runner/seed.ts';
import {
  firestoreKeyStores,
  transactionalDedup,
} from '../../../support/setups/transactional-dedup.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';
import { breakStreams } from '../support/broken-streams.ts';

const databases = await firestoreDatabases();
const another = secondFirestore(databases, databases.open().projectId);
const lines = Array.from({ length: 20 }, (_, line) => `orders/o/lines/l${line + 10}`);
const transactions = searchSize({ usual: 12, search: 200 });
/** The number of concurrent reads outside a transaction, and again inside transactions. */
const readCount = searchSize({ usual: 4, search: 20 });
const expectedTotals = { count: 20, total: 2_000 };
/**
 * These tests run concurrently, because Google's client waits about 1 s before it retries. On
 * Google's emulator they run serially: a concurrent test that ends as "not run" would mark the
 * wrong test.
 */
const concurrentIfEmbedded = { concurrent: !isOfficial };
const clients: Firestore[] = [];
afterAll(() => Promise.all(clients.map((client) => client.terminate())));

/**
 * For each response stream, the number of order lines (of 20) that it sends before it breaks. The
 * first stream breaks before it sends any.
 */
function breakPoints(streams: number): number[] {
  const random = seededRandom(seed);
  return Array.from({ length: streams }, (_, stream) =>
    stream === 0 ? 0 : 1 + Math.floor(random() * (lines.length - 1)),
  );
}

/** Stores an order of 20 lines of 100 cents each, and connects the client under test. */
async function order(connect: (projectId: string) => Firestore | Promise<Firestore>) {
  const { projectId, client } = databases.open();
  const writer = client();
  const batch = writer.batch();
  for (const line of lines) batch.set(writer.doc(line), { cents: 100 });
  await batch.commit();
  const db = await connect(projectId);
  clients.push(db);
  return { db, projectId };
}

const withSettings = (projectId: string) =>
  firestoreClient(databases.emulator.firestore.address, projectId, firestoreSettings());

/** A client configured as the 0.1.0 manual advised, with only `gaxServerStreamingRetries`. */
const clientWithRetryFlagOnly = (projectId: string) =>
  firestoreClient(databases.emulator.firestore.address, projectId, {
    gaxServerStreamingRetries: true,
  });

async function usedBefore(projectId: string): Promise<Firestore> {
  const db = clientWithRetryFlagOnly(projectId);
  await db.collection('orders').get();
  return db;
}

async function ofDeployables(projectId: string): Promise<Firestore> {
  return (await loadFirestore(false))({
    projectId,
    databaseId: '(default)',
    emulatorHost: databases.emulator.firestore.address,
  });
}

/** A client from a second copy of the Firestore package, like the client of `firebase-admin`. */
function clientFromSecondCopy(projectId: string): Firestore {
  const db = new another.copy.Firestore({
    projectId,
    host: databases.emulator.firestore.address,
    ssl: false,
  });
  db.settings(firestoreSettings());
  return db;
}

type Reader = Pick<Transaction, 'get' | 'getAll'>;
const totalOf = (cents: readonly unknown[]) => ({
  count: cents.length,
  total: cents.reduce<number>((sum, one) => sum + Number(one), 0),
});
const reads: Record<string, (db: Firestore, reader?: Reader) => Promise<unknown>> = {
  async 'a query'(db, reader) {
    const query = db.collection('orders/o/lines');
    const { docs } = await (reader ? reader.get(query) : query.get());
    return totalOf(docs.map((line) => line.get('cents')));
  },
  async 'a query with a limit'(db, reader) {
    const query = db.collection('orders/o/lines').orderBy('cents').limit(20);
    const { docs } = await (reader ? reader.get(query) : query.get());
    return totalOf(docs.map((line) => line.get('cents')));
  },
  async 'several documents'(db, reader) {
    const found = await (reader ?? db).getAll(...lines.map((line) => db.doc(line)));
    return totalOf(found.map((line) => line.get('cents')));
  },
  async 'an aggregation'(db, reader) {
    const query = db
      .collection('orders/o/lines')
      .aggregate({ count: AggregateField.count(), total: AggregateField.sum('cents') });
    return (await (reader ? reader.get(query) : query.get())).data();
  },
};

test.each([
  ['made with firestoreSettings', withSettings],
  ['that has the flag alone', clientWithRetryFlagOnly],
  ['that has the flag alone and was used before it was given to a store', usedBefore],
])(
  `with broken queries, ${transactions} transactions of a client %s commit the right total or nack`,
  concurrentIfEmbedded,
  async (_, connect) => {
    const { db, projectId } = await order(connect);
    const stores = firestoreKeyStores(db, system.clock);
    const handle = transactionalDedup<Transaction>({
      consumer: 'c',
      ...stores,
      system,
      log: silentLog,
    })(async ({ messageId }, { transaction }) => {
      const { docs } = await transaction.get(db.collection('orders/o/lines'));
      transaction.set(
        db.doc(`invoices/${messageId}`),
        totalOf(docs.map((line) => line.get('cents'))),
      );
    });
    const ids = Array.from({ length: transactions }, (_, index) => `m${index}`);
    const deliver = (messageId: string) =>
      handle(testMessage({ messageId, attributes: { 'ptk-key': messageId } }), {
        signal: new AbortController().signal,
      });
    const invoices = async () =>
      (await db.collection('invoices').get()).docs.map((invoice) => invoice.data());

    const points = breakPoints(transactions / 2);
    const queries = { projectId, rpc: 'Firestore.RunQuery' };
    const stop = breakStreams(
      databases.emulator.faults,
      queries,
      ({ call, sent }) => sent === points[call],
    );
    const verdicts = await Promise.all(ids.map(deliver));
    expect(stop()).toBe(points.length);
    const acked = verdicts.filter(({ kind }) => kind === 'ack').length;
    expect(acked).toBeGreaterThanOrEqual(transactions / 2);
    expect(await invoices()).toEqual(Array(acked).fill(expectedTotals));

    const again = ids.filter((_, index) => verdicts[index]?.kind !== 'ack');
    expect(await Promise.all(again.map(deliver))).toEqual(
      Array(again.length).fill(expect.objectContaining({ kind: 'ack' })),
    );
    expect(await invoices()).toEqual(Array(ids.length).fill(expectedTotals));
  },
);

describe.each([
  ['made with firestoreSettings', withSettings],
  ['that deployables make', ofDeployables],
  ['of another copy of the package that was given firestoreSettings later', clientFromSecondCopy],
])('while streams break half way, a client %s', concurrentIfEmbedded, (_, connect) => {
  test.each(Object.entries(reads))(
    'reads %s correctly, inside and outside a transaction',
    async (_, read) => {
      const { db, projectId } = await order(connect);
      const points = breakPoints(readCount - 1);
      /**
       * Runs concurrent reads, breaks the streams of all but one, and returns the successful
       * results. An aggregation has a single response, so only the first aggregation stream breaks.
       */
      const broken = async (reading: () => Promise<unknown>) => {
        const stop = breakStreams(
          databases.emulator.faults,
          { projectId },
          ({ call, sent }) => sent === points[call],
        );
        const results = await Promise.allSettled(Array.from({ length: readCount }, reading));
        expect(stop()).toBeGreaterThan(0);
        return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
      };
      const outside = await broken(() => read(db));
      const inside = await broken(() =>
        db.runTransaction((transaction) => read(db, transaction), { maxAttempts: 1 }),
      );
      for (const answers of [outside, inside]) {
        expect(answers.length).toBeGreaterThan(0);
        expect(answers).toEqual(Array(answers.length).fill(expectedTotals));
      }
    },
  );
});
