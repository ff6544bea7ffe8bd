import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { realTime } from '../../../../src/emulator/core/time.ts';
import { createKnownRecords } from '../../../../src/shared/backends/firestore/known-records.ts';
import {
  firestoreRecordStore,
  recordStoreFactory,
} from '../../../../src/shared/backends/firestore/records.ts';
import { sharedCallsOf } from '../../../../src/shared/backends/firestore/shared-calls.ts';
import { firestoreStreamStore } from '../../../../src/shared/backends/firestore/streams.ts';
import type { Revised } from '../../../../src/shared/core/ports.ts';
import { planNumbers } from '../../../../src/shared/outbox/decide.ts';
import { embeddedFirestore } from '../../../support/clients/firestore-targets.ts';
import { firestoreClient, googleTarget } from '../../../support/clients/targets.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { gate, manualSystem } from '../../../support/time/manual-system.ts';

const emulator = await embeddedFirestore(realTime(), { lockTimeoutMs: 600_000 });
afterAll(() => emulator.stop());
const targets = [emulator.target, googleTarget('firestore') ?? []].flat();

function opened(address = emulator.target.address) {
  const db = firestoreClient(address, newProjectId());
  onTestFinished(() => db.terminate());
  const { time } = manualSystem();
  const roll = vi.spyOn(emulator.faults, 'roll');
  onTestFinished(() => roll.mockRestore());
  const rpcs = () =>
    roll.mock.calls.flatMap(([kind, { rpc }]) =>
      kind === 'fail-before' ? [rpc?.replace('Firestore.', '')] : [],
    );
  const calls = sharedCallsOf(db, time);
  /** Creates the documents in one atomic commit. */
  const create = (...ids: string[]) =>
    calls.commit(ids.reduce((batch, id) => batch.create(db.doc(`c/${id}`), { id }), db.batch()));
  const stored = async () => (await db.collection('c').get()).docs.map(({ id }) => id);
  return { db, time, rpcs, calls, create, stored, store: firestoreRecordStore(db, time, 'c') };
}

const record = (runId: string, rev = 1) => ({ rev, runId });
const keys = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);

test('a lone write is a Commit; 150 writes take two calls, and so do 150 reads', async () => {
  const { store, rpcs } = opened();
  await store.put('lone', record('r'), 'absent', 'forever');
  const puts = await Promise.all(
    keys(150).map((key) => store.put(key, record(key), 'absent', 'forever')),
  );
  const found = await Promise.all(keys(150).map((key) => store.get(key)));
  expect(found.map((one) => [one?.record.runId, { version: one?.version }])).toEqual(
    keys(150).map((key, at) => [key, puts[at]]),
  );
  expect(rpcs()).toEqual([
    'Commit',
    'BatchWrite',
    'BatchWrite',
    'BatchGetDocuments',
    'BatchGetDocuments',
  ]);
});

test.each(targets)(
  '$name: a conflict or a refused record fails no other write of its call',
  async ({ address }) => {
    const { store, stored } = opened(address);
    const [old, current] = await Promise.all(
      ['changed', 'current'].map((key) => store.put(key, record('first'), 'absent', 'forever')),
    );
    await store.put('changed', record('second', 2), Object(old).version, 'forever');
    const results = await Promise.allSettled([
      store.put('a', record('a'), 'absent', 'forever'),
      store.put('changed', record('late', 2), Object(old).version, 'forever'),
      store.put('current', record('next', 2), Object(current).version, 'forever'),
      store.put('large', record('x'.repeat(1_100_000)), 'absent', 'forever'),
      store.put('__reserved__', record('r'), 'absent', 'forever'),
      store.put('b', record('b'), 'absent', 'forever'),
    ]);
    const applied = { value: { version: expect.any(String) } };
    const refused = { reason: { code: 'REFUSED' } };
    expect(results).toMatchObject([
      applied,
      { value: { conflict: { record: { runId: 'second' } } } },
      applied,
      refused,
      refused,
      applied,
    ]);
    expect(await stored()).toEqual(['a', 'b', 'changed', 'current']);
  },
);

