import { malformed, rethrowUnless } from '../../../core/errors.ts';
import { tryParseJson } from '../../../core/json.ts';
import { consumerIn, encodeName } from '../../../core/message.ts';
import { afterNames } from '../../../core/names.ts';
import type { Count, OfConsumer, ReadSummary, RowPage, Waiting } from '../../store/inspection.ts';
import { countUpTo, cursorPrefixOf } from '../../store/rows.ts';
import type { Row } from '../connection/driver.ts';
import { nameIn } from '../decide.ts';
import type { Server } from '../server.ts';
import { always, joined, millis, raw, type Sql, sql } from '../sql.ts';
import { type Found, hasId, type Table } from '../table.ts';

export type Reader = ReturnType<typeof createReader>;
type AnyTable = Pick<Table<never>, 'tableName' | 'name' | 'fields'>;
type RowOf<R, Out> = (found: Found<R>) => Out | undefined;

/**
 * How a page cursor holds a column's value: as text that matches `pattern`. A time is in
 * microseconds, so it is exact.
 */
const keyTypes = {
  text: {
    pattern: /^[^\0]*$/,
    select: (column: string) => `t.${column}`,
    value: (text: string) => sql`${text}`,
  },
  bigint: {
    pattern: /^-?\d{1,18}$/,
    select: (column: string) => `t.${column}::text`,
    value: (text: string) => sql`${text}::bigint`,
  },
  time: {
    pattern: /^\d{1,18}$/,
    select: (column: string) => `(extract(epoch FROM t.${column}) * 1000000)::bigint::text`,
    value: (text: string) => sql`(${text} || ' microseconds')::interval + 'epoch'::timestamptz`,
  },
};
type KeyType = keyof typeof keyTypes;

/**
 * Runs the queries of one inspection, counts the rows that they return and tracks the server's
 * clock. Each query throws STORE_UNAVAILABLE.
 */
