import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { AggregateField, type Firestore, type Transaction } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import { system } from '../../src/shared/core/time.ts';
import { createInbox } from '../../src/shared/dedup/inbox.ts';
import { firestoreSettings } from '../../src/shared/firestore/client.ts';
import { firestoreInbox } from '../../src/shared/firestore/transactions.ts';
import { connectFirestore } from '../../src/shell/clients.ts';
import { readSettings } from '../../src/shell/settings.ts';
import { silentLog, testMessage } from '../../src/testing/doubles.ts';
import { firestoreDatabases } from '../support/databases.ts';
import { inForm } from '../support/long-form.ts';
import { secondFirestore } from '../support/second-firestore.ts';
import { firestoreClient } from '../support/targets.ts';

const databases = await firestoreDatabases();
const another = secondFirestore(databases, databases.open().projectId);
const lines = Array.from({ length: 20 }, (_, line) => `orders/o/lines/l${line + 10}`);
const transactions = inForm({ short: 60, long: 200 });
/** Outside of a transaction, and as often inside. */
const readings = inForm({ short: 6, long: 20 });
const right = { count: 20, total: 2_000 };

/** An order of 20 lines of 100 cents each, and a client of the kind that is tried. */
async function order(connect: (projectId: string) => Firestore | Promise<Firestore>) {
  const { projectId, client } = databases.open();
  const batch = client().batch();
  for (const line of lines) batch.set(client().doc(line), { cents: 100 });
  await batch.commit();
  const db = await connect(projectId);
  afterAll(() => db.terminate());
  const breakStreams = (probability: number, rpc?: string) =>
    databases.emulator.faults.add({ kind: 'close-stream', resource: projectId, probability, ...(rpc && { rpc }) });
  return { db, breakStreams };
}

const withSettings = (projectId: string) => firestoreClient(databases.emulator.firestore.address, projectId, firestoreSettings());

/** As the manual of 0.1.0 had users make it. */
const withFlagAlone = (projectId: string) =>
  firestoreClient(databases.emulator.firestore.address, projectId, { gaxServerStreamingRetries: true });

async function usedBefore(projectId: string): Promise<Firestore> {
  const db = withFlagAlone(projectId);
  await db.collection('orders').get();
  return db;
}

async function ofDeployables(projectId: string): Promise<Firestore> {
  const before = process.env.FIRESTORE_EMULATOR_HOST;
  process.env.FIRESTORE_EMULATOR_HOST = databases.emulator.firestore.address;
  try {
    return await connectFirestore(readSettings('redrive', { GOOGLE_CLOUD_PROJECT: projectId }));
  } finally {
    if (before === undefined) delete process.env.FIRESTORE_EMULATOR_HOST;
    else process.env.FIRESTORE_EMULATOR_HOST = before;
  }
}

/** As `firebase-admin` has one, made by itself. */
function ofAnotherCopy(projectId: string): Firestore {
  const db = new another.copy.Firestore({ projectId, host: databases.emulator.firestore.address, ssl: false });
  db.settings(firestoreSettings());
  return db;
}

type Reader = Pick<Transaction, 'get' | 'getAll'>;
const totalOf = (cents: readonly unknown[]) => ({ count: cents.length, total: cents.reduce<number>((sum, one) => sum + Number(one), 0) });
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
    const query = db.collection('orders/o/lines').aggregate({ count: AggregateField.count(), total: AggregateField.sum('cents') });
    return (await (reader ? reader.get(query) : query.get())).data();
  },
};

test.each([
  ['made with firestoreSettings', withSettings],
  ['that has the flag alone', withFlagAlone],
  ['that has the flag alone and was used before it was given to a store', usedBefore],
])(
  `while queries break half way, each of ${transactions} transactions of a client %s commits the right total, or gives its message back`,
  {
    timeout: 90_000,
  },
  async (_, connect) => {
    const { db, breakStreams } = await order(connect);
    const store = firestoreInbox(db, system.clock, 'ptk-dedup');
    const handle = createInbox<Transaction>({ consumer: 'c', store, system, log: silentLog })(async ({ messageId }, { transaction }) => {
      const { docs } = await transaction.get(db.collection('orders/o/lines'));
      transaction.set(db.doc(`invoices/${messageId}`), totalOf(docs.map((line) => line.get('cents'))));
    });
    const ids = Array.from({ length: transactions }, (_, index) => `m${index}`);
    const deliver = (messageId: string) =>
      handle(testMessage({ messageId, attributes: { 'ptk-key': messageId } }), { signal: new AbortController().signal });
    const invoices = async () => (await db.collection('invoices').get()).docs.map((invoice) => invoice.data());

    const broken = () => databases.emulator.faults.counts()['close-stream'];
    const before = broken();
    const mend = breakStreams(0.03, 'Firestore.RunQuery');
    const verdicts = await Promise.all(ids.map(deliver));
    mend();
    const acked = verdicts.filter(({ kind }) => kind === 'ack').length;
    expect([acked > 0, broken() > before]).toEqual([true, true]);
    expect(await invoices()).toEqual(Array(acked).fill(right));

    const again = ids.filter((_, index) => verdicts[index]?.kind !== 'ack');
    expect(await Promise.all(again.map(deliver))).toEqual(Array(again.length).fill(expect.objectContaining({ kind: 'ack' })));
    expect(await invoices()).toEqual(Array(ids.length).fill(right));
  },
);

describe.each([
  ['made with firestoreSettings', withSettings],
  ['that deployables make', ofDeployables],
  ['of another copy of the package that was given firestoreSettings later', ofAnotherCopy],
])('while streams break half way, a client %s', (_, connect) => {
  test.each(Object.entries(reads))('reads %s as it is, outside of a transaction and inside', async (_, read) => {
    const { db, breakStreams } = await order(connect);
    const mend = breakStreams(0.05);
    const outside = await Promise.allSettled(Array.from({ length: readings }, () => read(db)));
    const inside = await Promise.allSettled(
      Array.from({ length: readings }, () => db.runTransaction((transaction) => read(db, transaction), { maxAttempts: 1 })),
    );
    mend();
    const answers = [...outside, ...inside].flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    expect(answers.length).toBeGreaterThan(0);
    expect(answers).toEqual(Array(answers.length).fill(right));
  });
});

test.each([
  ['its client', 'firestoreClient'],
  ['a client of its own making that it gave to a store', 'own'],
])('a process that closes %s in an outage ends by itself, and not by an error', async (_, made) => {
  const outage = databases.emulator.faults.add({ kind: 'fail-before', resource: 'ptk-closing' });
  const script = fileURLToPath(new URL('../support/closing-process.ts', import.meta.url));
  const env = { ...process.env, FIRESTORE_EMULATOR_HOST: databases.emulator.firestore.address };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['--no-warnings', '--conditions=source', script, made], { env });
  outage();
  expect([stdout, stderr]).toEqual(['closed\n', '']);
});
