import grpc from '@grpc/grpc-js';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { integerOf } from '../../../src/emulator/firestore/values.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import {
  codeOf,
  firestoreDefinition,
  type RawFirestore,
  withFirestore,
  withRawFirestore,
} from '../../support/clients/firestore-targets.ts';
import { hangMs } from '../../support/time/until.ts';

const time = manualTime();
const emulator = await startEmulator({ production: true, time });
afterAll(() => emulator.close());
const { firestore } = emulator;
const target = { name: 'embedded', address: firestore.address } as const;

const lost = { code: 10, details: 'Aborted due to cross-transaction contention.' };
const timedOut = { code: 10, details: expect.stringContaining('Too much contention') };
const none: Buffer = Buffer.alloc(0);

const waiting = (count: number) =>
  expect.poll(() => firestore.waitingCommits(), { interval: 1, timeout: hangMs }).toBe(count);

function callsOf(raw: RawFirestore, database: string) {
  const parent = `${database}/documents`;
  const nameOf = (id: string) => `${parent}/c/${id}`;
  const setOf = (id: string, n: number) => ({
    update: { name: nameOf(id), fields: { n: integerOf(n) } },
  });
  const read = (transaction: Buffer, ...ids: string[]) =>
    raw('BatchGetDocuments', { database, transaction, documents: ids.map(nameOf) });
  return {
    raw,
    database,
    parent,
    nameOf,
    setOf,
    read,
    /** Begins a transaction that has read these documents. */
    async reading(ids: string[], retryTransaction = none): Promise<Buffer> {
      const options = { readWrite: { retryTransaction } };
      const [{ transaction = none } = {}] = await raw('BeginTransaction', { database, options });
      await read(transaction, ...ids);
      return transaction;
    },
    commit: (transaction: Buffer, values: Readonly<Record<string, number>>) =>
      raw('Commit', {
        database,
        transaction,
        writes: Object.entries(values).map(([id, n]) => setOf(id, n)),
      }),
    rollback: (transaction: Buffer) => raw('Rollback', { database, transaction }),
    stored: async (id: string) => (await raw('GetDocument', { name: nameOf(id) }))[0]?.fields?.n,
  };
}

type Calls = ReturnType<typeof callsOf>;
const withCalls = (run: (calls: Calls) => Promise<void>) =>
  withRawFirestore(target, async (raw, database) => {
    await emulator.reset();
    await run(callsOf(raw, database));
  });

