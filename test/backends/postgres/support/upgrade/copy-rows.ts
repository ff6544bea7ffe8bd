import type pg from 'pg';
import { hash, keyHashOf } from '../../../../../src/shared/core/message.ts';
import { template, topic } from './plan.ts';

const tables = ['dedup', 'outbox', 'delays', 'cursors', 'streams'];

/**
 * Pairs of a text that identifies one of the original messages, and the SQL expression that
 * replaces this text in copy number `n`.
 */
const replacements = [
  template,
  ...['ordered', 'plain', 'delayed'].map((kind) => `${template}-${kind}`),
  `${topic}/${template}-delayed`,
].flatMap((name) => {
  const renamed = `'${name.replace(template, "past-' || n || '")}'`;
  const hashed = `encode(sha256(convert_to(${renamed}, 'UTF8')), 'hex')`;
  return [
    [hash(name), hashed],
    [keyHashOf(name), `left(${hashed}, 16)`],
    ...(name === template ? [[name, renamed]] : []),
  ] as [string, string][];
});

function copyOf(column: string, value: unknown): string {
  if (column === 'version') return 'gen_random_uuid()';
  let [expression, rest] = [column, String(value)];
  for (const [from, to] of replacements) {
    if (!rest.includes(from)) continue;
    expression = `replace(${expression}, '${from}', ${to})`;
    rest = rest.replaceAll(from, '');
  }
  return expression;
}

/**
 * Fills the tables by copying the rows of a few real messages under new names, until there are at
 * least `total` rows. The copies are valid records: their streams can be continued, and a message
 * with one of their keys counts as a duplicate.
 * @returns the number of rows in each table
 */
export async function copyRows(owner: pg.Pool, total: number): Promise<Record<string, number>> {
  const originals = await Promise.all(
    tables.map(async (table) => {
      const name = `pubsub_toolkit.${table}`;
      return { table, name, rows: (await owner.query(`TABLE ${name}`)).rows };
    }),
  );
  const copies = Math.ceil(total / originals.flatMap(({ rows }) => rows).length);
  const counts = originals.map(async ({ table, name, rows }) => {
    for (const row of rows) {
      const columns = Object.entries(row).map(([column, value]) => copyOf(column, value));
      await owner.query(
        `INSERT INTO ${name} SELECT ${columns.join(', ')} FROM ${name}, generate_series(1, ${copies}) n WHERE id = $1`,
        [row.id],
      );
    }
    await owner.query(`VACUUM ANALYZE ${name}`);
    return [table, Number((await owner.query(`SELECT count(*) FROM ${name}`)).rows[0].count)];
  });
  return Object.fromEntries(await Promise.all(counts));
}
