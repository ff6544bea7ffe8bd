import { randomUUID } from 'node:crypto';
import { ToolkitError } from '../../core/errors.ts';
import { tryParseJson } from '../../core/json.ts';
import { asBuffer } from '../../core/message.ts';
import type { Stored, Version } from '../../core/ports.ts';
import type { Written } from '../store/inspection.ts';
import type { Row } from './connection/driver.ts';
import { durably } from './connection/durability.ts';
import { nameIn, storedName } from './decide.ts';
import type { Server } from './server.ts';
import {
  always,
  joined,
  lines,
  list,
  millis,
  named,
  prepared,
  type RunStatement,
  raw,
  type Sql,
  sql,
} from './sql.ts';

/** A column that is derived from the record, for an index. A `time` is given in ms. */
export type Column<R> =
  | readonly ['text', (record: R) => string | null]
  | readonly ['bigint' | 'time', (record: R) => number | null];

export type TableShape<R> = {
  readonly name: string;
  readonly columns?: Readonly<Record<string, Column<R>>>;
  /** Whether `lock` is used. It leaves rows without a record, which count as absent. */
  readonly isLocked?: boolean;
  /** For records whose lease a row lock replaces: a condition on `t.record` that a run holds it. */
  readonly isHeld?: string;
  /** For records that a unit writes without a claim: the claim that its row lock stands for. */
  readonly lockedAs?: (record: R) => R;
  /** Converts between a record and its stored form, if they differ. */
  readonly codec?: { jsonOf(record: R): string; restored(stored: R): R };
  /**
   * For records that state their own lifetime. Rows with the same expiry share an index entry, and an
   * update that keeps the expiry need not write an index.
   */
  readonly roundsExpiry?: boolean;
};

/** A record to write. An update needs `expected`. */
export type Write<R> = {
  readonly id: string;
  readonly record: R;
  readonly keepMs: number | 'forever';
  readonly expected?: Version | undefined;
};

/** `named`: in a template, the one row that has the table's name. See `valuesOf`. */
export type Writes<R> = readonly Write<R>[] | 'named';

/**
 * What an insert does to a record that exists. `extend` replaces it, and keeps the later expiry.
 */
type OnConflict = 'skip' | 'replace' | 'extend' | 'fail';

/** A row as it was read. `preciseMs` has its timestamps with microseconds. */
export type Found<R> = Stored<R> &
  Written & { readonly id: string; readonly preciseMs: Written; readonly row: Row };

export type Table<R> = ReturnType<typeof createTable<R>>;

/** About 8,000 years, within the range of `timestamptz`. A row that is kept longer has no expiry. */
const longestKeepMs = 2.5e14;

/** Rounds up to ten minutes, unless the row is kept for less than a day. */
const roundedUp = (expiry: Sql): Sql =>
  sql`CASE WHEN r.keep_ms::float8 < 86400000 THEN ${expiry} ELSE to_timestamp(ceil(date_part('epoch', ${expiry}) / 600) * 600) END`;

export const newVersion = (): Version => randomUUID();

/**
 * Statements for one table of records (**wire**, `docs/internals/protocol.md`). A record is JSON in
 * a `text` column, because `jsonb` rejects NUL; the bytes of its `message.data` are in `body`.
 * Statements that write take any number of rows, and return the ids that they wrote.
 */
