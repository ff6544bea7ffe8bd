import { errorCodeOf, invalid, textOf } from '../../../core/errors.ts';
import { logFailure } from '../../../core/log-failure.ts';
import type { Store } from '../../store/store.ts';
import { postgresStoreError, serverFault, sqlStateOf } from '../decide.ts';
import type { Server } from '../server.ts';
import { migrationFix, pendingMigrations } from './decide-migration.ts';
import { migrateOnline, type Patience } from './migrate-online.ts';
import { migrationScript } from './migration-sql.ts';
import type { Migration } from './migration-steps.ts';
import { latestVersion, migrationsOf } from './migrations.ts';
import { readChanges, readSchemaState } from './schema.ts';

type MigrateOptions = Parameters<NonNullable<Store<unknown>['migrate']>>[0];

/** A service that works without a change waits about two seconds for its locks. */
const optionalTries = 4;
/** Shorter than the driver's timeout, so that the server gives up before the client does. */
const creationTimeoutMs = 14_000;

/**
 * Creates or upgrades the schema. One that is up to date needs no privilege and takes no lock.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function migrate(
  server: Server,
  { isComplete = false, onProgress = () => {} }: MigrateOptions = {},
): Promise<void> {
  const { schema } = server.settings;
  const state = await readSchemaState(server);
  const fault = serverFault(state, schema, latestVersion);
  if (fault) throw invalid(fault);
  const { version } = state;
  if (version > latestVersion) return;
  if (version === 0) return explaining(schema, applyAtOnce(server));

  const patient = { tries: Number.POSITIVE_INFINITY, onProgress };
  const all = migrationsOf(schema);
  const upgrade = async (wanted: readonly Migration[], patience: Patience) => {
    const changes = await readChanges(server);
    const pending = pendingMigrations(wanted, { version, changes });
    if (pending.length > 0) await explaining(schema, apply(server, pending, patience));
  };
  if (isComplete) return upgrade(all, patient);
  const neededCount = all.findLastIndex(({ change }) => change === undefined) + 1;
  if (version < latestVersion) await upgrade(all.slice(0, neededCount), patient);
  await upgrade(all.slice(neededCount), { tries: optionalTries, onProgress }).catch(
    logFailure(
      server.log,
      'warn',
      'the Postgres schema is usable, but lacks optional changes: run "npx pubsub-toolkit migrate"',
    ),
  );
}

/** For a schema that no other session uses yet, or ever: a new one, or one in PGlite. */
function applyAtOnce({ driver, settings }: Server): Promise<void> {
  const timeoutMs = driver.untimed ? creationTimeoutMs : 0;
  return driver.transaction('toolkit', ({ script }) =>
    script(
      `SET LOCAL statement_timeout = ${timeoutMs}; SET LOCAL lock_timeout = 0; ${migrationScript(settings.schema)}`,
    ),
  );
}

const apply = (server: Server, pending: readonly Migration[], patience: Patience): Promise<void> =>
  server.driver.untimed?.(async (run) => {
    for (const migration of pending) await migrateOnline(server, run, migration, patience);
  }) ?? applyAtOnce(server);

const explaining = (schema: string, work: Promise<void>): Promise<void> =>
  work.catch((error: unknown) => {
    if (errorCodeOf(error) === 'SERVICE_UNAVAILABLE') throw error;
    const fix = migrationFix(sqlStateOf(error));
    if (!fix) throw postgresStoreError(error);
    throw invalid(`the Postgres schema ${schema} cannot be migrated (${textOf(error)}): ${fix}`);
  });
