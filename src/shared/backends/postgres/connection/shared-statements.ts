import { type SharedCallParts, shareCalls } from '../../../core/shared-calls.ts';
import { isDueToRow, nameIn, storedName } from '../decide.ts';
import { joined, list, prepared, type RunStatement, raw, type Sql, sql } from '../sql.ts';
import type { Row } from './driver.ts';

export const limits = { items: 100, bytes: 2 * 1024 * 1024 };
/** The size of a row is known only after the read. This keeps a response to 32 messages. */
const assumedMessageBytes = 64 * 1024;

export type StatementQueue = Pick<SharedCallParts<unknown, unknown>, 'clock' | 'whenConnected'>;

/**
 * Lets requests share a statement until the statement has a connection. A statement that the server
 * rejects is bisected. The connection is reserved only for a statement that is sent without an
 * earlier `await`.
 */
export const shareStatements = <Request, Response>(
  queue: StatementQueue,
  parts: Pick<SharedCallParts<Request, Response>, 'sizeOf' | 'sendAlone' | 'sendTogether'>,
): ((request: Request) => Promise<Response>) =>
  shareCalls({ ...parts, ...queue, limits, isDueToOne: isDueToRow });

type Source = {
  readonly tableName: string;
  readonly name: Sql;
  readonly hasMessages: boolean;
  fields(): Sql;
};

/** The ids to read, by table. */
type Lookup = readonly (readonly [table: Source, ids: readonly string[]])[];

/** Rows of one snapshot. `now` is the server's clock. */
export type Snapshot = {
  readonly now: string | null | undefined;
  row(table: Source, id: string): Row | undefined;
};

/**
 * Reads by id, from any tables. A row is decoded by its caller, so an unreadable row fails no other
 * request.
 */
export function shareReads(
  queue: StatementQueue,
  run: RunStatement,
): (lookup: Lookup) => Promise<Snapshot> {
  const read = async (lookup: Lookup): Promise<Snapshot> => {
    const byTable = [...Map.groupBy(lookup, ([table]) => table)].sort(([one], [other]) =>
      one.tableName.localeCompare(other.tableName),
    );
    // The outer join returns the server's clock even if no row exists. The subquery hides the number
    // of ids, because the server would otherwise plan most calls anew.
    const selects = byTable.map(([table, asked]) => {
      const ids = list(asked.flatMap(([, some]) => some.map(storedName)));
      return sql`SELECT '${raw(table.tableName)}' AS kind, ${table.fields()} FROM (SELECT) one LEFT JOIN ${table.name} t ON t.id = ANY ((SELECT ${ids})::text[])`;
    });
    const rows = await run(prepared(joined(selects, ' UNION ALL ')));
    const found = new Map(
      rows.flatMap((row) =>
        row.id === null ? [] : [[`${row.kind} ${nameIn(row.id)}`, row] as const],
      ),
    );
    return {
      now: rows[0]?.now,
      row: ({ tableName }, id) => found.get(`${tableName} ${id.toWellFormed()}`),
    };
  };
  return shareStatements(queue, {
    sizeOf: (lookup) => ({
      items: lookup.reduce((sum, [, ids]) => sum + ids.length, 0),
      bytes: lookup.reduce(
        (sum, [table, ids]) => sum + (table.hasMessages ? ids.length * assumedMessageBytes : 0),
        0,
      ),
    }),
    sendAlone: read,
    async sendTogether(lookups) {
      const response = await read(lookups.flat());
      return lookups.map(() => ({ response }));
    },
  });
}

/** The approximate size of a record's message, which is the only large part of a record. */
export const bodyBytesOf = (record: unknown): number => Object(record).message?.data?.length ?? 0;
