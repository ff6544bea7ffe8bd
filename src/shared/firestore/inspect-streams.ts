import type { DocumentSnapshot, Query } from '@google-cloud/firestore';
import { attribute, consumerIn, decodeName, encodeName } from '../core/message.ts';
import { afterNames } from '../core/names.ts';
import { isReadable } from '../core/records.ts';
import { type Cursor, cursorKeyOf } from '../fifo/cursor.ts';
import { type Parked, parkedId } from '../fifo/store.ts';
import type { Counter } from '../outbox/decide.ts';
import type {
  BlockedRow,
  ConsumerStream,
  CounterRow,
  ParkedRow,
  StreamQueries,
} from '../store/inspection.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { idField, storedOf } from './records.ts';

const counterFields = ['next', 'epoch', 'topic'];
const progressFields = ['v', 'last', 'epoch', 'runId', 'leaseMs', 'blocked', 'wait'];
/** All fields except `recent`. */
const cursorFields = [
  ...progressFields,
  'rev',
  'start',
  'prevEpoch',
  'prevLast',
  'round',
  'opId',
  'by',
  'started',
  'tried',
  'attempts',
  'skipped',
];
const messageFields = ['message.messageId', `message.attributes.${attribute.key}`];
const parkedFields = [
  'consumer',
  'stream',
  'epoch',
  'seq',
  'reason',
  'parkedAt',
  'dueAt',
  ...messageFields,
];

/**
 * The first string that sorts after `text`: starting there skips all documents that hold `text`.
 */
const successor = (text: string): string => `${text}\0`;

export function streamQueries({
  collection,
  documents,
  list,
  some,
  count,
  consumers,
}: Reader): StreamQueries {
  const [counters, cursors, parked] = [
    collection('ptk-streams'),
    collection('ptk-cursors'),
    collection('ptk-parked'),
  ];
  const cursorRef = ({ consumer, stream }: ConsumerStream) =>
    cursors.doc(cursorKeyOf(consumer, stream));
  const parkedIn = ({ consumer, stream }: ConsumerStream) =>
    parked
      .where('consumer', '==', consumer)
      .where('stream', '==', stream)
      .orderBy('epoch')
      .orderBy('seq');
  const parkedRows = async (query: Query, limit: number) =>
    (await list(query.limit(limit).select(...parkedFields))).flatMap(
      (document) => parkedRowOf(document) ?? [],
    );
  return {
    async counters(prefix, limit, after) {
      const begin = prefix === '' ? '' : encodeName(prefix, 'the prefix');
      const all = counters.orderBy(idField).endBefore(`${begin}${afterNames}`);
      const from =
        after === undefined
          ? begin === ''
            ? all
            : all.startAt(begin)
          : all.startAfter(encodeName(after, 'the stream'));
      const { rows, isMore } = await some(from.select(...counterFields), limit, (document) => {
        const [stream, counter] = [decodeName(document.id), counterRowOf(document)];
        return stream === undefined ? undefined : counter && { stream, ...counter };
      });
      return { rows, isMore, next: isMore ? rows.at(-1)?.stream : undefined };
    },
    cursorConsumers: (limit, after) => consumers('ptk-cursors', limit, after),
    progress: async (streams) =>
      (await documents(streams.map(cursorRef), progressFields)).map((document) => {
        const cursor = storedOf<Cursor>(document);
        return cursor && isReadable(cursor.record) ? cursor : undefined;
      }),
    async stream(asked) {
      const refs = [counters.doc(encodeName(asked.stream, 'the stream')), cursorRef(asked)];
      const [counter, cursor] = await documents(refs, [
        ...new Set([...counterFields, ...cursorFields]),
      ]);
      return { counter: counter && counterRowOf(counter), cursor: cursor && storedOf(cursor) };
    },
    async places(places) {
      const refs = places.flatMap((place) => [cursorRef(place), parked.doc(parkedId(place))]);
      const found = await documents(refs, [...new Set([...cursorFields, ...parkedFields])]);
      return places.map((_, index) => {
        const [cursor, message] = found.slice(2 * index);
        return { cursor: cursor && storedOf(cursor), parked: message && parkedRowOf(message) };
      });
    },
    blocked: (limit) =>
      some(cursors.orderBy('blocked.since').select('v', 'blocked'), limit, blockedRowOf),
    parkedFrom: (place, limit) =>
      parkedRows(parkedIn(place).startAt(place.epoch, place.seq), limit),
    parkedByStream({ consumer, stream }, limit) {
      const ordered = parked
        .where('consumer', '==', consumer)
        .orderBy('stream')
        .orderBy('epoch')
        .orderBy('seq');
      return parkedRows(ordered.startAt(successor(stream)), limit);
    },
    async parkedByDueTime(afterConsumer, limit) {
      const ordered = parked
        .orderBy('consumer')
        .orderBy('dueAt')
        .select('consumer', 'dueAt', 'stream');
      const found = await list(ordered.startAt(successor(afterConsumer)).limit(limit));
      return found.map((document) => ({
        consumer: String(document.get('consumer')),
        stream: String(document.get('stream')),
      }));
    },
    countParked: (stream, limit) => count(parkedIn(stream), limit),
  };
}

function counterRowOf(document: DocumentSnapshot): CounterRow | undefined {
  const counter = storedOf<Counter>(document)?.record;
  return counter && { next: counter.next, epoch: counter.epoch, topic: counter.topic };
}

function blockedRowOf(document: DocumentSnapshot): BlockedRow | undefined {
  const cursor = storedOf<Cursor>(document)?.record;
  const [consumer, stream] = [
    consumerIn(document.id),
    decodeName(document.id.slice(document.id.indexOf('~') + 1)),
  ];
  if (!cursor?.blocked || !isReadable(cursor) || consumer === undefined || stream === undefined)
    return undefined;
  return { ...cursor.blocked, consumer, stream };
}

function parkedRowOf(document: DocumentSnapshot): ParkedRow | undefined {
  const stored = storedOf<Parked>(document);
  if (!stored) return undefined;
  const { message, ...parked } = stored.record;
  const [key, messageId] = [message?.attributes?.[attribute.key], message?.messageId];
  return {
    ...parked,
    ...writtenOf(document, stored),
    key,
    messageId,
    body: `ptk-parked/${document.id}`,
  };
}
