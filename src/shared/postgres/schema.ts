import { invalid, textOf } from '../core/errors.ts';
import type { DatabaseParts } from '../store/database.ts';
import {
  postgresStoreError,
  type SchemaState,
  schemaFault,
  serverFault,
  sqlState,
  sqlStateOf,
} from './decide.ts';
import { latestVersion, migrationScript } from './migrations.ts';
import type { Server } from './server.ts';
import { millis, sql } from './sql.ts';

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
  const [schema] = server?.has_schema
    ? await run(sql`SELECT max(version)::text AS version FROM ${name('schema_versions')}`)
    : [];
  return {
    serverVersion: Number(server?.version),
    encoding: server?.encoding ?? '',
    version: Number(schema?.version ?? 0),
  };
}

/** @throws INVALID_SETTINGS for a schema that is missing, older or newer; STORE_UNAVAILABLE */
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
    await run(sql`INSERT INTO ${projects} VALUES (${broker.cloudProject}) ON CONFLICT DO NOTHING`);
  const [used] = broker === 'emulator' ? await run(sql`SELECT id FROM ${projects} LIMIT 1`) : [];
  if (used)
    throw invalid(
      `the Postgres schema ${schema} serves the project ${used.id} on Google Cloud, and Pub/Sub is an emulator, where its messages would be lost: use another database or schema; if this is a copy, run DELETE FROM ${schema}.cloud_projects`,
    );
}

/**
 * A schema that is up to date needs no privilege and takes no lock.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function migrate(server: Server): Promise<void> {
  const { schema } = server.settings;
  const state = await readSchemaState(server);
  const fault = serverFault(state, schema, latestVersion);
  if (fault) throw invalid(fault);
  if (state.version === latestVersion) return;
  await server.driver
    .transaction('toolkit', ({ script }) =>
      script(
        `SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0; ${migrationScript(schema)}`,
      ),
    )
    .catch((error: unknown) => {
      // Class 42: a missing privilege, or a user table with one of the toolkit's names.
      if (!sqlStateOf(error)?.startsWith('42')) throw postgresStoreError(error);
      const fix =
        sqlStateOf(error) === sqlState.denied
          ? 'run "npx pubsub-toolkit migrate" as a role that may create it'
          : 'use a separate schema for the toolkit';
      throw invalid(`the Postgres schema ${schema} cannot be migrated (${textOf(error)}): ${fix}`);
    });
}
