import { createHash } from 'node:crypto';
import { type DocumentData, Timestamp } from '@google-cloud/firestore';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
const stream = "a.b_c~d/é ü!*'()-W";
const encoded = "a%2Eb%5Fc%7Ed%2F%C3%A9%20%C3%BC!*'()-W";
const signal = new AbortController().signal;

/** The wire type of a stored value. The reading client distinguishes integers from doubles. */
function typeOf(value: unknown): unknown {
  if (value === null) return 'null';
  if (value instanceof Timestamp) return 'time';
  if (Buffer.isBuffer(value)) return 'bytes';
  if (Array.isArray(value)) return value.map(typeOf);
  if (typeof value === 'object') return typesOf(value as DocumentData);
  return { bigint: 'int', number: 'double', string: 'text', boolean: 'bool' }[
    typeof value as string
  ];
}
const typesOf = (fields: DocumentData): unknown =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, typeOf(value)]));

function setUp() {
  const opened = databases.open();
  const parts = sequencing({ ...databases, open: () => opened }, manual);
  const { db } = parts;
  const exact = firestoreClient(databases.emulator.firestore.address, opened.projectId, {
    useBigInt: true,
  });
  onTestFinished(() => exact.terminate());
  return {
    ...parts,
    /** The field types of each document in a collection, by document id. */
    async stored(collection: string): Promise<Record<string, unknown>> {
      const { docs } = await exact.collection(collection).get();
      return Object.fromEntries(docs.map((document) => [document.id, typesOf(document.data())]));
    },
    fifo: createFifo({
      consumer: 'my.app',
      store: firestoreFifoStore(db, manual.clock),
      system: manual,
      log: silentLog,
      deadLetters: keptDeadLetters(),
      options: { maxAttempts: 1 },
    }),
    dedup: createDedup({
      consumer: 'my.app',
      store: firestoreRecordStore<DedupRecord>(db, manual.clock, 'ptk-dedup'),
      system: manual,
      log: silentLog,
    }),
  };
}

const place = { stream: 'text', epoch: 'int', seq: 'int' };
const entry = {
  ...place,
  v: 'int',
  state: 'text',
  key: 'text',
  keyHash: 'text',
  topic: 'text',
  attempts: 'int',
  shard: 'int',
};
const wire = {
  'ptk-key': 'text',
  'ptk-stream': 'text',
  'ptk-seq': 'text',
  'ptk-epoch': 'text',
  'ptk-origin-time': 'text',
};

