import type { DatabaseHealth, OpenTransaction } from '../../store/inspection.ts';
import { schemaFault, serverFault } from '../decide.ts';
import { pendingMigrations } from '../migrations/decide-migration.ts';
import { latestVersion, migrationsOf } from '../migrations/migrations.ts';
import { readChanges, readSchemaState } from '../migrations/schema.ts';
import type { Server } from '../server.ts';
import { list, millis, sql } from '../sql.ts';
import type { Tables } from '../tables.ts';

const versions = 'schema_versions';
const privileges = ['SELECT', 'INSERT', 'UPDATE', 'DELETE'];

/**
 * A snapshot holds back vacuum in its own database. A transaction that has written does so in all,
 * because every snapshot must ignore its writes. Without `pg_read_all_stats`, the start of another
 * role's transaction is hidden. Vacuum's own transactions hold nothing back.
 */
async function readOldestTransaction({ run }: Server): Promise<OpenTransaction | undefined> {
  const [row] =
    await run(sql`SELECT pid::text, application, gid, ${millis('clock_timestamp() - since')} AS age_ms FROM (
      SELECT pid, application_name AS application, NULL AS gid, xact_start AS since FROM pg_catalog.pg_stat_activity
      WHERE (backend_xid IS NOT NULL OR (backend_xmin IS NOT NULL AND datname = current_database()))
        AND backend_type = 'client backend' AND pid <> pg_backend_pid() AND xact_start IS NOT NULL
        AND pid NOT IN (SELECT pid FROM pg_catalog.pg_stat_progress_vacuum)
      UNION ALL SELECT NULL, NULL, gid, prepared FROM pg_catalog.pg_prepared_xacts
    ) open ORDER BY since LIMIT 1`);
  if (!row) return undefined;
  const ageMs = Number(row.age_ms);
  return row.pid
    ? { ageMs, pid: Number(row.pid), application: row.application ?? '' }
    : { ageMs, gid: row.gid ?? '' };
}

async function readPendingChanges(server: Server, version: number): Promise<string[]> {
  const found = { version, changes: await readChanges(server) };
  const pending = pendingMigrations(migrationsOf(server.settings.schema), found);
  return pending.flatMap(({ change }) => change ?? []);
}

/** Reads the catalogs, and the schema's version if this role may. @throws STORE_UNAVAILABLE */
export async function readHealth(server: Server, own: Tables): Promise<DatabaseHealth> {
  const { run, settings } = server;
  const names = Object.values(own).map(({ tableName }) => tableName);
  const [about] =
    await run(sql`SELECT current_setting('server_version') AS server, current_setting('server_version_num') AS number,
    current_setting('server_encoding') AS encoding, current_user::text AS role, current_setting('transaction_read_only') AS read_only,
    (current_setting('autovacuum')::boolean AND current_setting('track_counts')::boolean)::text AS autovacuum,
    current_setting('fsync') AS fsync, current_setting('synchronous_commit') AS commits, current_setting('synchronous_standby_names') AS standbys,
    (SELECT has_schema_privilege(oid, 'USAGE')::text FROM pg_catalog.pg_namespace WHERE nspname = ${settings.schema}) AS may_use`);
  const rows = await run(sql`SELECT c.relname::text AS name,
      array_to_string(ARRAY(SELECT p FROM unnest(${list(privileges)}) p WHERE NOT has_table_privilege(c.oid, p)), ',') AS lacks,
      (SELECT option_value::boolean::text FROM pg_options_to_table(c.reloptions) WHERE option_name = 'autovacuum_enabled') AS autovacuum
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ${settings.schema} AND c.relkind = 'r' AND c.relname::text = ANY (${list([...names, versions])}) ORDER BY c.relname`);
  const tables = rows.map(({ name, lacks, autovacuum }) => ({
    name: name ?? '',
    // Only a migration writes the versions.
    lacks: privileges.filter(
      (privilege) => lacks?.includes(privilege) && (name !== versions || privilege === 'SELECT'),
    ),
    hasAutovacuum: autovacuum !== 'false',
  }));
  const mayUseSchema = about?.may_use === 'true';
  const ofVersions = tables.find(({ name }) => name === versions);
  const isHidden = ofVersions !== undefined && (!mayUseSchema || ofVersions.lacks.length > 0);
  const state = {
    serverVersion: Number(about?.number),
    encoding: about?.encoding ?? '',
    version: 0,
  };
  const schema = ofVersions && !isHidden ? await readSchemaState(server) : state;
  const isUsable = schemaFault(schema, settings.schema, latestVersion) === undefined;
  return {
    server: about?.server?.split(' ')[0] ?? '',
    serverFault: serverFault(state, settings.schema, latestVersion),
    role: about?.role ?? '',
    isReadOnly: about?.read_only === 'on',
    hasAutovacuum: about?.autovacuum === 'true',
    hasFsync: about?.fsync !== 'off',
    hasSynchronousStandby: Boolean(about?.standbys),
    commitsLocally: about?.commits === 'local',
    // Some servers deny access to `pg_stat_activity`, which the toolkit does not otherwise need.
    oldestTransaction: await readOldestTransaction(server).catch(() => undefined),
    version: isHidden ? undefined : schema.version,
    neededVersion: isUsable ? schema.version : latestVersion,
    // A service's role need not be able to read which changes were applied.
    pendingChanges: isUsable
      ? await readPendingChanges(server, schema.version).catch(() => [])
      : [],
    mayUseSchema,
    missingTables: names.filter((name) => !tables.some((table) => table.name === name)),
    tables,
  };
}
