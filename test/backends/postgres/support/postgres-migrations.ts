import type pg from 'pg';
import { inject, onTestFinished } from 'vitest';
import { migrationScript } from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { system } from '../../../../src/shared/core/time.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema, unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { versionOneScript } from '../../support/postgres-version-one.ts';

export const views = ['streams', 'cursors', 'retries', 'delays', 'dead_letters'].map(
  (table) => `${table}_view`,
);

export const rows = async (text: string) => (await testPool().query(text)).rows;

/** Runs a statement in a transaction, which stays open until the returned function is called. */
export async function holding(statement: string) {
  const { client, rollback } = await begun();
  let ended: Promise<unknown> | undefined;
  const end = async () => {
    ended ??= rollback();
    await ended;
  };
  onTestFinished(end);
  await client.query(statement);
  return end;
}

/** Creates a role with the documented privileges on a schema, and returns its URL. */
export async function serviceRoleUrl(schema: string): Promise<string> {
  await rows(`create role ${schema} login password 'secret'; grant usage on schema ${schema} to ${schema};
    grant select, insert, update, delete on all tables in schema ${schema} to ${schema}`);
  const url = new URL(inject('postgresUrl'));
  return Object.assign(url, { username: schema, password: 'secret' }).href;
}

export async function versionOne(count = 3): Promise<string> {
  const schema = newSchema();
  await rows(versionOneScript(schema, count));
  return schema;
}

/** Begins a complete migration. `lines` collects its progress. */
export function migrating(schema: string, pool: pg.Pool = newPool()) {
  const lines: string[] = [];
  // Uses the real timers. The default of the tests stretches long timers, which would include the
  // longer pauses between the migration's retries.
  const store = unmigratedStore({ schema }, pool, system);
  const onProgress = (line: string) => void lines.push(line);
  const done = Promise.resolve(store.migrate?.({ isComplete: true, onProgress }));
  done.catch(() => {});
  return { store, lines, done };
}

/**
 * Describes a schema for comparison: its columns, indexes, applied migrations and rows that still
 * need a backfill. The schema's name is left out.
 */
async function contentsOf(schema: string): Promise<string[]> {
  const found = await rows(`
    select concat_ws(' ', table_name, ordinal_position, column_name, data_type, collation_name) as line
      from information_schema.columns where table_schema = '${schema}'
    union all select pg_get_indexdef(indexrelid) || indisvalid from pg_index
      where indrelid in (select oid from pg_class where relnamespace = '${schema}'::regnamespace)
    union all select version || ' ' || compatible_from from ${schema}.schema_versions
    union all select name from ${schema}.schema_changes
    union all select id from ${schema}.delays where target is distinct from 'orders'
    union all select id from ${schema}.dedup where retrying_kind is null`);
  return found.map(({ line }) => line.replaceAll(schema, '')).sort();
}

let newContents: readonly string[] | undefined;

/** The differences between this schema and a freshly created one. */
export async function differencesFromNew(schema: string): Promise<string[]> {
  if (!newContents) {
    const fresh = newSchema();
    await rows(migrationScript(fresh));
    newContents = await contentsOf(fresh);
  }
  const [found, expected] = [new Set(await contentsOf(schema)), new Set(newContents)];
  return [...found, ...expected].filter((line) => found.has(line) !== expected.has(line));
}