export function createTable<R>(
  server: Server,
  {
    name: tableName,
    columns = {},
    isLocked = false,
    isHeld,
    lockedAs,
    codec,
    roundsExpiry,
  }: TableShape<R>,
) {
  const { clock } = server;
  const name = server.name(tableName);
  const derived = Object.entries(columns);
  const written = [
    'version',
    'record',
    'body',
    'written_at',
    'expires_at',
    ...Object.keys(columns),
  ];

  const writtenNames = raw(written.join(', '));
  const givenNames = ['id', 'expected', 'record', 'body', 'keep_ms', ...Object.keys(columns)];
  const casts = derived.map(([column, [type]]) => raw(castOf(`r.${column}`, type)));
  // These records make nothing due.
  const isCounted = !['dedup', 'duplicates', 'lateness', 'services'].includes(tableName);

  /** The values of `givenNames`, for one row. */
  const valuesOf = ({ id, record, keepMs, expected }: Write<R>) => {
    if (isCounted) server.changes.countWrite();
    const { json, body } = codec ? { json: codec.jsonOf(record), body: null } : encode(record);
    const values: Record<string, string | null> = {
      id: storedName(id),
      expected: expected === undefined ? null : storedName(expected),
      record: json,
      body,
      keep_ms: keepMs === 'forever' || keepMs > longestKeepMs ? null : String(keepMs),
    };
    for (const [column, [, read]] of derived) values[column] = textOfColumn(read(record));
    return values;
  };

  // The planner folds one row of plain values into the statement, which is cheaper than planning
  // `unnest`.
  const oneRow = (parameterOf: (column: string) => Sql) =>
    sql`(SELECT ${joined(givenNames.map(parameterOf))})`;

  const rowsOf = (writes: Writes<R>): Sql => {
    if (writes === 'named') return oneRow((column) => named(tableName, column));
    const rows = writes.map(valuesOf);
    if (rows.length === 1) return oneRow((column) => sql`${rows[0]?.[column] ?? null}`);
    const arrayOf = (column: string) =>
      column === 'record'
        ? lines(rows.map(({ record }) => record ?? ''))
        : columnList(rows.map((row) => row[column] ?? null));
    return sql`unnest(${joined(givenNames.map(arrayOf))})`;
  };

  const relationNames = raw(givenNames.join(', '));
  /** The rows as a relation `r`, and the expressions for the columns `written`. */
  const given = (rows: Sql, version: Sql | Version) => {
    const now = clock.now();
    const expiry = sql`${now} + r.keep_ms::float8 * interval '1 ms'`;
    const common = sql`${version}::uuid, r.record, decode(r.body, 'base64'), ${now}, ${roundsExpiry ? roundedUp(expiry) : expiry}`;
    return { from: sql`${rows} AS r (${relationNames})`, values: [common, ...casts], now };
  };

  const replacing = `DO UPDATE SET ${written.map((column) => `${column} = excluded.${column}`).join(', ')}`;
  const conflictClauses: Record<OnConflict, string> = {
    fail: '',
    replace: `ON CONFLICT (id) ${replacing}`,
    extend: `ON CONFLICT (id) ${replacing.replace('excluded.expires_at', 'greatest(t.expires_at, excluded.expires_at)')}`,
    skip: `ON CONFLICT (id) ${isLocked ? `${replacing} WHERE t.record IS NULL` : 'DO NOTHING'}`,
  };

  /**
   * `RowLocks`: a locked record counts as just written. The result is null if it needs `lockedAs`.
   * Reading `pg_locks` is costly, so it comes last. A row that was locked and then written keeps the
   * id of that transaction as its `xmax`.
   */
  const writtenAt = (): Sql =>
    isHeld === undefined
      ? raw('t.written_at')
      : sql`CASE WHEN t.xmax::text = '0' THEN t.written_at
          WHEN CASE WHEN ${raw(isHeld)}
            THEN t.written_at + substring(t.record FROM '"leaseMs":([0-9]+)')::float8 * interval '0.5 ms' > ${clock.now()}
            ELSE ${raw(lockedAs ? 't.xmax = t.xmin' : 'true')} END THEN t.written_at
          WHEN NOT EXISTS (SELECT FROM pg_catalog.pg_locks l WHERE l.transactionid = t.xmax AND l.mode = 'ExclusiveLock') THEN t.written_at
          WHEN ${raw(isHeld)} THEN ${clock.now()} END`;

  /** The select list that `found` reads, of the alias `t`. */
  const fields = (withBody = true): Sql =>
    fieldsWith(raw(withBody ? "encode(t.body, 'base64')" : 'NULL'));
  const fieldsWith = (body: Sql): Sql =>
    sql`t.id, t.version::text, t.record, ${body} AS body,
      ${millis('t.created_at')} AS created_ms, ${millis(writtenAt())} AS written_ms, ${millis(clock.now())} AS now`;

  /** @throws RECORD_UNREADABLE */
  const found = (row: Row | undefined): Found<R> | undefined => {
    if (!row?.record) return undefined;
    const writtenAtMs = Number(row.written_ms ?? row.now);
    const preciseMs = { createdAtMs: Number(row.created_ms), writtenAtMs };
    const stored = decode<R>(tableName, row);
    const record = lockedAs && row.written_ms === null ? lockedAs(stored) : stored;
    return {
      id: nameIn(row.id),
      record: codec?.restored(record) ?? record,
      version: row.version ?? '',
      preciseMs,
      row,
      createdAtMs: Math.floor(preciseMs.createdAtMs),
      writtenAtMs: Math.floor(preciseMs.writtenAtMs),
      nowMs: Math.floor(Number(row.now)),
    };
  };

  /** @param rest the clauses after `WHERE`, with the alias `t` */
  const select = async (
    rest: Sql,
    { run = server.run, withBody = true }: { run?: RunStatement; withBody?: boolean } = {},
  ): Promise<Found<R>[]> =>
    (await run(sql`SELECT ${fields(withBody)} FROM ${name} t WHERE ${rest}`)).flatMap(
      (row) => found(row) ?? [],
    );

  return {
    tableName,
    name,
    fields,
    /** Like `fields`. A larger body is replaced by its size, which `unreadBytesOf` reads. */
    fieldsUpTo: (maxBytes: number): Sql =>
      fieldsWith(
        sql`CASE WHEN octet_length(t.body) > ${maxBytes}::int THEN '#' || octet_length(t.body) ELSE encode(t.body, 'base64') END`,
      ),
    found,
    select,
    count: async (condition: Sql) =>
      Number(
        (await server.run(sql`SELECT count(*)::text AS count FROM ${name} t WHERE ${condition}`))[0]
          ?.count,
      ),
    hasMessages: ['parked', 'outbox', 'delays', 'retries', 'dead_letters'].includes(tableName),

    /**
     * The records of these ids, in their order, read in a transaction. `Server.read` reads outside
     * one.
     */
    async read(ids: readonly string[], run: RunStatement): Promise<(Stored<R> | undefined)[]> {
      const byId = new Map(
        (await select(hasId(ids), { run: (statement) => run(prepared(statement)) })).map((one) => [
          one.id,
          one,
        ]),
      );
      return ids.map((id) => storedOfRow(byId.get(id)));
    },

    /** Rows are inserted in the order of their ids, so that two statements do not deadlock. */
    insert(writes: Writes<R>, version: Sql | Version, onConflict: OnConflict, condition: Sql): Sql {
      const { from, values, now } = given(rowsOf(writes), version);
      const order = writes !== 'named' && writes.length > 1 ? 'ORDER BY r.id COLLATE "C"' : '';
      return sql`INSERT INTO ${name} AS t (id, created_at, ${writtenNames})
        SELECT r.id, ${now}, ${joined(values)} FROM ${from} WHERE ${condition} AND ${durably} ${raw(order)}
        ${raw(conflictClauses[onConflict])} RETURNING t.id`;
    },
    valuesOf,

    /** Writes the rows that still have their expected version. */
    update(writes: Writes<R>, version: Sql | Version, condition: Sql): Sql {
      const { from, values } = given(rowsOf(writes), version);
      const ids = writes === 'named' ? always : hasId(writes.map(({ id }) => id));
      return sql`UPDATE ${name} t SET (${writtenNames}) = ROW(${joined(values)}) FROM ${from}
        WHERE ${ids} AND t.id = r.id AND t.version::text = r.expected AND ${condition} AND ${durably} RETURNING t.id`;
    },

    remove(ids: readonly string[], condition: Sql): Sql {
      server.changes.countWrite();
      return sql`DELETE FROM ${name} t WHERE ${hasId(ids)} AND ${condition} AND ${durably} RETURNING t.id`;
    },

    /**
     * Locks rows until the end of the transaction, in the order of their ids, and returns their
     * latest state. An absent row is inserted without a record, so the primary key arbitrates
     * between two transactions that would both create it.
     */
    async lock(run: RunStatement, ids: readonly string[]): Promise<Map<string, Row>> {
      const now = clock.now();
      const rows =
        await run(sql`INSERT INTO ${name} AS t (id, version, created_at, written_at, expires_at)
        SELECT r.id, ${newVersion()}::uuid, ${now}, ${now}, ${now} FROM unnest(${list([...new Set(ids)].map(storedName))}) AS r (id)
        ORDER BY r.id COLLATE "C" ON CONFLICT (id) DO UPDATE SET version = t.version RETURNING ${fields()}`);
      return new Map(rows.map((row) => [nameIn(row.id), row]));
    },
  };
}

