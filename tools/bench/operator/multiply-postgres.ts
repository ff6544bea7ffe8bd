import pg from 'pg';
import { consumer, type Sample } from './incident.ts';

const schema = 'pubsub_toolkit';
const hashOf = (text: string) => `encode(sha256(convert_to(${text}, 'UTF8')), 'hex')`;

/** The forms in which a name appears in ids and records, the longest first. */
const formsOf = (name: string) => [
  hashOf(name),
  hashOf(`'${consumer}~' || ${name}`),
  `left(${hashOf(name)}, 16)`,
  name,
];

/** Copies every row that names a sample, with the name and the hashes of each copy. */
export async function multiplyInPostgres(url: string, samples: readonly Sample[]): Promise<void> {
  const pool = new pg.Pool({ connectionString: url, max: 2, options: '-c jit=off' });
  const { rows } = await pool.query<Record<'table' | 'column' | 'type', string>>(
    `SELECT table_name AS table, column_name AS column, data_type AS type FROM information_schema.columns
      WHERE table_schema = '${schema}' AND table_name !~ '^schema_|_view$|^cloud_projects$|^services$'`,
  );

  function copying(table: string, columns: typeof rows, { kind, count }: Sample): string {
    const forms = formsOf(`'${kind}-0'`);
    const named = (side: string[]) => side.map((form, index) => `${form} AS f${index}`).join(', ');
    const renamed = (text: string) =>
      forms.reduce((inner, _, index) => `replace(${inner}, old.f${index}, new.f${index})`, text);
    const copyOf = ({ column, type }: (typeof rows)[number]) => {
      const value = `t.${column}`;
      if (column === 'id')
        return `coalesce(nullif(${renamed(value)}, t.id), left(${hashOf('t.id || n')}, length(t.id)))`;
      if (column === 'version') return 'gen_random_uuid()';
      // Real rows do not share one instant. A due time must equal that of its record.
      if (column === 'written_at' || column === 'blocked_at')
        return `${value} - n * interval '1 microsecond'`;
      return type === 'text' ? renamed(value) : value;
    };
    return `WITH old AS MATERIALIZED (SELECT ${named(forms)}),
      t AS MATERIALIZED (SELECT t.* FROM ${schema}.${table} t, old
        WHERE t.id = ANY ($1) AND t::text ~ concat_ws('|', old.f1, old.f2, old.f3)),
      new AS MATERIALIZED (SELECT n, ${named(formsOf(`'${kind}-' || n`))} FROM generate_series(1, ${count - 1}) n)
      INSERT INTO ${schema}.${table} (${columns.map(({ column }) => column).join(', ')})
      SELECT ${columns.map(copyOf).join(', ')} FROM t, old, new`;
  }

  await Promise.all(
    Map.groupBy(rows, ({ table }) => table)
      .entries()
      .map(async ([table, columns]) => {
        const stored = await pool.query(`SELECT id FROM ${schema}.${table}`);
        const ids = stored.rows.map(({ id }) => id);
        if (ids.length === 0) return;
        for (const sample of samples) await pool.query(copying(table, columns, sample), [ids]);
        await pool.query(`VACUUM ANALYZE ${schema}.${table}`);
      }),
  );
  await pool.query('CHECKPOINT');
  await pool.end();
}
