import type { PoolClient, QueryResult } from 'pg';
import { invalid } from '../../../core/errors.ts';
import { raw, type Sql, sql } from '../sql.ts';
import type { Row } from './driver.ts';

// Results pass through the user's libraries, which may rename columns and parse values.

/**
 * For a library whose settings the toolkit cannot override: returns each row as one word of letters
 * and digits, which resembles no number, date or JSON. The name of its column does not matter.
 */
export function withEncodedRows(statement: Sql): Sql {
  const { queries, main = statement } = statement.clauses ?? {};
  return sql`WITH ${queries ? sql`${queries}, ` : raw('')}ptk_rows AS (${main})
    SELECT 'ptk' || encode(convert_to(row_to_json(ptk_rows)::text, 'UTF8'), 'hex') AS encoded FROM ptk_rows`;
}

/** Reads a row of `withEncodedRows`. @throws INVALID_SETTINGS */
export function decodeRow(row: unknown): Row {
  for (const value of Object.values(Object(row))) {
    const [, hex] = /ptk(7b[\da-f]*7d)/i.exec(String(value)) ?? [];
    if (hex) return JSON.parse(Buffer.from(hex, 'hex').toString());
  }
  throw invalid(
    "the transaction's query(text, values) has returned a row without its text: each row must be an object or an array with the values of its columns",
  );
}

/** The toolkit's name for a column that was renamed to camel, Pascal, kebab or upper case. */
export const snakeCaseOf = (name: string): string =>
  name.replace(/-|(?<=[a-z\d])(?=[A-Z])/g, '_').toLowerCase();

function inSnakeCase(rows: readonly Row[]): readonly Row[] {
  if (!Object.keys(rows[0] ?? {}).some((name) => /[A-Z-]/.test(name))) return rows;
  return rows.map((row) =>
    Object.fromEntries(Object.entries(row).map(([name, value]) => [snakeCaseOf(name), value])),
  );
}

/** The id of the type `text`. */
export const textType = 25;
const types = { getTypeParser: () => String };

/**
 * Runs the toolkit's SQL on a client that has the settings of the user's pool.
 * @returns the rows of each statement, as the server has sent them
 */
export async function queryRows(
  client: PoolClient,
  query: { text: string; values?: (string | null)[]; name?: string },
): Promise<(readonly Row[])[]> {
  const { text, values, name } = query;
  // Code that wraps `query` often expects a string, so an object is passed only where it is needed.
  const isPlain = name === undefined && client.getTypeParser?.(textType).name === 'noParse';
  const results: QueryResult<Row> | QueryResult<Row>[] = await (isPlain
    ? client.query(text, values)
    : client.query({ ...query, types }));
  return (Array.isArray(results) ? results : [results]).map(({ rows }) => inSnakeCase(rows));
}
