import type { RecordStore, Revised } from '../../core/ports.ts';
import {
  decideBodyChange,
  endedMeanwhile,
  ownBodyOf,
} from '../../failures/dead-letters/decide-body.ts';
import type {
  BodyHolder,
  DeadLetterQuery,
  DeadLetterRecord,
  DeadLetterStore,
  RetryOwner,
} from '../../failures/dead-letters/store.ts';
import type { RetryRecord, RetryStore } from '../../failures/retries/store.ts';
import { droppingBody, keepingBody } from './bodies.ts';
import { shareStatements } from './connection/shared-statements.ts';
import { storedName } from './decide.ts';
import { dueByOwner } from './due.ts';
import { notifyingRecordStore, shareRemovals } from './records.ts';
import type { Server } from './server.ts';
import { instant, joined, list, raw, type Sql, sql } from './sql.ts';
import { type Found, hasId, storedOfRow, type Table } from './table.ts';
import type { Tables } from './tables.ts';

const listed = <R>(found: Found<R>) => ({ ...storedOfRow(found), id: found.id });

/** The records of a table in which those that are `isWork` wait for their due time. */
function waitingRecords<R extends Revised & RetryOwner & BodyHolder & { readonly dueAtMs: number }>(
  server: Server,
  tables: Tables,
  table: Table<R>,
  isWork: (record: R) => boolean,
) {
  const { expect, ...queries } = dueByOwner(server, table);
  const { get, put } = notifyingRecordStore(server, table, isWork);
  const records: RecordStore<R> = {
    get,
    put(id, record, ...rest) {
      if (isWork(record)) expect(record);
      const change = decideBodyChange(record, ...rest, server.clock.nowMs());
      if (!change) return put(id, record, ...rest);
      const { keep, drop, isNew } = change;
      const checking = async () => {
        if (isNew && keep && (await tables.payloads.count(hasId([keep.id]))) === 0)
          throw endedMeanwhile(id);
      };
      const also = sql`${droppingBody(tables, drop)}${keepingBody(server, tables, change)}`;
      return checking().then(() =>
        notifyingRecordStore(server, table, isWork, also).put(id, record, ...rest),
      );
    },
  };
  return { records, ...queries };
}

/**
 * Messages that wait for a retry, the timers of streams, and the tasks of delayed messages, in the
 * table `retries`.
 */
export function postgresRetryStore(server: Server, tables: Tables): RetryStore {
  const { retries } = tables;
  const isWork = ({ runId }: RetryRecord) => runId === '';
  const { records, due, nextDueAtMs, watch } = waitingRecords(server, tables, retries, isWork);
  const remove = shareRemovals(server, retries);
  return {
    ...records,
    nextDueAtMs,
    watch,
    pollsWatches: true,
    nowMs: server.clock.nowMs,
    due: (owner, limit, fromMs) => due(owner, server.clock.start(), limit, fromMs),
    async remove(id, version, message) {
      const body = ownBodyOf(message);
      const deleting = async () => {
        if (!body) return remove({ id, version });
        const row = retries.remove([id], sql`t.version::text = ${version}`);
        const both = sql`WITH written AS (${row})${droppingBody(tables, body)} TABLE written`;
        return (await server.run(both)).length > 0;
      };
      // Once the row is deleted, no process will revisit it. So retry after a lost response: the
      // caller needs a result to do its follow-up work.
      return deleting().catch(deleting);
    },
    async endOf(queue, end) {
      const order = raw(end === 'first' ? 'ASC' : 'DESC');
      const rest = sql`t.queue = ${storedName(queue)} ORDER BY t.position ${order} LIMIT 1`;
      return (await retries.select(rest)).map(listed)[0];
    },
  };
}

const columnOf: Readonly<Record<keyof DeadLetterQuery, string>> = {
  state: 'state',
  consumer: 'consumer',
  subscription: 'subscription',
  key: 'key',
  stream: 'stream',
  reason: 'reason',
  errorName: 'error_name',
  errorCode: 'error_code',
  batch: 'batch',
};

export function matching(query: DeadLetterQuery): Sql {
  // A key has few dead letters. The concatenation keeps the planner from the other indexes.
  const unindexed = query.key === undefined ? '' : " || ''";
  const conditions = Object.entries(columnOf).flatMap(([member, column]) => {
    const value = query[member as keyof DeadLetterQuery];
    const expression = raw(member === 'key' ? column : column + unindexed);
    return value === undefined ? [] : sql`t.${expression} = ${storedName(value)}`;
  });
  return joined(conditions, ' AND ');
}

type Page = { readonly query: DeadLetterQuery; readonly limit: number; readonly after: string };

/** Concurrent lookups by key share a statement. Only those that may have a result read their page. */
function readingPages(server: Server, table: Table<DeadLetterRecord>): DeadLetterStore['page'] {
  const read = async ({ query, limit, after }: Page) => {
    const rest = sql`${matching(query)} AND t.id > ${storedName(after)} ORDER BY t.id LIMIT ${limit}`;
    return (await table.select(rest)).map(listed);
  };
  const readOfKey = shareStatements(server.queue, {
    sizeOf: () => ({ items: 1, bytes: 0 }),
    sendAlone: read,
    async sendTogether(pages) {
      const column = (name: keyof DeadLetterQuery) =>
        list(pages.map(({ query }) => storedName(query[name] ?? '')));
      const counts = await server.run(sql`SELECT (SELECT count(*) FROM ${table.name} t
          WHERE t.key = r.key AND t.state || '' = r.state AND t.consumer || '' = r.consumer)::text AS count
        FROM unnest(${column('key')}, ${column('state')}, ${column('consumer')}) WITH ORDINALITY AS r (key, state, consumer, n) ORDER BY r.n`);
      return counts.map(({ count }) => (count === '0' ? { response: [] } : 'alone'));
    },
  });
  return (query, limit, after = '') =>
    (query.key && query.consumer ? readOfKey : read)({ query, limit, after });
}

/** Dead letters in the table `dead_letters`. */
export function postgresDeadLetterStore(server: Server, tables: Tables): DeadLetterStore {
  const { deadLetters } = tables;
  const isWork = ({ state, runId }: DeadLetterRecord) => state === 'retrying' && runId === '';
  const { records, due, watch } = waitingRecords(server, tables, deadLetters, isWork);
  return {
    ...records,
    watch,
    pollsWatches: true,
    due: (owner, nowMs, limit, fromMs) => due(owner, instant(nowMs), limit, fromMs),
    page: readingPages(server, deadLetters),
    count: async (query) => deadLetters.count(matching(query)),
  };
}
