import { onPostgres, type Project } from '../../support/databases/database-under-test.ts';
import { schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';

type RawRecord = { readonly place: string; readonly id: string; readonly text: string };

function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([name, member]) => `${name} ${textOf(member)}`)
    .join(' ');
}

/**
 * Reads every document of every collection, or every column of every table, as text, without using
 * the toolkit. Each result's `place` is the name of the Postgres table, also on Firestore.
 */
export async function rawRecordsOf(ptk: Project): Promise<RawRecord[]> {
  return onPostgres ? inPostgres(schemaOf(ptk.projectId)) : inFirestore(ptk.firestore);
}

async function inFirestore(db: Project['firestore']): Promise<RawRecord[]> {
  const collections = await Promise.all((await db.listCollections()).map((one) => one.get()));
  return collections
    .flatMap(({ docs }) => docs)
    .map((document) => ({
      place: document.ref.parent.id.replace('ptk-', '').replace('-', '_'),
      id: document.id,
      text: `${document.id} ${textOf(document.data())}`,
    }));
}

async function inPostgres(schema: string): Promise<RawRecord[]> {
  const pool = testPool();
  const tables = await pool.query('select tablename from pg_tables where schemaname = $1', [
    schema,
  ]);
  const read = async ({ tablename: place }: { tablename: string }) =>
    (await pool.query(`select * from ${schema}.${place}`)).rows.map((row) => ({
      place,
      id: row.id,
      text: textOf(row),
    }));
  return (await Promise.all(tables.rows.map(read))).flat();
}

/**
 * The marker text and its three possible base64 encodings, which depend on its offset. A task
 * stores its message in base64.
 */
const formsOf = (marker: string): string[] => [
  marker,
  ...['', '.', '..'].map((lead) => btoa(lead + marker).slice(4, -4)),
];

/** The records that contain the marker text, which must have at least 12 characters. */
export const recordsWith = async (ptk: Project, marker: string): Promise<RawRecord[]> =>
  (await rawRecordsOf(ptk)).filter(({ text }) => formsOf(marker).some((one) => text.includes(one)));

export const placesWith = async (ptk: Project, marker: string): Promise<string[]> =>
  [...new Set((await recordsWith(ptk, marker)).map(({ place }) => place))].sort();
