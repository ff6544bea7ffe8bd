import type { Query } from '@google-cloud/firestore';
import { attribute } from '../../core/message.ts';
import { afterNames } from '../../core/names.ts';
import { isReadable } from '../../core/records.ts';
import { streamIdOf } from '../../core/stream-id.ts';
import { type Cursor, cursorKeyOf } from '../../fifo/cursor.ts';
import { parkedId } from '../../fifo/store.ts';
import type { Counter } from '../../outbox/decide.ts';
import type { ConsumerStream, StreamQueries } from '../store/inspection.ts';
import {
  blockedRowOf,
  counterPageOf,
  counterRowOf,
  cursorPageOf,
  cursorPrefixOf,
  type Listed,
  parkedRowOf,
} from '../store/rows.ts';
import { parkedQueries } from './fifo.ts';
import { ownedBy, type Reader, rowsOf } from './inspect-reader.ts';
import { idField, storedOf } from './records.ts';

const counterFields = ['next', 'epoch', 'topic', 'source'];
const progressFields = [
  'v',
  'last',
  'epoch',
  'runId',
  'leaseMs',
  'attempts',
  'blocked',
  'wait',
  'source',
];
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
  'skipped',
  'rewind',
];
const messageFields = [
  'message.messageId',
  'message.subscription',
  ...[attribute.key, attribute.stream, attribute.sequence, attribute.source].map(
    (name) => `message.attributes.${name}`,
  ),
];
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

/** A query's limit has 32 bits, and `count` adds one. */
const largestLimit = 2 ** 31 - 2;

/**
 * The first string that sorts after `text`: starting there skips all documents that hold `text`.
 */
const successor = (text: string): string => `${text}\0`;

export function streamQueries(reader: Reader): StreamQueries {
  const { collection, documents, list, first, some, page, count, countIfIndexed, consumers } =
    reader;
  const counters = collection('ptk-streams');
  const cursors = collection('ptk-cursors');
  const stopped = cursors.where('blocked.since', '>=', new Date(0));
  const parked = collection('ptk-parked');
  const { ofStream, byStream, byDueTime } = parkedQueries(parked);
  const cursorRef = ({ consumer, stream }: ConsumerStream) =>
    cursors.doc(cursorKeyOf(consumer, stream));
  const parkedRows = (query: Query, limit: number) =>
    first(query.select(...parkedFields), limit, parkedRowOf);
  const queries: StreamQueries = {
    async counters(prefix, limit, after) {
      const begin = prefix === '' ? '' : streamIdOf(prefix);
      const all = counters.orderBy(idField).endBefore(`${begin}${afterNames}`);
      const prefixed = begin === '' ? all : all.startAt(begin);
      const from = after === undefined ? prefixed : all.startAfter(streamIdOf(after));
      return counterPageOf(
        await some(from.select(...counterFields), limit, (found: Listed<Counter>) => found),
      );
    },
    async cursors(consumer, prefix, limit, after) {
      const begin = cursorPrefixOf(consumer, prefix);
      const all = cursors.orderBy(idField).endBefore(`${begin}${afterNames}`);
      const from =
        after === undefined ? all.startAt(begin) : all.startAfter(cursorKeyOf(consumer, after));
      return cursorPageOf(
        await some(from.select(...progressFields), limit, (found: Listed<Cursor>) => found),
      );
    },
    cursorConsumers: (limit, after) => consumers('ptk-cursors', limit, after),
    progress: async (streams) =>
      (await documents(streams.map(cursorRef), progressFields)).map((document) => {
        const cursor = storedOf<Cursor>(document);
        return cursor && isReadable(cursor.record) ? cursor : undefined;
      }),
    async stream(asked, publishedAs = asked.stream) {
      const refs = [counters.doc(streamIdOf(publishedAs)), cursorRef(asked)];
      const [counter, cursor] = await documents(refs, [
        ...new Set([...counterFields, ...cursorFields]),
      ]);
      return {
        counter: counter && rowsOf([counter], counterRowOf)[0],
        cursor: cursor && storedOf(cursor),
      };
    },
    streamStarts: (streams) =>
      Promise.all(
        streams.map(async ({ consumer, stream, publishedAs }) => {
          const stored = await queries.stream({ consumer, stream }, publishedAs);
          const [[lowest], counted] = await Promise.all([
            parkedRows(ofStream(consumer, stream), 1),
            count(ofStream(consumer, stream), largestLimit),
          ]);
          return { stream, ...stored, lowest, parked: counted.count };
        }),
      ),
    async places(places) {
      const refs = places.flatMap((place) => [cursorRef(place), parked.doc(parkedId(place))]);
      const found = await documents(refs, [...new Set([...cursorFields, ...parkedFields])]);
      return places.map((_, index) => {
        const [cursor, message] = found.slice(2 * index);
        return {
          cursor: cursor && storedOf(cursor),
          parked: message && rowsOf([message], parkedRowOf)[0],
        };
      });
    },
    blocked(limit, after, of) {
      const oldestFirst = (of ? ownedBy(stopped, of) : cursors)
        .orderBy('blocked.since')
        .select('v', 'blocked');
      return page([oldestFirst], ['blocked.since'], limit, after, blockedRowOf);
    },
    parkedFrom: ({ consumer, stream, epoch, seq }, limit) =>
      parkedRows(ofStream(consumer, stream).startAt(epoch, seq), limit),
    parkedByStream: ({ consumer, stream }, limit) =>
      parkedRows(byStream(consumer).startAt(successor(stream)), limit),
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
    countParked: ({ consumer, stream }, limit) => count(ofStream(consumer, stream), limit),
    countAllParked: (limit, of) => countIfIndexed(of ? byDueTime(of.consumer) : parked, limit),
    firstParkedAtMs: async (consumer) => (await parkedRows(byDueTime(consumer), 1))[0]?.parkedAtMs,
    async countBlocked(limit, of) {
      const ordered = ownedBy(stopped, of).orderBy('blocked.since').orderBy(idField);
      const counted = await countIfIndexed(ordered, limit);
      const [oldest] = counted?.count
        ? await first(ordered.select('v', 'blocked'), 1, blockedRowOf)
        : [];
      return counted && { ...counted, sinceMs: oldest?.sinceMs };
    },
  };
  return queries;
}