describe('Firestore locks in production mode', () => {
  test(
    'a younger commit waits for an older reader, and applies once that has ended',
    withCalls(async ({ reading, commit, stored }) => {
      const older = await reading(['a']);
      const younger = commit(await reading(['a']), { a: 2 });
      await waiting(1);
      await commit(older, { b: 1 });
      await younger;
      expect(await stored('a')).toEqual(integerOf(2));
    }),
  );

  test(
    'an older commit aborts a younger reader without waiting',
    withCalls(async ({ reading, read, commit }) => {
      const [older, younger] = [await reading(['a']), await reading(['a'])];
      await commit(older, { a: 1 });
      await expect(read(younger, 'b')).rejects.toMatchObject(lost);
      await expect(commit(younger, { a: 2 })).rejects.toMatchObject(lost);
    }),
  );

  test(
    'the older transaction wins a deadlock, although the younger asked first',
    withCalls(async ({ reading, commit, stored }) => {
      const [older, younger] = [await reading(['a']), await reading(['b'])];
      const loser = commit(younger, { a: 2 }).catch((error: unknown) => error);
      await waiting(1);
      await commit(older, { a: 1, b: 1 });
      expect(await loser).toMatchObject(lost);
      expect(await stored('a')).toEqual(integerOf(1));
    }),
  );

  test(
    'a waiting commit fails as soon as it is aborted, and frees what waited behind it',
    withCalls(async ({ reading, commit }) => {
      await reading(['a']);
      const [older, younger] = [await reading(['b']), await reading(['b'])];
      const loser = codeOf(commit(younger, { a: 1, c: 1 }));
      await waiting(1);
      const behind = commit(none, { c: 2 });
      await waiting(2);
      await commit(older, { b: 1 });
      expect(await loser).toBe('ABORTED');
      await behind;
    }),
  );

  test(
    'a retry of a retry keeps the age of the first attempt',
    withCalls(async ({ reading, commit, rollback }) => {
      const first = await reading(['a']);
      const other = await reading(['a']);
      await rollback(first);
      const second = await reading(['a'], first);
      await rollback(second);
      const third = await reading(['a'], second);
      const loser = codeOf(commit(other, { a: 2 }));
      await waiting(1);
      await commit(third, { a: 1 });
      expect(await loser).toBe('ABORTED');
    }),
  );

  test(
    'a retry waits for its predecessor if that is still open, and an unknown one gives no age',
    withCalls(async ({ reading, commit, rollback }) => {
      const first = await reading(['a']);
      const retry = commit(await reading(['a'], first), { a: 1 });
      await waiting(1);
      await rollback(first);
      await retry;

      const older = await reading(['a']);
      const stranger = commit(await reading(['a'], Buffer.from('unknown-0')), { a: 2 });
      await waiting(1);
      await rollback(older);
      await stranger;
    }),
  );

  const structuredQuery = { from: [{ collectionId: 'c' }] };
  const reads: Readonly<Record<string, (calls: Calls) => object>> = {
    GetDocument: ({ nameOf }) => ({ name: nameOf('a') }),
    BatchGetDocuments: ({ database, nameOf }) => ({ database, documents: ['b', 'a'].map(nameOf) }),
    ListDocuments: ({ parent }) => ({ parent, collectionId: 'c' }),
    RunQuery: ({ parent }) => ({ parent, structuredQuery }),
    RunAggregationQuery: ({ parent }) => ({
      parent,
      structuredAggregationQuery: { structuredQuery, aggregations: [{ alias: 'n', count: {} }] },
    }),
  };
  for (const [method, requestOf] of Object.entries(reads))
    test(
      `${method} in a younger transaction waits behind a write, sees it, and is billed once`,
      withCalls(async (calls) => {
        const { raw, reading, commit, rollback } = calls;
        const older = await reading(['a']);
        const write = commit(none, { a: 1 });
        await waiting(1);
        const transaction = await reading(['other']);
        const before = firestore.documentReads();
        const read = raw(method, { ...requestOf(calls), transaction });
        await waiting(2);
        await rollback(older);
        await write;
        expect(JSON.stringify(await read)).toContain('"integerValue":"1"');
        expect(firestore.documentReads() - before).toBe(method === 'BatchGetDocuments' ? 2 : 1);
      }),
    );

  test(
    'a waiting commit blocks neither older transactions nor reads without locks',
    withCalls(async ({ raw, database, reading, read, commit, rollback, stored }) => {
      await commit(none, { a: 1 });
      const [oldest, older] = [await reading(['b']), await reading(['a'])];
      const write = commit(await reading(['a']), { a: 2 });
      await waiting(1);
      expect(await stored('a')).toEqual(integerOf(1));
      const options = { readOnly: {} };
      const [{ transaction = none } = {}] = await raw('BeginTransaction', { database, options });
      await read(transaction, 'a');
      await read(oldest, 'a');
      await rollback(older);
      expect(firestore.waitingCommits()).toBe(1);
      await rollback(oldest);
      await write;
    }),
  );

  test(
    'a commit into the range of an older query waits',
    withCalls(async ({ raw, parent, reading, commit, rollback }) => {
      const transaction = await reading([]);
      await raw('RunQuery', { parent, structuredQuery, transaction });
      const insert = commit(await reading([]), { new: 1 });
      await waiting(1);
      await rollback(transaction);
      await insert;
    }),
  );

  test(
    'a precondition is checked after the wait, and an invalid commit does not wait',
    withCalls(async ({ raw, database, nameOf, setOf, reading, commit }) => {
      await commit(none, { a: 1 });
      const transaction = await reading(['a']);
      const invalid = [setOf('a', 2), setOf('a/odd', 2)];
      expect(await codeOf(raw('Commit', { database, writes: invalid }))).toBe('INVALID_ARGUMENT');
      const writes = [{ ...setOf('a', 2), currentDocument: { exists: false } }];
      const create = codeOf(raw('Commit', { database, writes }));
      await waiting(1);
      await raw('Commit', { database, transaction, writes: [{ delete: nameOf('a') }] });
      expect(await create).toBe('OK');
    }),
  );

  test(
    'a wait ends after 20 s with ABORTED, which releases the locks of the waiter alone',
    withCalls(async ({ reading, commit }) => {
      const [older, younger] = [await reading(['a']), await reading(['b'])];
      const waiter = commit(younger, { a: 2 }).catch((error: unknown) => error);
      await waiting(1);
      await time.advance(19_999);
      expect(firestore.waitingCommits()).toBe(1);
      await time.advance(1);
      expect(await waiter).toMatchObject(timedOut);
      await commit(none, { b: 1 });
      await commit(older, { a: 1 });
    }),
  );

  test(
    'a commit gets its lock when the holder has been idle for 60 s',
    withCalls(async ({ reading, commit }) => {
      await reading(['a']);
      await time.advance(50_000);
      const waiter = commit(await reading(['a']), { a: 1 });
      await waiting(1);
      await time.advance(10_000);
      await waiter;
    }),
  );

  test(
    'a commit that is sent again while it waits is applied once',
    withCalls(async ({ reading, commit, rollback }) => {
      const [older, younger] = [await reading(['a']), await reading(['a'])];
      const both = Promise.all([commit(younger, { a: 1 }), commit(younger, { a: 1 })]);
      await waiting(2);
      await rollback(older);
      const [first, second] = await both;
      expect(second).toEqual(first);
    }),
  );

  test(
    'a first read whose caller hangs up while it waits leaves no transaction behind',
    withCalls(async ({ database, nameOf, reading, commit, rollback }) => {
      const older = await reading(['a']);
      const write = commit(none, { a: 1 });
      await waiting(1);
      const Client = grpc.makeGenericClientConstructor(firestoreDefinition, 'Firestore');
      const client = new Client(target.address, grpc.credentials.createInsecure());
      onTestFinished(() => client.close());
      const request = { database, documents: [nameOf('a')], newTransaction: { readWrite: {} } };
      const read = client.BatchGetDocuments?.(request).on('error', () => {});
      await waiting(2);
      read.cancel();
      // A later call on the same connection arrives after the cancellation.
      await new Promise((resolve) => client.GetDocument?.({ name: nameOf('a') }, resolve));
      await rollback(older);
      await write;
      await expect.poll(() => firestore.liveTransactions()).toBe(0);
    }),
  );

  test(
    'a reset ends the waits',
    withCalls(async ({ reading, commit }) => {
      await reading(['a']);
      const waiter = codeOf(commit(await reading(['a']), { a: 1 }));
      await waiting(1);
      await emulator.reset();
      expect(await waiter).toBe('UNAVAILABLE');
    }),
  );

  test(
    "of two of the client's transactions on one document, the older runs once and the younger twice",
    withFirestore(target, async (db) => {
      const runs: string[] = [];
      const increment = (name: string, afterRead: () => Promise<void>) =>
        db.runTransaction(async (transaction) => {
          runs.push(name);
          const n = (await transaction.get(db.doc('c/a'))).get('n') ?? 0;
          await afterRead();
          transaction.set(db.doc('c/a'), { n: n + 1 });
        });
      let younger: Promise<void> | undefined;
      await increment('older', () => {
        younger ??= increment('younger', async () => {});
        return waiting(1);
      });
      await younger;
      expect(runs).toEqual(['older', 'younger', 'younger']);
      expect((await db.doc('c/a').get()).get('n')).toBe(2);
    }),
  );
});
