import type { Row, Statement } from './connection/driver.ts';

/** A parameter with a `name` gets its value when its template is filled. */
type Parameter = { readonly value: string | null; readonly name?: readonly [string, string] };

/** Part of a statement. `parts` holds SQL text, parameters and nested parts. */
export type Sql = {
  readonly parts: readonly (string | Parameter | Sql)[];
  readonly isPrepared?: true;
  /** Set by `withQueries`. */
  readonly clauses?: { readonly queries: Sql; readonly main: Sql };
};

/** SQL text that the toolkit has written. Never pass it a user's string. */
export const raw = (text: string): Sql => ({ parts: [text] });

export const always = raw('true');

/**
 * Strings, numbers and `null` become parameters. All are sent as text, which every client passes on
 * unchanged.
 */
export function sql(
  texts: TemplateStringsArray,
  ...values: readonly (Sql | string | number | null)[]
): Sql {
  const parts: Sql['parts'][number][] = [texts[0] ?? ''];
  values.forEach((value, index) => {
    if (typeof value === 'number') parts.push({ value: String(value) }, '::text::bigint');
    else if (typeof value === 'string' || value === null) parts.push({ value }, '::text');
    else parts.push(value);
    parts.push(texts[index + 1] ?? '');
  });
  return { parts };
}

export function joined(items: readonly Sql[], separator = ', '): Sql {
  const parts: (Sql | string)[] = [];
  for (const item of items) parts.push(parts.length === 0 ? '' : separator, item);
  return { parts };
}

/** A `text[]` parameter. */
export function list(items: readonly (string | null)[]): Sql {
  const quoted = items.map((item) =>
    item === null ? 'NULL' : `"${item.replace(/["\\]/g, '\\$&')}"`,
  );
  return sql`${`{${quoted.join(',')}}`}::text[]`;
}

/** `list` for non-empty texts without a line break, such as JSON, whose many quotes need no escapes. */
export const lines = (items: readonly string[]): Sql =>
  sql`string_to_array(${items.join('\n')}, chr(10))`;

/** A `timestamptz` parameter; it may be infinite. */
export const instant = (atMs: number): Sql => sql`to_timestamp(${String(atMs)}::float8 / 1000)`;

/** Selects a `timestamptz` as ms since 1970, with microseconds. */
export const millis = (timestamp: Sql | string): Sql =>
  sql`(extract(epoch FROM ${typeof timestamp === 'string' ? raw(timestamp) : timestamp}) * 1000)::text`;

/**
 * Marks a whole statement that a driver may prepare. Only for statements that find their rows by
 * primary key, whose plan suits all parameters.
 */
export const prepared = (statement: Sql): Sql => ({ ...statement, isPrepared: true });

/**
 * `WITH queries main`, for a statement in the user's transaction. A query that writes must stay at
 * the top level when `withEncodedRows` wraps the statement.
 */
export const withQueries = (queries: Sql, main: Sql): Sql => ({
  ...sql`WITH ${queries} ${main}`,
  clauses: { queries, main },
});

function flatten(statement: Sql): { readonly text: string; readonly parameters: Parameter[] } {
  const parameters: Parameter[] = [];
  let text = '';
  const append = ({ parts }: Sql): void => {
    for (const part of parts)
      if (typeof part === 'string') text += part;
      else if ('parts' in part) append(part);
      else text += `$${parameters.push(part)}`;
  };
  append(statement);
  return { text, parameters };
}

export function statementOf(statement: Sql): Statement {
  const { text, parameters } = flatten(statement);
  const values = parameters.map(({ value }) => value);
  return statement.isPrepared ? { text, values, isPrepared: true } : { text, values };
}

type NamedRows = Readonly<Record<string, Readonly<Record<string, string | null>> | undefined>>;

/** A text parameter of a template: the name of a row, and that of its column. */
export const named = (...name: [string, string]): Sql => ({
  parts: [{ value: null, name }, '::text'],
});

/** Builds the text of a prepared statement once. @returns a function that fills in its named values */
export function templateOf(statement: Sql): (rows: NamedRows) => Statement {
  const { text, parameters } = flatten(statement);
  return (rows) => ({
    text,
    values: parameters.map(({ name, value }) =>
      name ? (rows[name[0]]?.[name[1]] ?? null) : value,
    ),
    isPrepared: true,
  });
}

/** Runs a statement: on a connection of the toolkit, or in a transaction. */
export type RunStatement = (statement: Sql) => Promise<readonly Row[]>;