describe('documents have the ids, fields and types of the protocol', () => {
  test('counters, entries and leases of relays', async () => {
    const { sequencer, outbox, relay, stored, db } = setUp();
    const { publish } = sequencer({ topicOrder: 'strict' });
    await publish(draft('k/1', { stream, topic: 'orders' }));
    expect(await stored('ptk-streams')).toEqual({
      [encoded]: { v: 'int', next: 'int', epoch: 'int', rev: 'int', topic: 'text' },
    });
    const id = `${sha256(stream)}~${sha256('k/1')}`;
    const pending = {
      ...entry,
      fingerprint: 'text',
      message: { data: 'bytes', attributes: wire },
      nextAttemptAt: 'time',
      messageId: 'null',
    };
    expect(await stored('ptk-outbox')).toEqual({ [id]: pending });
    expect((await db.doc(`ptk-outbox/${id}`).get()).data()).toMatchObject({
      state: 'pending',
      stream,
      seq: 1,
      key: 'k/1',
      topic: 'orders',
      attempts: 0,
      messageId: null,
      shard: 14,
      keyHash: sha256('k/1').slice(0, 16),
      fingerprint: sha256('[]=k/1'),
    });
    await db.runTransaction((transaction) =>
      outbox().add(transaction, { topic: 'mails', key: 'k2', data: Buffer.from('') }),
    );
    await relay()();
    const published = { ...entry, message: 'null', messageId: 'text', expireAt: 'time' };
    const unordered = { ...published, nextAttemptAt: 'null' };
    expect(await stored('ptk-outbox')).toEqual({
      [id]: { ...published, fingerprint: 'text', attributes: {} },
      [`~${sha256('mails ')}~${sha256('k2')}`]: unordered,
    });
    const lease = {
      v: 'int',
      rev: 'int',
      runId: 'text',
      leaseMs: 'int',
      restMs: 'int',
      expireAt: 'time',
    };
    expect(await stored('ptk-relays')).toEqual({ [sha256(encoded)]: lease });
  });

  test('cursors and parked messages', async () => {
    const { fifo, stored } = setUp();
    const attributes = {
      'ptk-stream': stream,
      'ptk-epoch': '100',
      'ptk-origin-time': '2026-01-01T00:00:00.000Z',
    };
    const numbered = (n: number) =>
      testMessage({ attributes: { ...attributes, 'ptk-key': `k${n}`, 'ptk-seq': `${n}` } });
    const handle = fifo(async ({ attributes }) => {
      if (attributes['ptk-seq'] === '2') throw new Error('cannot');
    });
    for (const n of [1, 2]) await handle(numbered(n), { signal });
    const cursorId = `my%2Eapp~${encoded}`;
    const numbers = {
      v: 'int',
      rev: 'int',
      last: 'int',
      start: 'int',
      epoch: 'int',
      prevEpoch: 'int',
      prevLast: 'int',
      round: 'int',
    };
    expect(await stored('ptk-cursors')).toEqual({
      [cursorId]: {
        ...numbers,
        runId: 'text',
        opId: 'text',
        by: 'int',
        started: 'int',
        leaseMs: 'int',
        attempts: 'int',
        skipped: [],
        blocked: {
          seq: 'int',
          reason: 'text',
          since: 'time',
          failure: { name: 'text', code: 'text', place: 'text' },
        },
        tried: { seq: 'int', since: 'time' },
        recent: [{ seq: 'int', content: 'text', key: 'text', originMs: 'int' }],
      },
    });
    const message = {
      messageId: 'text',
      data: 'bytes',
      attributes: wire,
      orderingKey: 'text',
      publishTimeMs: 'int',
      subscription: 'text',
    };
    expect(await stored('ptk-parked')).toEqual({
      [`${sha256(cursorId)}~100~0000000000000002`]: {
        ...place,
        v: 'int',
        consumer: 'text',
        reason: 'text',
        parkedAt: 'time',
        dueAt: 'time',
        shard: 'int',
        message,
      },
    });
  });

  test('dedup records', async () => {
    const { dedup, stored, db } = setUp();
    const attributes = {
      'ptk-key': 'order-17',
      'ptk-stream': stream,
      'ptk-seq': '3',
      'ptk-epoch': '100',
      size: 'XL',
      colour: 'red',
    };
    const data = Buffer.from([0x7b, 0xff, 0x00]);
    await dedup(async () => {})(testMessage({ messageId: 'm1', attributes, data }), { signal });
    const id = `my%2Eapp~${sha256('order-17')}`;
    const texts = {
      state: 'text',
      runId: 'text',
      key: 'text',
      fingerprint: 'text',
      messageId: 'text',
      originId: 'text',
    };
    expect(await stored('ptk-dedup')).toEqual({
      [id]: {
        ...texts,
        v: 'int',
        rev: 'int',
        attempts: 'int',
        leaseMs: 'int',
        ttlMs: 'int',
        firstSeenAt: 'time',
        expireAt: 'time',
        supersedes: 'null',
        result: 'null',
        seqRef: { stream: 'text', epoch: 'int', sequence: 'int' },
      },
    });
    const fingerprint = sha256('[]={\u00ff\u0000');
    expect((await db.doc(`ptk-dedup/${id}`).get()).data()).toMatchObject({
      v: 1,
      state: 'done',
      key: 'order-17',
      fingerprint,
    });
  });

  test('why a run failed, without the text of its error', async () => {
    const { dedup, db } = setUp();
    const refused = Object.assign(new TypeError('card 4111 refused'), { code: 'CARD_REFUSED' });
    await dedup(() => Promise.reject(refused))(testMessage({ attributes: { 'ptk-key': 'k' } }), {
      signal,
    });
    const { state, failure } =
      (await db.doc(`ptk-dedup/my%2Eapp~${sha256('k')}`).get()).data() ?? {};
    expect([state, failure]).toEqual([
      'failed',
      {
        name: 'TypeError',
        code: 'CARD_REFUSED',
        place: expect.stringMatching(/^integration\/protocol-records\.test\.ts:\d+$/),
        failedAt: Timestamp.fromMillis(manual.clock.nowMs()),
      },
    ]);
  });
});

describe('a dedup record written by an independent implementation', () => {
  const written = {
    v: 1,
    rev: 1,
    state: 'done',
    runId: 'hand',
    attempts: 1,
    leaseMs: 60_000,
    ttlMs: 691_200_000,
    key: 'k',
    result: null,
  };
  const record = {
    ...written,
    supersedes: null,
    seqRef: null,
    messageId: 'm0',
    originId: 'm0',
    firstSeenAt: Timestamp.fromMillis(1_000),
  };

  test.each([
    ['done, with the same content', {}, 'ack duplicate', 0],
    ['done, with different content', { fingerprint: sha256('another') }, 'deadLetter conflict', 0],
    ['running, with an unexpired lease', { state: 'running' }, 'nack inProgress', 0],
    ['failed', { state: 'failed' }, 'ack processed', 1],
  ])('that is %s gets the matching verdict from the toolkit', async (_, changes, answer, runs) => {
    const { dedup, db } = setUp();
    const data = Buffer.alloc(1_025, 'a');
    const fingerprint = sha256(`[]#${createHash('sha256').update(data).digest('hex')}`);
    await db.doc(`ptk-dedup/my%2Eapp~${sha256('k')}`).set({ ...record, fingerprint, ...changes });
    const ran: string[] = [];
    const handle = dedup(async ({ messageId }) => void ran.push(messageId));
    const { kind, reason } = await handle(testMessage({ attributes: { 'ptk-key': 'k' }, data }), {
      signal,
    });
    expect([`${kind} ${reason}`, ran.length]).toEqual([answer, runs]);
  });
});
