import { memoized } from '../../core/lazy.ts';
import { encodeName, hash, type Message } from '../../core/message.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { streamInId } from '../../core/stream-id.ts';
import { type Cursor, isHeldByUnit } from '../../fifo/cursor.ts';
import {
  type CursorWrite,
  type FifoStore,
  type Parked,
  parkedId,
  parkedIdsFrom,
  type StreamPosition,
} from '../../fifo/store.ts';
import { durably } from './connection/durability.ts';
import { sqlState, sqlStateOf, storedName } from './decide.ts';
import { watchingParked } from './due.ts';
import { extendedRecordStore, recordStoreOver, sharePuts } from './records.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { always, instant, list, millis, raw, type Sql, sql } from './sql.ts';
import {
  hasId,
  isUntouchedRow,
  newVersion,
  storedOfRow,
  unreadBytesOf,
  type Write,
} from './table.ts';
import type { Tables } from './tables.ts';
import { withUnitStart } from './unit-starts.ts';

/** Streams whose lowest parked message one query reads. */
const streamsAtOnce = 100;

export const inStream = (consumer: string, stream: string): Sql =>
  sql`t.consumer = ${storedName(consumer)} AND t.stream = ${storedName(stream)}`;

const writeOf = ({ message: { deliveryAttempt: _, ...message }, ...parked }: Parked) =>
  ({ id: parkedId(parked), record: { ...parked, message } as Parked, keepMs: 'forever' }) as const;

/** @throws RECORD_UNREADABLE */
function messageOf(parked: Parked): Message {
  refuseUnreadable(parked, 'a parked message');
  return {
    ...parked.message,
    publishTimeMs: parked.message.publishTimeMs,
    deliveryAttempt: undefined,
  };
}

/**
 * Above READ COMMITTED, deleting a row that has changed since the snapshot fails the transaction. Every
 * sweep postpones a parked message, so a long handler would never commit. A sweep deletes such a row later.
 */
const deletesWithoutConflict = sql`(current_setting('transaction_isolation') = 'read committed' OR ${isUntouchedRow})`;

/**
 * Adds changes of parked messages to a write of cursors. They apply only if a cursor is written.
 * @returns the members of a `WITH` clause, of which `written` has the written cursors
 */
export function withParking(
  { parked }: Tables,
  write: Sql,
  { unpark, park }: Pick<CursorWrite, 'unpark' | 'park'>,
): Sql {
  const isWritten = raw('EXISTS (SELECT FROM written)');
  const ids = unpark.map(parkedId).filter((id) => !park || id !== parkedId(park));
  const mayDelete = sql`${isWritten} AND ${deletesWithoutConflict}`;
  const unparking =
    ids.length > 0 ? sql`, unparked AS (${parked.remove(ids, mayDelete)})` : raw('');
  const parking = park
    ? sql`, parked AS (${parked.insert([writeOf(park)], newVersion(), 'replace', isWritten)})`
    : raw('');
  return sql`written AS (${write})${unparking}${parking}`;
}

type UnparkingWrite = Write<Cursor> & Pick<CursorWrite, 'unpark'>;

/** Deletes the parked messages of each cursor that a shared statement has written. */
function unparkingEach({ parked }: Tables, writes: readonly UnparkingWrite[]): Sql {
  const ids = writes.flatMap(({ unpark }) => unpark.map(parkedId));
  if (ids.length === 0) return raw('');
  const cursorIds = writes.flatMap(({ id, unpark }) => unpark.map(() => storedName(id)));
  const isWritten = sql`t.id IN (SELECT u.id FROM unnest(${list(ids)}, ${list(cursorIds)}) AS u (id, cursor_id)
    JOIN put ON put.id = u.cursor_id)`;
  return sql`, unparked AS (${parked.remove(ids, isWritten)})`;
}

/**
 * Cursors in the table `cursors`, and waiting messages in `parked`, whose due time is the column
 * `due_at`.
 */
