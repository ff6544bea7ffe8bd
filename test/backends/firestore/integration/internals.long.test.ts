/**
 * Tests each workaround in `internals.ts` against the installed Firestore client. If an assertion
 * about the unpatched client fails, remove that workaround.
 */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Firestore, type Settings, Timestamp } from '@google-cloud/firestore';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { realTime } from '../../../../src/emulator/core/time.ts';
import {
  commitOnce,
  hasReturned,
  sampleTimestampOf,
  withWorkarounds,
} from '../../../../src/shared/backends/firestore/internals.ts';
import { embeddedFirestore } from '../../../support/clients/firestore-targets.ts';
import { firestoreClient } from '../../../support/clients/targets.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../../support/databases/second-firestore.ts';
import { gate } from '../../../support/time/manual-system.ts';
import { breakStreams } from '../support/broken-streams.ts';

/** A write that meets a lock is aborted at once. */
const emulator = await embeddedFirestore(realTime(), { lockTimeoutMs: 1 });
afterAll(() => emulator.stop());
const { db: otherCopy } = secondFirestore(await firestoreDatabases(), newProjectId());

function unpatched(settings?: Settings) {
  const projectId = newProjectId();
  const db = firestoreClient(emulator.target.address, projectId, settings);
  onTestFinished(() => db.terminate());
  return { db, projectId };
}

test('_settings: with gaxServerStreamingRetries alone a broken query returns duplicates, and a used client refuses new settings', async () => {
  const { db, projectId } = unpatched({ gaxServerStreamingRetries: true });
  for (const id of ['a', 'b', 'c']) await db.doc(`lines/${id}`).set({});
  const readBroken = async () => {
    const stop = breakStreams(
      emulator.faults,
      { projectId },
      ({ call, sent }) => call === 0 && sent === 2,
    );
    const { docs } = await db.collection('lines').get();
    expect(stop()).toBe(1);
    return docs.map(({ id }) => id);
  };
  expect((await readBroken()).length).toBeGreaterThan(3);
  expect(() => db.settings({})).toThrow('already been initialized');
  withWorkarounds(db);
  expect(await readBroken()).toEqual(['a', 'b', 'c']);
});

test('_clientPool: a read that is retried on a closed client ends the process', async () => {
  const script = fileURLToPath(new URL('../support/closing-process.ts', import.meta.url));
  const env = { ...process.env, FIRESTORE_EMULATOR_HOST: emulator.target.address };
  const projectId = newProjectId();
  onTestFinished(emulator.faults.add({ kind: 'fail-before', resource: projectId }));
  const close = (client: string) =>
    promisify(execFile)(
      process.execPath,
      ['--no-warnings', '--conditions=source', script, client, projectId],
      { env },
    );
  await Promise.all([
    expect(close('unpatched')).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringContaining('already been terminated'),
    }),
    expect(close('own')).resolves.toEqual({ stdout: 'closed\n', stderr: '' }),
  ]);
});

test('_commit: WriteBatch.commit retries an aborted commit', async () => {
  const { db } = unpatched();
  const [locked, done] = [gate(), gate()];
  const holder = db.runTransaction(async (transaction) => {
    await transaction.get(db.doc('orders/o'));
    locked.open();
    await done.opened;
  });
  await locked.opened;
  const roll = vi.spyOn(emulator.faults, 'roll');
  onTestFinished(() => roll.mockRestore());
  const commits = () =>
    roll.mock.calls.filter(
      ([kind, { rpc }]) => kind === 'fail-before' && rpc === 'Firestore.Commit',
    ).length;
  const batch = () => db.batch().set(db.doc('orders/o'), {});

  await expect(commitOnce(batch())).rejects.toMatchObject({ code: 10 });
  expect(commits()).toBe(1);
  const retried = batch().commit();
  await Promise.race([retried, expect.poll(commits).toBeGreaterThan(2)]);
  done.open();
  await Promise.all([holder, retried]);
});

test('_writeBatch, commit: a transaction refuses a read after a write, and has no public hook for its commit or its next attempt', async () => {
  const { db } = unpatched();
  const reviewed =
    `constructor get getAll execute create set update delete commit rollback runTransaction runTransactionOnce
    withLazyStartedTransaction getSingleFn getBatchFn getQueryFn executePipelineFn`.split(/\s+/);
  await db.runTransaction(async (transaction) => {
    transaction.set(db.doc('orders/o'), {});
    expect(() => transaction.getAll(db.doc('orders/o'))).toThrow(
      'all reads to be executed before all writes',
    );
    const members = [transaction, Object.getPrototypeOf(transaction)].flatMap((object) =>
      Object.getOwnPropertyNames(object),
    );
    expect(members.filter((name) => !name.startsWith('_') && !reviewed.includes(name))).toEqual([]);
  });
});

test('_committed, runTransaction: only a transaction that sent a commit shows that it has ended', async () => {
  const { db } = unpatched();
  expect(
    hasReturned(await db.runTransaction(async (written) => written.set(db.doc('orders/o'), {}))),
  ).toBe(true);
  const ended = () => db.runTransaction(async (transaction) => transaction);
  const transaction = await ended();
  expect(hasReturned(transaction)).toBe(false);
  expect(() => transaction.set(db.doc('orders/o'), {})).not.toThrow();
  withWorkarounds(db);
  expect(hasReturned(await ended())).toBe(true);
});

test('snapshot_: a precondition needs the client’s own Timestamp class, which a proxy that binds methods hides', () => {
  const db: Firestore = new Proxy(otherCopy, {
    get(target, name) {
      const member = Reflect.get(target, name);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  const update = (lastUpdateTime?: Timestamp) => () =>
    db.batch().update(db.doc('orders/o'), { a: 1 }, { lastUpdateTime } as object);
  expect(update(new Timestamp(1, 0))).toThrow('Timestamp');
  expect(db.constructor).not.toHaveProperty('Timestamp');
  const sample = sampleTimestampOf(db);
  expect(sample?.seconds).toBe(0);
  expect(update(sample)).not.toThrow();
});
