import { afterNames } from '../../../core/names.ts';
import { isReadable } from '../../../core/records.ts';
import { streamIdOf } from '../../../core/stream-id.ts';
import { cursorKeyOf } from '../../../fifo/cursor.ts';
import { type Parked, parkedId } from '../../../fifo/store.ts';
import type { ConsumerStream, OfConsumer, StreamQueries } from '../../store/inspection.ts';
import {
  blockedRowOf,
  counterPageOf,
  counterRowOf,
  cursorPageOf,
  cursorPrefixOf,
  parkedRowOf,
} from '../../store/rows.ts';
import { nameIn, storedName } from '../decide.ts';
import { inStream } from '../fifo.ts';
import { list, millis, raw, type Sql, sql } from '../sql.ts';
import { type Found, storedOfRow, type Table } from '../table.ts';
import type { Tables } from '../tables.ts';
import { withUnitStart } from '../unit-starts.ts';
import { ownedBy, type Reader, readable } from './reader.ts';

const cursorIdOf = ({ consumer, stream }: ConsumerStream): string => cursorKeyOf(consumer, stream);
const byDueTime = (consumer: string) =>
  sql`t.consumer = ${storedName(consumer)} AND t.due_at IS NOT NULL ORDER BY t.due_at`;
const isBlocked = (of?: OfConsumer) => sql`t.blocked_at IS NOT NULL AND ${ownedBy(of)}`;
const byPlace = raw('ORDER BY t.stream, t.epoch, t.seq');

/** The records whose ids begin with `begin`, in order. */
function idRange(begin: string, afterId: string | undefined): Sql {
  const from = afterId === undefined ? sql`t.id >= ${begin}` : sql`t.id > ${afterId}`;
  return sql`${from} AND t.id < ${`${begin}${afterNames}`} AND t.record IS NOT NULL ORDER BY t.id`;
}

const withDueTime = <R>(table: Table<R>, dueMs: Sql): Table<R> => ({
  ...table,
  fields: (withBody) => sql`${table.fields(withBody)}, ${dueMs} AS due_ms`,
});

export function streamQueries(
  { run, some, first, page, byIds, count, waiting, consumers }: Reader,
  tables: Tables,
): StreamQueries {
  const { streams, cursors } = tables;
  // A sweep postpones a message by its column alone.
  const parked = withDueTime(tables.parked, millis('t.due_at'));
  const parkedRows = (where: Sql, limit: number) =>
    first(parked, sql`${where} ${byPlace}`, limit, postponedRowOf);
  return {
    async counters(prefix, limit, after) {
      const begin = prefix === '' ? '' : streamIdOf(prefix);
      const range = idRange(begin, after === undefined ? undefined : streamIdOf(after));
      return counterPageOf(await some(streams, range, limit, (found) => found));
    },
    async cursors(consumer, prefix, limit, after) {
      const begin = cursorPrefixOf(consumer, prefix);
      const range = idRange(begin, after === undefined ? undefined : cursorKeyOf(consumer, after));
      return cursorPageOf(await some(cursors, range, limit, (found) => found));
    },
    cursorConsumers: (limit, after) => consumers(cursors, limit, after),
    async progress(asked) {
      const ids = asked.map(cursorIdOf);
      const find = await byIds([cursors, ids]);
      return ids
        .map((id) => storedOfRow(find(cursors, id)))
        .map((cursor) => (cursor && isReadable(cursor.record) ? cursor : undefined));
    },
    async stream(asked, publishedAs = asked.stream) {
      const [counterId, cursorId] = [streamIdOf(publishedAs), cursorIdOf(asked)];
      const find = await byIds([streams, [counterId]], [cursors, [cursorId]]);
      const counter = find(streams, counterId);
      return {
        counter: counter && counterRowOf(counter),
        cursor: await withUnitStart(tables, cursorId, storedOfRow(find(cursors, cursorId))),
      };
    },
    async streamStarts(asked) {
      const ids = asked.map((one) => [streamIdOf(one.publishedAs), cursorIdOf(one)] as const);
      const find = await byIds(
        [streams, ids.map(([id]) => id)],
        [cursors, ids.map(([, id]) => id)],
      );
      const names = (field: keyof ConsumerStream) =>
        list(asked.map((one) => storedName(one[field])));
      const ofStream = sql`FROM ${parked.name} t WHERE t.consumer = s.consumer AND t.stream = s.stream`;
      const rows =
        await run(sql`SELECT s.n::text, (SELECT count(*) ${ofStream})::text AS count, lowest.*
        FROM unnest(${names('consumer')}, ${names('stream')}) WITH ORDINALITY s (consumer, stream, n),
        LATERAL (SELECT ${parked.fields(false)} ${ofStream} ${byPlace} LIMIT 1) lowest`);
      const byPosition = new Map(rows.map((row) => [Number(row.n) - 1, row]));
      const found = await Promise.all(
        ids.map(([, id]) => withUnitStart(tables, id, storedOfRow(find(cursors, id)))),
      );
      return asked.map(({ stream }, index) => {
        const [counterId = ''] = ids[index] ?? [];
        const [counter, row] = [find(streams, counterId), byPosition.get(index)];
        const lowest = readable(parked, row);
        return {
          stream,
          counter: counter && counterRowOf(counter),
          cursor: found[index],
          lowest: lowest && postponedRowOf(lowest),
          parked: Number(row?.count ?? 0),
        };
      });
    },
    async places(places) {
      const find = await byIds(
        [withDueTime(cursors, raw('NULL')), places.map(cursorIdOf)],
        [parked, places.map(parkedId)],
      );
      return places.map((place) => {
        const message = find(parked, parkedId(place));
        return {
          cursor: storedOfRow(find(cursors, cursorIdOf(place))),
          parked: message && postponedRowOf(message),
        };
      });
    },
    blocked: (limit, after, of) =>
      page(cursors, isBlocked(of), { blocked_at: 'time' }, limit, after, blockedRowOf),
    parkedFrom: ({ consumer, stream, epoch, seq }, limit) =>
      parkedRows(
        sql`${inStream(consumer, stream)} AND (t.epoch, t.seq) >= (${epoch}, ${seq})`,
        limit,
      ),
    parkedByStream: ({ consumer, stream }, limit) =>
      parkedRows(
        sql`t.consumer = ${storedName(consumer)} AND t.stream > ${storedName(stream)}`,
        limit,
      ),
    async parkedByDueTime(afterConsumer, limit) {
      const rows = await run(sql`SELECT consumer, stream FROM ${parked.name}
        WHERE consumer > ${storedName(afterConsumer)} AND due_at IS NOT NULL ORDER BY consumer, due_at LIMIT ${limit}`);
      return rows.map(({ consumer, stream }) => ({
        consumer: nameIn(consumer),
        stream: nameIn(stream),
      }));
    },
    countAllParked: (limit, of) =>
      count(parked, of ? byDueTime(of.consumer) : raw('true ORDER BY t.id'), limit),
    firstParkedAtMs: async (consumer) =>
      (await first(parked, byDueTime(consumer), 1, parkedRowOf))[0]?.parkedAtMs,
    countBlocked: (limit, of) =>
      waiting(cursors, raw('t.blocked_at'), sql`${isBlocked(of)} ORDER BY t.blocked_at`, limit),
    countParked: ({ consumer, stream }, limit) =>
      count(parked, sql`${inStream(consumer, stream)} ${byPlace}`, limit),
  };
}

const postponedRowOf = (found: Found<Parked>) => ({
  ...parkedRowOf(found),
  dueAtMs: Math.round(Number(found.row.due_ms)),
});