export function postgresFifoStore(server: Server, tables: Tables): FifoStore {
  const { run } = server;
  const { cursors, parked } = tables;
  const createParked = sharePuts(server, parked);
  const putCursor = sharePuts(server, cursors, (writes: readonly UnparkingWrite[]) =>
    unparkingEach(tables, writes),
  );
  const cursorsUnparking = (unpark: CursorWrite['unpark']) =>
    recordStoreOver(server, cursors, (write) => putCursor({ ...write, unpark }));
  const plain = cursorsUnparking([]);
  const records: typeof plain = {
    get: (key) => plain.get(key).then((cursor) => withUnitStart(tables, key, cursor)),
    // A unit may lock a free cursor after it was read, and its row keeps the expected version.
    put: (key, record, expected, keepMs) =>
      plain.put(key, record, expected, keepMs).catch(async (error: unknown) => {
        const found = sqlStateOf(error) === sqlState.lockNotAvailable && (await plain.get(key));
        if (!found || !isHeldByUnit(found.record)) throw error;
        return { conflict: { ...found, version: 'locked' } };
      }),
  };
  const hasVersion = (seen: string | undefined) =>
    seen === undefined ? always : sql`t.version::text = ${seen}`;

  /**
   * The lowest parked message of each stream after `after`. It jumps from stream to stream, so a
   * backlog costs nothing.
   */
  const heads = async (consumer: string, after: string) => {
    const lowestAfter = (stream: Sql) => sql`SELECT t.id, t.stream FROM ${parked.name} t
      WHERE t.consumer = ${storedName(consumer)} AND t.stream > ${stream} ORDER BY t.stream, t.epoch, t.seq LIMIT 1`;
    const rows = await run(sql`WITH RECURSIVE heads AS (
        (${lowestAfter(sql`${storedName(after)}`)})
        UNION ALL SELECT next.* FROM heads, LATERAL (${lowestAfter(raw('heads.stream'))}) next
      ) SELECT ${parked.fields(false)}, ${millis('t.due_at')} AS due_ms FROM ${parked.name} t
      WHERE t.id = ANY (ARRAY(SELECT id FROM heads LIMIT ${streamsAtOnce})) ORDER BY t.stream`);
    return rows
      .flatMap((row) => parked.found(row) ?? [])
      .map(({ record, row }) => ({
        ...placeOf(record),
        ...(record.v && { v: record.v }),
        dueAtMs: Math.round(Number(row.due_ms)),
      }));
  };

  /** Each limit has its own name in a shared statement, and so its own prepared statements. */
  const parkedUpTo = memoized((maxBytes: number): typeof parked => ({
    ...parked,
    fields: () => parked.fieldsUpTo(maxBytes),
    tableName: `${parked.tableName} up to ${maxBytes}`,
  }));

  const withoutBodies = { ...parkedUpTo(0), hasMessages: false };

  const look = async (source: typeof parked, cursorKey: string, place: StreamPosition) => {
    const id = parkedId(place);
    const { row } = await server.read([
      [cursors, [cursorKey]],
      [source, [id]],
    ]);
    const stored = storedOfRow(cursors.found(row(cursors, cursorKey)));
    const cursor = await withUnitStart(tables, cursorKey, stored);
    const unreadBytes = unreadBytesOf(row(source, id));
    if (unreadBytes !== undefined) return { cursor, parked: undefined, unreadBytes };
    const there = parked.found(row(source, id));
    return { cursor, parked: there && messageOf(there.record), parkedVersion: there?.version };
  };

  const ahead = async (source: typeof parked, place: StreamPosition, limit: number) => {
    const ids = parkedIdsFrom(place, limit);
    const { row } = await server.read([[source, ids]]);
    const messages: Message[] = [];
    for (const id of ids) {
      const unreadBytes = unreadBytesOf(row(source, id));
      if (unreadBytes !== undefined) return { messages, unreadBytes };
      const found = parked.found(row(source, id));
      if (!found || !isReadable(found.record)) break;
      messages.push(messageOf(found.record));
    }
    return { messages };
  };

  async function* dueHeads(consumer: string, nowMs: number, after: string, until?: string) {
    for (let last = after; ;) {
      const page = await heads(consumer, last);
      for (const head of page) {
        if (until !== undefined && Buffer.compare(Buffer.from(head.stream), Buffer.from(until)) > 0)
          return;
        last = head.stream;
        if (head.dueAtMs <= nowMs) yield head;
      }
      if (page.length < streamsAtOnce) return;
    }
  }

  return {
    ...records,
    beside(change) {
      if (!change.park) return change.unpark.length > 0 ? cursorsUnparking(change.unpark) : records;
      return extendedRecordStore(
        server,
        cursors,
        (write) => sql`WITH ${withParking(tables, write, change)} SELECT id FROM written`,
      );
    },

    async park(message) {
      const write = writeOf(message);
      for (;;) {
        if (await createParked(write)) return undefined;
        // This duplicate also needs the row, so change its version: another worker may be about to
        // delete the old version.
        const [row] = await run(sql`UPDATE ${parked.name} t SET version = ${newVersion()}::uuid
          WHERE ${hasId([write.id])} AND ${defaultLockTimeout} AND ${durably} RETURNING ${parked.fields()}`);
        const there = parked.found(row);
        if (there) return messageOf(there.record);
      }
    },

    async unpark(place, seen) {
      await run(
        parked.remove([parkedId(place)], sql`${hasVersion(seen)} AND ${defaultLockTimeout}`),
      );
    },

    async isParked(place) {
      const id = parkedId(place);
      return (await server.read([[withoutBodies, [id]]])).row(withoutBodies, id) !== undefined;
    },
    look: (cursorKey, place) => look(parked, cursorKey, place),
    lookUpTo: (cursorKey, place, maxBytes) => look(parkedUpTo(maxBytes), cursorKey, place),
    ahead: async (place, limit) => (await ahead(parked, place, limit)).messages,
    aheadUpTo: (place, limit, maxBytes) => ahead(parkedUpTo(maxBytes), place, limit),

    async *due(consumer, nowMs, after) {
      // Ids begin with a hash of the stream, so starting at a hash of the current time picks an
      // arbitrary stream.
      const [any] =
        await run(sql`SELECT (SELECT record FROM ${parked.name} WHERE id >= ${hash(String(nowMs))} ORDER BY id LIMIT 1) AS record
        FROM ${parked.name} WHERE consumer = ${storedName(consumer)} AND due_at <= ${instant(nowMs)} ORDER BY due_at LIMIT 1`);
      if (!any) return;
      const start = after ?? parked.found(any)?.record.stream ?? '';
      yield* dueHeads(consumer, nowMs, start);
      if (after === undefined && start !== '') yield* dueHeads(consumer, nowMs, '', start);
    },

    async lowest(consumer, stream) {
      const [found] = await parked.select(
        sql`${inStream(consumer, stream)} ORDER BY t.epoch, t.seq LIMIT 1`,
        { withBody: false },
      );
      return found && { ...placeOf(found.record), parkedAtMs: found.record.parkedAtMs };
    },

    async lowestFrom({ consumer, stream, epoch, seq }) {
      const [found] = await parked.select(
        sql`${inStream(consumer, stream)} AND (t.epoch, t.seq) >= (${epoch}, ${seq}) ORDER BY t.epoch, t.seq LIMIT 1`,
        { withBody: false },
      );
      return found && placeOf(found.record);
    },

    async postpone(place, dueAtMs, seen) {
      await run(sql`UPDATE ${parked.name} t SET due_at = ${instant(dueAtMs)}, version = ${newVersion()}::uuid
        WHERE ${hasId([parkedId(place)])} AND ${hasVersion(seen)} AND ${defaultLockTimeout} AND ${durably}`);
    },

    waiting: (consumer, stream) => parked.count(inStream(consumer, stream)),

    watchParked: watchingParked(server, parked),
    pollsWatches: true,

    async endTransaction(cursorKey) {
      // On PGlite, the transaction is in this session and blocks no write.
      const holders = sql`FROM ${cursors.name} t JOIN pg_catalog.pg_locks l ON l.transactionid = t.xmax
        WHERE ${hasId([cursorKey])} AND l.mode = 'ExclusiveLock' AND l.pid <> pg_backend_pid()`;
      try {
        await run(
          sql`SELECT pg_terminate_backend(pid)::text FROM (SELECT l.pid ${holders} OFFSET 0) holder`,
        );
        return undefined;
      } catch (error) {
        if (sqlStateOf(error) !== sqlState.denied) throw error;
        const [{ pid } = {}] = await run(sql`SELECT l.pid::text ${holders}`);
        return pid
          ? `this role may not end it; run SELECT pg_terminate_backend(${pid}) as the worker's role, or stop the worker`
          : undefined;
      }
    },

    async blockedStreams(consumer) {
      const scope = `${encodeName(consumer, 'the consumer')}~`;
      const found = await cursors.select(
        sql`t.blocked_at IS NOT NULL AND left(t.id, ${scope.length}::int) = ${scope}`,
      );
      return found.map((one) => ({
        stream: streamInId(one.id) ?? '',
        cursor: storedOfRow(one),
      }));
    },
  };
}

const placeOf = ({ consumer, stream, epoch, seq }: StreamPosition): StreamPosition => ({
  consumer,
  stream,
  epoch,
  seq,
});
