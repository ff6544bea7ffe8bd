import { expect, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import type { Entry } from '../../../src/shared/outbox/decide.ts';
import {
  type SqlTransaction,
  sqlDatabase,
  sqlStreams,
} from '../../support/fakes/sql-like-stores.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const draft = (key: string, stream?: string) => ({
  topic: 't',
  key,
  data: 'x',
  ...(stream && { stream }),
});

function setUp(streams = sqlStreams) {
  const db = sqlDatabase();
  const entries = () => db.rows<Entry>('entry/').map(({ key, seq }) => `${key}:${seq}`);
  return { db, entries, outbox: createOutbox<SqlTransaction>({ streams, system: manualSystem() }) };
}

test('add resolves once its asynchronous writes are in the transaction', async () => {
  const { db, outbox, entries } = setUp();
  await db.transaction((transaction) =>
    outbox.add(transaction, [draft('a', 's'), draft('b', 's'), draft('c')]),
  );
  expect(entries().sort()).toEqual(['a:1', 'b:2', 'c:0']);
});

test('consecutive calls for one stream continue its numbering', async () => {
  const { db, outbox, entries } = setUp();
  await db.transaction(async (transaction) => {
    for (const key of ['a', 'b', 'c']) await outbox.add(transaction, draft(key, 's'));
  });
  expect(entries()).toEqual(['a:1', 'b:2', 'c:3']);
});

test('concurrent calls for one stream are numbered in the order of the calls', async () => {
  const { db, outbox, entries } = setUp();
  await db.transaction((transaction) =>
    Promise.all(['a', 'b', 'a', 'c'].map((key) => outbox.add(transaction, draft(key, 's')))),
  );
  expect(entries()).toEqual(['a:1', 'b:2', 'c:3']);
});

test('a failed write fails the call after the other writes have ended, and does not block the stream', async () => {
  const { db, outbox, entries } = setUp();
  await db.transaction(async (transaction) => {
    db.hooks.before = (statement) =>
      statement === 'counter/s' && Promise.reject(new Error('refused'));
    await expect(
      outbox.add(transaction, [draft('a', 's'), draft('b', 't'), draft('c', 't')]),
    ).rejects.toThrow('refused');
    db.hooks.before = () => {};
    await outbox.add(transaction, [draft('d', 's'), draft('e', 't')]);
  });
  expect(entries().sort()).toEqual(['b:1', 'c:2', 'd:1', 'e:3']);
});

test('a buffering store gets all writes of a call in one tick', async () => {
  let writes = 0;
  const seenNextTick: number[] = [];
  const buffer = async () => {
    writes += 1;
    queueMicrotask(() => seenNextTick.push(writes));
  };
  const { db, outbox } = setUp({ ...sqlStreams, appendWithin: buffer, setWithin: buffer });
  await db.transaction((transaction) =>
    outbox.add(transaction, [draft('a', 's'), draft('b', 't'), draft('c'), draft('d')]),
  );
  expect(seenNextTick).toEqual([4, 4, 4, 4]);
});