export function createReader(server: Server) {
  const { clock } = server;
  let reads = 0;
  let storeMs: number | undefined;
  const nowMs = () => storeMs ?? clock.nowMs();

  async function run(statement: Sql): Promise<readonly Row[]> {
    const rows = await server.run(statement);
    reads += rows.length;
    if (rows[0]?.now) storeMs = Math.max(storeMs ?? 0, Math.floor(Number(rows[0].now)));
    return rows;
  }

  const rowsIn = <R, Out>(table: Table<R>, rows: readonly Row[], rowOf: RowOf<R, Out>): Out[] =>
    rows.flatMap((row) => {
      const found = readable(table, row);
      return (found && rowOf(found)) ?? [];
    });

  /** @param rest the clauses between `WHERE` and `LIMIT` */
  const select = <R>({ name, fields }: Table<R>, rest: Sql, limit: number) =>
    run(sql`SELECT ${fields(false)} FROM ${name} t WHERE ${rest} LIMIT ${limit}`);

  /** The first rows of a query, without those for which `rowOf` returns nothing. */
  const first = async <R, Out>(table: Table<R>, rest: Sql, limit: number, rowOf: RowOf<R, Out>) =>
    rowsIn(table, await select(table, rest, limit), rowOf);

  async function some<R, Out>(table: Table<R>, rest: Sql, limit: number, rowOf: RowOf<R, Out>) {
    const rows = await select(table, rest, limit + 1);
    return { rows: rowsIn(table, rows.slice(0, limit), rowOf), isMore: rows.length > limit };
  }

  /** @param order the columns of an index; the id follows them */
  async function page<R, Out>(
    table: Table<R>,
    where: Sql,
    order: Record<string, KeyType>,
    limit: number,
    after: string | undefined,
    rowOf: RowOf<R, Out>,
  ): Promise<RowPage<Out>> {
    const keys = Object.entries<KeyType>({ ...order, id: 'text' });
    const columns = raw(keys.map(([column]) => `t.${column}`).join(', '));
    const behind =
      after === undefined ? always : sql`(${columns}) > (${joined(decodePageCursor(after, keys))})`;
    const cursor = raw(
      `json_build_array(${keys.map(([column, type]) => keyTypes[type].select(column)).join(', ')})::text`,
    );
    const rows =
      await run(sql`SELECT ${table.fields(false)}, ${cursor} AS page_cursor FROM ${table.name} t
      WHERE ${where} AND ${behind} ORDER BY ${columns} LIMIT ${limit + 1}`);
    const next = (rows.length > limit && rows[limit - 1]?.page_cursor) || undefined;
    return { rows: rowsIn(table, rows.slice(0, limit), rowOf), next, isMore: next !== undefined };
  }

  /**
   * The rows of several tables by id, from one snapshot.
   * @returns a function that looks up one of the rows
   */
  async function byIds(...asked: [table: AnyTable, ids: readonly string[]][]) {
    const selects = asked.flatMap(([{ tableName, name, fields }, ids]) =>
      ids.length === 0
        ? []
        : sql`SELECT ${tableName} AS source, ${fields(false)} FROM ${name} t WHERE ${hasId(ids)}`,
    );
    const rows = selects.length === 0 ? [] : await run(joined(selects, ' UNION ALL '));
    const byName = new Map(rows.map((row) => [`${row.source}/${nameIn(row.id)}`, row]));
    return <R>(table: Table<R>, id: string) =>
      readable(table, byName.get(`${table.tableName}/${id}`));
  }

  /**
   * @param rest with an `ORDER BY` that an index serves, so that no plan reads more than the limit
   */
  async function count({ name }: AnyTable, rest: Sql, limit: number): Promise<Count> {
    const [row] = await run(
      sql`SELECT count(*)::text AS count FROM (SELECT FROM ${name} t WHERE ${rest} LIMIT ${limit + 1}) counted`,
    );
    return countUpTo(limit, Number(row?.count));
  }

  /** Like `count`, with the earliest value of a time column among the counted rows. */
  async function waiting(
    { name }: AnyTable,
    since: Sql,
    rest: Sql,
    limit: number,
  ): Promise<Waiting> {
    const [row] = await run(
      sql`SELECT count(*)::text AS count, ${millis('min(since)')} AS since_ms
        FROM (SELECT ${since} AS since FROM ${name} t WHERE ${rest} LIMIT ${limit + 1}) counted`,
    );
    const counted = Number(row?.count);
    const sinceMs = counted > 0 ? Math.floor(Number(row?.since_ms)) : undefined;
    return { ...countUpTo(limit, counted), sinceMs };
  }

  /** Ids begin with the consumer, so this jumps from one consumer to the next. */
  async function consumers(
    { name }: AnyTable,
    limit: number,
    after?: string,
  ): Promise<readonly string[]> {
    const from =
      after === undefined ? '' : `${encodeName(after, 'the consumer')}${afterNames}${afterNames}`;
    const rows = await run(sql`WITH RECURSIVE firsts AS (
        (SELECT id FROM ${name} WHERE id > ${from} ORDER BY id LIMIT 1)
        UNION ALL SELECT next.id FROM firsts, LATERAL (SELECT t.id FROM ${name} t
          WHERE t.id > greatest(firsts.id, split_part(firsts.id, '~', 1) || '~~') ORDER BY t.id LIMIT 1) next
      ) SELECT id FROM firsts LIMIT ${limit}`);
    return rows.flatMap(({ id }) => consumerIn(nameIn(id)) ?? []);
  }

  async function fetchNowMs(): Promise<number> {
    if (storeMs === undefined) await run(sql`SELECT ${millis(clock.now())} AS now`);
    return nowMs();
  }

  const summary = (): ReadSummary => ({ reads, nowMs: nowMs(), lacksIndex: false });
  return { run, some, first, page, byIds, count, waiting, consumers, nowMs, fetchNowMs, summary };
}

/** A row that is not a record must not hide a page's other rows. */
export function readable<R>(table: Table<R>, row: Row | undefined): Found<R> | undefined {
  try {
    return table.found(row);
  } catch (error) {
    rethrowUnless(error, 'RECORD_UNREADABLE');
    return undefined;
  }
}

/** @throws MALFORMED_MESSAGE for a string that no page returned */
function decodePageCursor(after: string, keys: [string, KeyType][]): Sql[] {
  const parts = tryParseJson(after);
  const refuse = () => {
    throw malformed('invalid page cursor');
  };
  if (!Array.isArray(parts) || parts.length !== keys.length) return refuse();
  return keys.map(([, type], index) => {
    const [part, { pattern, value }] = [parts[index], keyTypes[type]];
    return typeof part === 'string' && pattern.test(part) ? value(part) : refuse();
  });
}

/** Not a range of ids, for which the planner might read all of the consumer's rows. */
export const ownedBy = (of?: OfConsumer): Sql =>
  of ? sql`strpos(t.id, ${cursorPrefixOf(of.consumer, '')}) = 1` : always;