/** The size of a body that `fieldsUpTo` has left out. Base64 has no `#`. */
export const unreadBytesOf = (row: Row | undefined): number | undefined =>
  row?.body?.startsWith('#') ? Number(row.body.slice(1)) : undefined;

/** Whether no other transaction has written or locked this version of the row `t`, even one that was rolled back. */
export const isUntouchedRow = raw("t.xmax::text IN ('0', t.xmin::text)");

export const hasId = (ids: readonly string[]): Sql =>
  ids.length === 1
    ? sql`t.id = ${storedName(ids[0] ?? '')}`
    : sql`t.id = ANY (${list(ids.map(storedName))})`;

/** Drops the fields that are internal to this folder. */
export function storedOfRow<R>(found: Found<R>): Stored<R>;
export function storedOfRow<R>(found: Found<R> | undefined): Stored<R> | undefined;
export function storedOfRow<R>(found: Found<R> | undefined): Stored<R> | undefined {
  return (
    found && {
      record: found.record,
      version: found.version,
      writtenAtMs: found.writtenAtMs,
      preciseWrittenAtMs: found.preciseMs.writtenAtMs,
      nowMs: found.nowMs,
    }
  );
}

/** `unnest` pads a shorter array with nulls. */
const columnList = (values: readonly (string | null)[]): Sql =>
  list(values.every((value) => value === null) ? [] : values);

const textOfColumn = (value: string | number | null | undefined): string | null =>
  typeof value === 'string' ? storedName(value) : typeof value === 'number' ? String(value) : null;

const castOf = (text: string, type: Column<unknown>[0]): string =>
  type === 'time'
    ? `to_timestamp(${text}::float8 / 1000)`
    : type === 'bigint'
      ? `${text}::numeric::bigint`
      : text;

function encode(record: unknown): { readonly json: string; readonly body: string | null } {
  const { message } = Object(record);
  if (!ArrayBuffer.isView(message?.data)) return { json: JSON.stringify(record), body: null };
  const { data, ...rest } = message;
  const body = asBuffer(data).toString('base64');
  return { json: JSON.stringify({ ...Object(record), message: rest }), body };
}

function decode<R>(table: string, { id, record: json, body }: Row): R {
  const record = tryParseJson(json ?? '');
  if (typeof record !== 'object' || record === null)
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `the row ${id?.slice(0, 200)} of table ${table} is not a toolkit record`,
    );
  if (typeof body === 'string')
    Object(record).message = { ...Object(record).message, data: Buffer.from(body, 'base64') };
  return record as R;
}
