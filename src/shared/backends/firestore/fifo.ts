import type { DocumentData, Firestore, Query } from '@google-cloud/firestore';
import { ToolkitError } from '../../core/errors.ts';
import { memoized } from '../../core/lazy.ts';
import { encodeName, hash, type Message, shardOf } from '../../core/message.ts';
import { sizeOf } from '../../core/message-limits.ts';
import type { Clock } from '../../core/ports.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { streamInId } from '../../core/stream-id.ts';
import { type Cursor, isSmall } from '../../fifo/cursor.ts';
import {
  type CursorProgress,
  type FifoStore,
  type Parked,
  parkedId,
  parkedIdsFrom,
  progressFields,
  type StreamPosition,
} from '../../fifo/store.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { createKnownRecords } from './known-records.ts';
import { oldestFirst } from './oldest-first.ts';
import { runQuery } from './queries.ts';
import {
  attributesOf,
  fieldsOf,
  recordStoreFactory,
  recordsIn,
  storedAttributes,
  storedOf,
} from './records.ts';
import { sharedCallsOf } from './shared-calls.ts';
import { shareListeners } from './shared-listeners.ts';
import { unchangedSince } from './versions.ts';

/** The page size of the query that finds the streams with due parked messages. */
const duePage = 20;

/** A consumer's parked messages, in the orders that have an index. */
export function parkedQueries(parked: Query) {
  const ofConsumer = (consumer: string) => parked.where('consumer', '==', consumer);
  return {
    ofConsumer,
    byDueTime: (consumer: string) => ofConsumer(consumer).orderBy('dueAt'),
    byStream: (consumer: string) =>
      ofConsumer(consumer).orderBy('stream').orderBy('epoch').orderBy('seq'),
    ofStream: (consumer: string, stream: string) =>
      ofConsumer(consumer).where('stream', '==', stream).orderBy('epoch').orderBy('seq'),
  };
}

/**
 * Stores stream cursors in the collection `ptk-cursors` and parked messages in `ptk-parked`, both
 * with the given prefix.
 *
 * @example
 * const fifo = createFifo({ store: firestoreFifoStore(db, system.clock), deadLetters, consumer: 'billing', system, log });
 */
