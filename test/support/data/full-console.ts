/** Builds the largest database that the console must handle, and lists the reads of its pages. */

import type { Firestore } from '@google-cloud/firestore';
import { readMessage } from '../../../src/operator/diagnosis/read-message.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { readStream } from '../../../src/operator/diagnosis/read-stream.ts';
import { readStreamHistory } from '../../../src/operator/diagnosis/read-stream-history.ts';
import { readListedStream } from '../../../src/operator/diagnosis/read-stream-messages.ts';
import type { ReadResult, Sources } from '../../../src/operator/diagnosis/sources.ts';
import { readOverview } from '../../../src/operator/overview/read.ts';
import { readBadges } from '../../../src/operator/reports/badges.ts';
import { readDelayed, readDueTimes } from '../../../src/operator/reports/delayed.ts';
import { readDuplicates } from '../../../src/operator/reports/duplicates.ts';
import { readOutbox } from '../../../src/operator/reports/outbox.ts';
import { readRetrying, readRunning } from '../../../src/operator/reports/runs.ts';
import { readBlocked, readStreams, readWaiting } from '../../../src/operator/reports/streams.ts';
import { hash, keyHashOf, shardOf } from '../../../src/shared/core/message.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { parkedId } from '../../../src/shared/fifo/store.ts';

/**
 * The size of a test database: its numbers of streams, of stored messages that wait for their turn,
 * and of delayed messages. `many` is the number of problems of each kind. The consumer has handled
 * message 1 of each stream. In longer streams, message 2 is missing.
 */
export type Size = {
  readonly streams: number;
  readonly parked: number;
  readonly delayed: number;
  readonly many?: number;
};
export type Planted = readonly [path: string, fields: object];

/** Each count exceeds the limit of 300 document reads per page. */
export const beyondReads: Size = { streams: 1_000, parked: 1_000, delayed: 1_000 };

const epoch = 100;
const consumer = 'billing';
const minute = 60_000;
const writesAtOnce = 500;
const batchesAtOnce = 4;

const streamOf = (n: number) => `order-${n}`;

/**
 * Generates the documents that pages may read, without the fields that no page shows. There are
 * `many` problems of each kind, which is more than a list shows.
 */
export function* documentsOf(
  { streams, parked, delayed, many = 300 }: Size,
  nowMs: number,
): Generator<Planted> {
  const at = (minutesAgo: number) => new Date(nowMs - minutesAgo * minute);
  // One stream has half of the parked messages, and a tenth of the streams share the rest. All
  // other streams are fully handled.
  const [half, waiting] = [Math.ceil(parked / 2), Math.ceil(streams / 10)];
  const next = (n: number) =>
    n === 0 ? half + 3 : n <= waiting ? Math.ceil(half / waiting) + 3 : 2;
  for (let n = 0; n < streams; n++) {
    yield [`ptk-streams/${streamOf(n)}`, { v: 1, next: next(n), epoch, rev: 1, topic: 'orders' }];
    const stopped = n > 0 && n <= many && { blocked: { seq: 2, reason: 'attempts', since: at(n) } };
    yield [
      `ptk-cursors/${consumer}~${streamOf(n)}`,
      { ...freshCursor(epoch, 1), last: 1, started: 1, recent: [], ...stopped },
    ];
  }
  for (let n = 0; n < parked; n++) {
    const rest = n - half;
    const place =
      rest < 0
        ? { stream: streamOf(0), seq: 3 + n }
        : { stream: streamOf(1 + (rest % waiting)), seq: 3 + Math.floor(rest / waiting) };
    yield [
      `ptk-parked/${parkedId({ consumer, epoch, ...place })}`,
      { v: 1, consumer, epoch, ...place, reason: 'early', parkedAt: at(60), dueAt: at(59) },
    ];
  }
  for (let n = 0; n < delayed; n++) {
    const [id, key] = [`call-${n}`, `delayed-${n}`];
    const fields = {
      v: 1,
      id,
      key,
      keyHash: keyHashOf(key),
      target: 'orders',
      state: 'pending',
      generation: 1,
      queue: 'q',
      shard: shardOf(id),
    };
    yield [`ptk-delays/${hash(id)}`, { ...fields, dueAt: at(many - n) }];
  }
  for (let n = 0; n < many; n++) {
    const [key, stream] = [`k${n}`, streamOf(n)];
    const entry = {
      v: 1,
      stream,
      epoch,
      seq: 2,
      key,
      keyHash: keyHashOf(key),
      topic: 'orders',
      attempts: 3,
      message: { data: Buffer.from('x'), attributes: {} },
    };
    yield [
      `ptk-outbox/${hash(stream)}~${hash(key)}`,
      { ...entry, state: n % 2 ? 'dead' : 'pending', nextAttemptAt: n % 2 ? null : at(n + 2) },
    ];
    const failure = { name: 'TypeError', code: '', failedAt: at(1) };
    const retrying = { consumer, shard: 0, untilAt: at(-14) };
    const record = {
      v: 1,
      state: 'failed',
      key,
      attempts: 3,
      firstSeenAt: at(2),
      failure,
      retrying,
    };
    yield [`ptk-dedup/${consumer}~${hash(key)}`, record];
    // A running handler whose message is in a stream, which is the kind that costs a page the most
    // reads.
    const run = {
      v: 1,
      state: 'running',
      key: `run-${n}`,
      attempts: 1,
      leaseMs: minute,
      seqRef: { stream, epoch, sequence: 2 },
    };
    yield [
      `ptk-dedup/${consumer}~${hash(run.key)}`,
      { ...run, firstSeenAt: at(30), renewedAt: new Date(nowMs - many + n) },
    ];
    yield [`ptk-duplicates/${n}`, { v: 1, hourAt: at(n), counts: { [`${consumer}~hop`]: 1 } }];
    yield [`ptk-lateness/${n}`, { v: 1, hourAt: at(0), counts: { 20: 1 } }];
  }
}