test('an update sends only the changed fields if the stored record is known, and all fields after a write of another process', async () => {
  const { db, time, store: other } = opened();
  const store = recordStoreFactory<Revised & { state: string }>(db, time, 'c', {
    known: createKnownRecords(() => true),
  })();
  const update = vi.spyOn(Object.getPrototypeOf(db.batch()), 'update');
  onTestFinished(() => update.mockRestore());
  const first = await store.put('k', { ...record('r'), state: 'running' }, 'absent', 'forever');
  const second = await store.put(
    'k',
    { ...record('r', 2), state: 'done' },
    Object(first).version,
    'forever',
  );
  expect(update.mock.lastCall?.[1]).toEqual({ rev: 2, state: 'done' });
  const third = await other.put('k', record('other', 3), Object(second).version, 'forever');
  await store.put('k', { ...record('r', 4), state: 'done' }, Object(third).version, 'forever');
  expect((await other.get('k'))?.record).toEqual({ rev: 4, runId: 'r', state: 'done' });
});

test('of two writes to one key at the same moment, one is applied', async () => {
  const { store } = opened();
  const results = await Promise.all(
    ['one', 'two'].map((runId) => store.put('k', record(runId), 'absent', 'forever')),
  );
  expect(results.flatMap((result) => Object.keys(result)).toSorted()).toEqual([
    'conflict',
    'version',
  ]);
});

test('large writes are not put into one request above its limit', async () => {
  const { store, rpcs } = opened();
  await Promise.all(
    keys(12).map((key) => store.put(key, record('x'.repeat(1_000_000)), 'absent', 'forever')),
  );
  expect(rpcs()).toEqual(keys(12).map(() => 'Commit'));
});

test('atomic writes share a commit, and a conflict fails only its own group of writes', async () => {
  const { create, stored, rpcs } = opened();
  await Promise.all([create('a1', 'a2'), create('b1', 'b2')]);
  expect(rpcs()).toEqual(['Commit']);
  const results = await Promise.allSettled([
    create('c1', 'c2'),
    create('d1', 'a2'),
    create('e1', 'e2'),
  ]);
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
  expect(await stored()).toEqual(['a1', 'a2', 'b1', 'b2', 'c1', 'c2', 'e1', 'e2']);
});

test('a counter gets its own commit if it has no entries or has had a conflict', async () => {
  const { db, time, rpcs } = opened();
  const streams = firestoreStreamStore(db, time);
  const append = (stream: string, hasEntry: boolean) => {
    const message = { data: Buffer.from('x'), attributes: {} };
    const planned = planNumbers(
      { absentAtMs: 1 },
      [{ stream, key: 'k', topic: 't', message, keepBody: false }],
      {
        nowMs: 1,
        handoffMs: 1,
      },
    );
    return streams.append(stream, hasEntry ? planned : { ...planned, entries: [] });
  };
  const callsOf = async (...appends: Promise<unknown>[]) => {
    const before = rpcs().length;
    await Promise.all(appends);
    return rpcs().slice(before);
  };
  expect(await callsOf(append('direct-1', false), append('direct-2', false))).toEqual([
    'Commit',
    'Commit',
  ]);
  expect(await callsOf(append('a', true), append('b', true))).toEqual(['Commit']);
  expect(await append('a', true)).toBeUndefined();
  expect(await callsOf(append('a', true), append('c', true), append('d', true))).toEqual([
    'Commit',
    'Commit',
  ]);
});

test('a document that a transaction has locked holds up no other write for longer than 2 s', async () => {
  const { db, time, store, rpcs } = opened();
  const [locked, done] = [gate(), gate()];
  const holder = db.runTransaction(async (transaction) => {
    await transaction.get(db.doc('c/locked'));
    locked.open();
    await done.opened;
  });
  await locked.opened;
  const [slow, other] = ['locked', 'other'].map((key) =>
    store.put(key, record(key), 'absent', 'forever'),
  );
  await expect.poll(rpcs).toContain('BatchWrite');
  await expect.poll(() => store.get('other')).toBeDefined();
  await time.advance(2_000);
  // The write was sent twice and its first copy was applied, so the second copy conflicts with the
  // caller's own record. `settledPut` recognizes that case from the returned record.
  expect(await other).toMatchObject({ conflict: { record: { runId: 'other' } } });
  done.open();
  await Promise.all([holder, slow]);
  expect(await store.get('locked')).toMatchObject({ record: { runId: 'locked' } });
});