export function firestoreFifoStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): FifoStore {
  const collection = `${prefix}ptk-cursors`;
  const cursors = db.collection(collection);
  const known = createKnownRecords<Cursor>(isSmall);
  const cursorsWith = recordStoreFactory(db, clock, collection, { known });
  const park = db.collection(`${prefix}ptk-parked`);
  const calls = sharedCallsOf(db, clock);
  const readProgress = calls.readerOf(progressFields);
  const earliestOf = memoized((_consumer: string) => oldestFirst(clock));
  const documentOf = (place: StreamPosition) => park.doc(parkedId(place));
  const { ofConsumer, ofStream, byStream } = parkedQueries(park);
  const listeners = shareListeners<boolean>(
    {
      between: (first, last) =>
        park
          .where('consumer', '>=', first)
          .where('consumer', '<=', last)
          .orderBy('consumer')
          .orderBy('dueAt'),
      scopeOf: (document) => document.get('consumer'),
      reportOf: () => true,
      checkEveryMs: 1_800_000,
    },
    clock,
  );
  const beside: FifoStore['beside'] = (change) =>
    cursorsWith((batch) => {
      for (const place of change.unpark) batch.delete(documentOf(place));
      if (change.park) batch.set(documentOf(change.park), parkedFields(change.park, clock));
    });
  const readRange = (place: StreamPosition, limit: number) =>
    calls.read(parkedIdsFrom(place, limit).map((id) => park.doc(id)));
  /** A query needs its own call, but Firestore does not bill the absent documents. */
  const queryRange = async ({ consumer, stream, epoch, seq }: StreamPosition, limit: number) => {
    const inOrder = ofConsumer(consumer)
      .where('stream', '==', stream)
      .where('epoch', '==', epoch)
      .orderBy('seq');
    // Bounded, because any number of messages may be parked behind a gap.
    return (await runQuery(inOrder.startAt(seq).endBefore(seq + limit))).docs;
  };
  const blockedOfConsumers = () =>
    withStoreErrors(async () => {
      const found = recordsIn<Cursor>(await runQuery(cursors.where('blocked.seq', '>', 0)));
      return (consumer: string) => {
        const scope = `${encodeName(consumer, 'the consumer')}~`;
        return found.flatMap(({ id, ...cursor }) =>
          id.startsWith(scope) ? { stream: streamInId(id) ?? '', cursor } : [],
        );
      };
    });

  return {
    ...cursorsWith(),
    beside,
    async park(parked) {
      const document = documentOf(parked);
      const fields = parkedFields(parked, clock);
      for (;;) {
        const batch = db.batch();
        batch.create(document, fields);
        if (await unlessConflict(() => calls.commit(batch))) return undefined;
        const there = storedOf<DocumentData>(await withStoreErrors(() => document.get()));
        const message = there && parkedMessageOf(there.record);
        // This duplicate also needs the document, so change its version: another worker may be
        // about to delete the old version.
        const again = () =>
          document.update(
            { dueAt: new Date(there?.record.dueAtMs + 1) },
            unchangedSince(db, there?.version ?? ''),
          );
        if (message && (await unlessConflict(again))) return message;
      }
    },
    async unpark(place, seen) {
      if (seen === undefined) await withStoreErrors(() => documentOf(place).delete());
      else await unlessConflict(() => documentOf(place).delete(unchangedSince(db, seen)));
    },
    async look(cursorKey, place) {
      const [cursor, parked] = await withStoreErrors(() =>
        calls.read([cursors.doc(cursorKey), documentOf(place)]),
      );
      const there = parked && storedOf<DocumentData>(parked);
      const stored = cursor && storedOf<Cursor>(cursor);
      if (stored) known.remember(cursorKey, stored);
      return {
        cursor: stored,
        parked: there && parkedMessageOf(there.record),
        parkedVersion: there?.version,
      };
    },
    async getProgress(cursorKey) {
      const [found] = await withStoreErrors(() => readProgress([cursors.doc(cursorKey)]));
      return found && storedOf<CursorProgress>(found);
    },
    ahead: (place, limit, isFrequent) =>
      withStoreErrors(async () => {
        const found = await (isFrequent || limit === 1 ? readRange : queryRange)(place, limit);
        const messages: Message[] = [];
        for (const document of found) {
          const fields = document.data();
          if (fields?.seq !== place.seq + messages.length || !isReadable(fields)) break;
          messages.push(parkedMessageOf(fields));
        }
        return messages;
      }),
    async *due(consumer, nowMs, after) {
      const dueTimes = ofConsumer(consumer).select('dueAt');
      // Most sweeps find nothing, and a single read is enough to check.
      const earliest = await withStoreErrors(() => earliestOf(consumer)(dueTimes, nowMs, 1));
      if (earliest.docs.length === 0) return;
      // Ids begin with a hash of the stream, so starting at a hash of the current time picks an
      // arbitrary stream.
      const chance = hash(String(nowMs));
      const any = park.orderBy('__name__').startAt(chance).limit(1).select('stream');
      let last: string =
        after ?? (await withStoreErrors(() => runQuery(any))).docs[0]?.get('stream') ?? '';
      const all = byStream(consumer).select('consumer', 'stream', 'epoch', 'seq', 'dueAt', 'v');
      for (const range of after === undefined ? [all, all.where('stream', '<=', last)] : [all]) {
        // Skips from stream to stream, because a stream that stalled for a weekend may have a
        // million parked messages. The page size is at most twice the number of streams on the
        // previous page, so each stream costs about two reads.
        for (let limit = 2; limit > 0;) {
          const page = await withStoreErrors(() =>
            runQuery(range.where('stream', '>', last).limit(limit)),
          );
          let streams = 0;
          for (const { record: lowest } of recordsIn<Parked>(page)) {
            if (lowest.stream === last) continue;
            last = lowest.stream;
            streams += 1;
            if (lowest.dueAtMs <= nowMs) yield lowest;
          }
          limit = page.docs.length < limit ? 0 : Math.min(2 * streams, duePage);
        }
        last = '';
      }
    },
    async lowest(consumer, stream) {
      const lowest = ofStream(consumer, stream)
        .limit(1)
        .select('consumer', 'stream', 'epoch', 'seq', 'parkedAt');
      return recordsIn<Parked>(await withStoreErrors(() => runQuery(lowest)))[0]?.record;
    },
    async postpone(place, dueAtMs, seen) {
      const [document, fields] = [documentOf(place), { dueAt: new Date(dueAtMs) }];
      await unlessConflict(() =>
        seen === undefined
          ? document.update(fields)
          : document.update(fields, unchangedSince(db, seen)),
      );
    },
    async lowestFrom({ consumer, stream, epoch, seq }) {
      const first = ofStream(consumer, stream).startAt(epoch, seq).limit(1).select('epoch', 'seq');
      const [found] = (await withStoreErrors(() => runQuery(first))).docs;
      return found && { consumer, stream, epoch: found.get('epoch'), seq: found.get('seq') };
    },
    waiting: (consumer, stream) =>
      withStoreErrors(async () => (await ofStream(consumer, stream).count().get()).data().count),
    pollsWatches: listeners.pollsWatches,
    watchParked: (consumer, onChange, onError) =>
      listeners.watch(consumer, (isAnyParked = false) => onChange(isAnyParked), onError),
    blockedOfConsumers,
    blockedStreams: async (consumer) => (await blockedOfConsumers())(consumer),
  };
}

/**
 * A document holds 1 MiB with its names and its own fields (`docs/internals/facts.md` B.8); a
 * publisher accepts stream messages of a million bytes, and hops add attributes.
 */
const messageBytes = 1_040_000;

export function parkedFields(parked: Parked, clock: Pick<Clock, 'nowMs'>): Record<string, unknown> {
  const { message, ...fields } = parked;
  const bytes = sizeOf(message);
  if (bytes > messageBytes)
    throw new ToolkitError(
      'MESSAGE_TOO_LARGE',
      `the message with sequence number ${parked.seq} is ${bytes} bytes; the limit for a parked message is ${messageBytes}`,
    );
  const { publishTimeMs = null, deliveryAttempt: _, ...kept } = message;
  return {
    ...fieldsOf(fields, clock, 'forever'),
    // No query reads `shard` yet.
    shard: shardOf(parked.stream),
    message: {
      ...kept,
      data: Buffer.from(message.data),
      attributes: storedAttributes(message.attributes),
      publishTimeMs,
    },
  };
}

/** @throws RECORD_UNREADABLE */
function parkedMessageOf({ message, ...parked }: DocumentData): Message {
  refuseUnreadable(parked, 'a parked message');
  const { publishTimeMs, attributes, ...kept } = message as Omit<Message, 'publishTimeMs'> & {
    readonly publishTimeMs: number | null;
  };
  return {
    ...kept,
    attributes: attributesOf(attributes),
    publishTimeMs: publishTimeMs ?? undefined,
    deliveryAttempt: undefined,
  };
}