/** Fills an empty database. */
export const fill = (db: Firestore, size: Size, nowMs: number): Promise<void> =>
  writeDocuments(db, documentsOf(size, nowMs));

export async function writeDocuments(
  db: Firestore,
  planted: Iterable<Planted>,
  prefix = '',
): Promise<void> {
  const documents = planted[Symbol.iterator]();
  const write = async () => {
    for (;;) {
      const batch = db.batch();
      let writes = 0;
      for (; writes < writesAtOnce; writes++) {
        const { value, done } = documents.next();
        if (done) break;
        batch.set(db.doc(`${prefix}${value[0]}`), value[1]);
      }
      if (writes === 0) return;
      await batch.commit();
    }
  };
  await Promise.all(Array.from({ length: batchesAtOnce }, write));
}

/** The read function of each console page. Some also read the next page of results. */
export const pages: Readonly<Record<string, (sources: Sources) => Promise<ReadResult>>> = {
  Now: readProblems,
  Message: (sources) => readMessage(sources, 'k2'),
  'Message, delayed': (sources) => readMessage(sources, 'delayed-7'),
  'Message, never sent': (sources) => readMessage(sources, 'never'),
  Streams: (sources) => readStreams(sources),
  'Streams, searched': (sources) => readStreams(sources, 'order-9'),
  'Streams that wait': (sources) => readWaiting(sources, consumer),
  Stream: (sources) => readStream(sources, consumer, streamOf(0)),
  'Stream, with messages': (sources) => readListedStream(sources, consumer, streamOf(0), 21),
  'Stream, as a key': (sources) => readStreamHistory(sources, streamOf(0), { reads: 240 }),
  'Delayed, two pages': async (sources) => {
    const { next, reads } = await readDelayed(sources);
    const second = await readDelayed(sources, next);
    return { ...second, reads: reads + second.reads };
  },
  'Delayed, bars': readDueTimes,
  Outbox: (sources) => readOutbox(sources),
  'Outbox, dead': (sources) => readOutbox(sources, 'dead'),
  'Delayed, one topic': (sources) => readDelayed(sources, undefined, 'orders'),
  'Streams, blocked': readBlocked,
  Retrying: (sources) => readRetrying(sources),
  'Retrying, one consumer': (sources) => readRetrying(sources, consumer),
  Running: readRunning,
  Duplicates: readDuplicates,
  Badges: readBadges,
  Overview: (sources) => readOverview(sources),
};
