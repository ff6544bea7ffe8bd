import { invalid } from '../../../core/errors.ts';
import type { DatabaseParts } from '../../store/database.ts';
import { durably } from '../connection/durability.ts';
import { type SchemaState, schemaFault } from '../decide.ts';
import type { Server } from '../server.ts';
import { millis, sql } from '../sql.ts';
import { latestVersion } from './migrations.ts';

/** @throws STORE_UNAVAILABLE */
export async function readSchemaState({
  run,
  clock,
  name,
  settings,
}: Server): Promise<SchemaState> {
  const [server] =
    await run(sql`SELECT current_setting('server_version_num') AS version, current_setting('server_encoding') AS encoding,
    (SELECT 'yes' FROM pg_catalog.pg_tables WHERE schemaname = ${settings.schema} AND tablename = 'schema_versions') AS has_schema,
    ${millis(clock.now())} AS now`);
  // As JSON, because the column `compatible_from` may be missing.
  const [schema] = server?.has_schema
    ? await run(sql`SELECT v.version::text, to_jsonb(v) ->> 'compatible_from' AS compatible_from
        FROM ${name('schema_versions')} v ORDER BY v.version DESC LIMIT 1`)
    : [];
  return {
    serverVersion: Number(server?.version),
    encoding: server?.encoding ?? '',
    version: Number(schema?.version ?? 0),
    compatibleFrom: schema?.compatible_from ? Number(schema.compatible_from) : undefined,
  };
}

/** The compatible changes that have been applied. @throws STORE_UNAVAILABLE */
export async function readChanges({ run, name, settings }: Server): Promise<string[]> {
  const [table] = await run(
    sql`SELECT 'yes' AS found FROM pg_catalog.pg_tables WHERE schemaname = ${settings.schema} AND tablename = 'schema_changes'`,
  );
  const rows = table ? await run(sql`SELECT name FROM ${name('schema_changes')}`) : [];
  return rows.map((row) => row.name ?? '');
}

/** @throws INVALID_SETTINGS for a schema that is missing or incompatible; STORE_UNAVAILABLE */
export async function checkSchema(server: Server): Promise<void> {
  const fault = schemaFault(await readSchemaState(server), server.settings.schema, latestVersion);
  if (fault) throw invalid(fault);
}

/**
 * With an emulator, a relay would publish real messages into it and mark them as published. So a
 * service on Google Cloud records its project.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function checkBroker(
  { run, name, settings: { schema } }: Server,
  broker: DatabaseParts['broker'],
): Promise<void> {
  const projects = name('cloud_projects');
  if (typeof broker === 'object')
    await run(
      sql`INSERT INTO ${projects} SELECT ${broker.cloudProject} WHERE ${durably} ON CONFLICT DO NOTHING`,
    );
  const [used] = broker === 'emulator' ? await run(sql`SELECT id FROM ${projects} LIMIT 1`) : [];
  if (used)
    throw invalid(
      `the Postgres schema ${schema} serves the project ${used.id} on Google Cloud, and Pub/Sub is an emulator, where its messages would be lost: use another database or schema; if this is a copy, run DELETE FROM ${schema}.cloud_projects`,
    );
}
