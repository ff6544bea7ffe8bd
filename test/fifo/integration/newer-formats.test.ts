import { describe, expect, test } from 'vitest';
import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { context, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const givenBack = { kind: 'nack', reason: 'storeUnavailable' };
const parked = { kind: 'ack', reason: 'parked' };
const processed = { kind: 'ack', reason: 'processed' };
const why = expect.stringContaining('is of format 2; this version reads format 1');

function setUp(parts: Partial<FifoParts> = {}) {
  const db = databases.open().client();
  const told: { reason?: string; text: string }[] = [];
  const tell = (fields: object, text: string) => void told.push({ ...fields, text });
  const log = { ...silentLog, warn: tell, error: tell };
  const shared = {
    consumer: 'c',
    store: firestoreFifoStore(db, system.clock),
    system,
    log,
    deadLetters: keptDeadLetters(),
  };
  const runs: string[] = [];
  const handler: Handler = async ({ attributes }) => void runs.push(`${attributes['ptk-seq']}`);
  const fifo = connectFifo({ ...shared, options: { holdMs: 0, sweepAfterMs: 1_000 }, ...parts })(
    handler,
  );
  const documents = async (collection: string) =>
    (await db.collection(collection).get()).docs.map((document) => document.data());
  return {
    db,
    told,
    runs,
    fifo,
    documents,
    deliver: (seq: number) => fifo(numbered(seq), context()),
    commands: createFifoCommands(shared),
    /** Rewrites a collection's documents with a newer format version and a due time in the past. */
    async later(collection: 'ptk-cursors' | 'ptk-parked') {
      const { docs } = await db.collection(collection).get();
      await Promise.all(docs.map(({ ref }) => ref.update({ v: 2, dueAt: new Date(0) })));
      return documents(collection);
    },
  };
}

describe.concurrent('a cursor in a newer format', () => {
  test('stays unchanged, and every delivery is nacked, including duplicates', async () => {
    const { deliver, later, documents, runs, told } = setUp();
    expect(await deliver(1)).toEqual(processed);
    const cursors = await later('ptk-cursors');
    for (const seq of [1, 2, 3]) expect(await deliver(seq)).toEqual(givenBack);
    expect(told.map(({ reason }) => reason)).toEqual([why, why, why]);
    expect([runs, await documents('ptk-cursors'), await documents('ptk-parked')]).toEqual([
      ['1'],
      cursors,
      [],
    ]);
  });

  test('is not listed or changed by commands, even with force', async () => {
    const { deliver, later, documents, commands, told, db } = setUp();
    await deliver(1);
    await db
      .doc(`ptk-cursors/${cursorKeyOf('c', 's')}`)
      .update({ blocked: { seq: 2, reason: 'attempts', since: new Date(0) } });
    expect(await commands.blocked()).toHaveLength(1);
    const cursors = await later('ptk-cursors');
    const unreadable = { code: 'RECORD_UNREADABLE', message: why };
    await expect(commands.resume('s', { force: true })).rejects.toMatchObject(unreadable);
    await expect(commands.status('s')).rejects.toMatchObject(unreadable);
    expect(await commands.blocked()).toEqual([]);
    expect(told).toMatchObject([{ left: 1, text: 'cursors of a later version are not listed' }]);
    expect(await documents('ptk-cursors')).toEqual(cursors);
  });
});

describe.concurrent('a parked message in a newer format', () => {
  test('is not run or changed, and its predecessor is nacked', async () => {
    const { deliver, later, documents, runs, fifo, told } = setUp();
    expect(await deliver(2)).toEqual(parked);
    const waiting = await later('ptk-parked');
    expect(await deliver(1)).toEqual(givenBack);
    expect(await fifo.sweep()).toEqual({ run: 0, removed: 0, gaps: 0, blocked: 0 });
    expect(told.map(({ reason, text }) => [text, reason])).toEqual([
      ['could not check for remaining parked messages', why],
      ['stream not swept', why],
    ]);
    expect([runs, await documents('ptk-parked')]).toEqual([['1'], waiting]);
  });

  test('does not stop earlier parked messages from running', async () => {
    const { deliver, later, runs, db } = setUp();
    for (const seq of [4, 3, 2]) await deliver(seq);
    await later('ptk-parked');
    const { docs } = await db.collection('ptk-parked').where('seq', '<', 4).get();
    await Promise.all(docs.map(({ ref }) => ref.update({ v: 1 })));
    expect(await deliver(1)).toEqual(givenBack);
    expect(runs).toEqual(['1', '2', '3']);
  });

  test('stays unchanged when redelivered, and the redelivery is nacked', async () => {
    const { deliver, later, documents } = setUp();
    await deliver(3);
    const waiting = await later('ptk-parked');
    expect(await deliver(3)).toEqual(givenBack);
    expect(await documents('ptk-parked')).toEqual(waiting);
  });
});
