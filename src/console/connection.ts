import type { Emulator } from '../emulator/server.ts';
import { type Operator, operatorOf } from '../operator/operator.ts';
import { configOf } from '../runtime/config/config.ts';
import {
  type DatabaseFlags,
  decideDatabase,
  firestoreHintOf,
  withHint,
} from '../runtime/config/decide-database.ts';
import { readEnvironment } from '../runtime/config/settings.ts';
import { findProject, type OpenRuntime, openRuntime } from '../runtime/open.ts';
import { checkCredentials } from '../shared/backends/google/credentials.ts';
import type { Database } from '../shared/backends/store/database.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import type { Connection } from './view/view.ts';

export type ConnectionParts = {
  readonly environment: Environment;
  readonly log: Log;
  /** An emulator in this process. */
  readonly emulator?: Emulator | undefined;
  /** Overrides the database that variables and flags select. */
  readonly database?: Database<unknown> | undefined;
  readonly databaseFlags?: DatabaseFlags | undefined;
};

/**
 * Connects to the project or its emulators. Reads the same environment variables as the toolkit's
 * Cloud Run functions.
 * @throws INVALID_SETTINGS
 */
export async function openConnection({
  environment: given,
  log,
  emulator,
  database,
  databaseFlags = {},
}: ConnectionParts): Promise<Connection> {
  const environment = readEnvironment({ ...given, ...emulator?.env });
  const postgres = database ? undefined : decideDatabase(environment, databaseFlags);
  const inProject = { ...environment, GOOGLE_CLOUD_PROJECT: await findProject(environment) };
  const config = configOf('console', inProject, { relay: false, database, postgres });
  const runtime = openRuntime(config, { log, emulator, database });
  // Close the clients after a failure, because the next request opens new ones.
  return connectionOf(runtime, { environment, database, log, emulator }).catch(
    async (error: unknown) => {
      await runtime.close().catch(() => {});
      throw postgres ? withHint(error, firestoreHintOf(environment, databaseFlags)) : error;
    },
  );
}

async function connectionOf(
  runtime: OpenRuntime,
  { environment, database, log, emulator }: ConnectionParts,
): Promise<Connection> {
  const { config } = runtime;
  const { settings, projectId: project, isEmulated } = config;
  const { FIRESTORE_DATABASE, COLLECTION_PREFIX } = settings;
  const isPostgres = config.database === 'postgres';
  const pubsub = await runtime.pubsub();
  if (!isEmulated) await checkCredentials(pubsub);
  const { system, publisher } = runtime;
  const operator = operatorOf(runtime);
  const store = await runtime.store();
  const where = isPostgres
    ? {
        database: `Postgres ${store.location.replace(/^postgres:|\/$/g, '')}`,
        prefix: '',
        unit: 'row' as const,
      }
    : { database: FIRESTORE_DATABASE, prefix: COLLECTION_PREFIX, unit: 'document' as const };
  return {
    place: { kind: isEmulated ? 'emulator' : 'project', project, ...where },
    operator,
    delays: await delaysOf(operator),
    runtime,
    pubsub,
    publisher,
    system,
    log,
    settings,
    environment,
    database,
    emulator,
  };
}

/**
 * The operations on delayed messages. Those that create a task or query a queue reread the queue
 * settings from the database each time, because new services may start while the console is open.
 */
async function delaysOf({
  delays: { commands, entries },
}: Operator): Promise<Connection['delays']> {
  const { get, list, cancel, cancelSeen } = await entries();
  return {
    get,
    list,
    cancel,
    cancelSeen,
    schedule: async (...call) => (await commands()).schedule(...call),
    reschedule: async (...call) => (await commands()).reschedule(...call),
    rescheduleSeen: async (...call) => (await commands()).rescheduleSeen(...call),
    stoppedQueueOf: async (id) => (await commands()).stoppedQueueOf(id),
  };
}
