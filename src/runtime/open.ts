import type { PubSub } from '@google-cloud/pubsub';
import { isTerminated } from '../shared/backends/firestore/internals.ts';
import {
  closeFirestore,
  type FirestoreClient,
  loadFirestore,
} from '../shared/backends/firestore/open.ts';
import { restKeyStore } from '../shared/backends/firestore/rest.ts';
import { firestoreStore } from '../shared/backends/firestore/store.ts';
import { pubsubBroker, pubsubSettings } from '../shared/backends/google/broker.ts';
import { restOf } from '../shared/backends/google/rest.ts';
import { cloudTaskQueues } from '../shared/backends/google/task-queues.ts';
import { loadClient } from '../shared/backends/packages.ts';
import { postgresAt } from '../shared/backends/postgres/open.ts';
import type { RedisClient } from '../shared/backends/redis/client.ts';
import { openRedis } from '../shared/backends/redis/open.ts';
import { checkRedis } from '../shared/backends/redis/records.ts';
import { redisStore } from '../shared/backends/redis/store.ts';
import type { Database, DatabaseParts } from '../shared/backends/store/database.ts';
import type { Store } from '../shared/backends/store/store.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import { withGuardedObservers } from '../shared/core/observers.ts';
import type { Environment } from '../shared/core/options.ts';
import { system as machine } from '../shared/core/time.ts';
import { type Config, terraformDatabase } from './config/config.ts';
import type { PostgresAddress } from './config/decide-database.ts';
import type { EmbeddedEmulator, Ports } from './context/ports.ts';
import { probe } from './context/readiness.ts';
import type { EmulatorCheck } from './local/listening.ts';
import { createRuntime, type Runtime } from './runtime.ts';

export type RuntimeDependencies = Pick<
  Ports<unknown>,
  'log' | 'meter' | 'tracing' | 'emulator' | 'loadSchemaValidators' | 'keptRegistries'
> & {
  /** Clients that the caller closes. */
  readonly pubsub?: PubSub | undefined;
  readonly firestore?: (() => FirestoreClient) | undefined;
  /** In place of Firestore. */
  readonly database?: Database<unknown> | undefined;
  readonly redis?: RedisClient | undefined;
  /** A client of `google-auth-library`, in place of Application Default Credentials. */
  readonly authClient?: object | undefined;
  /**
   * If set, calls use REST when this environment allows: a dedup function then starts in half the
   * time.
   */
  readonly restIn?: Environment | undefined;
  /** The same for the look-up of a subscription alone. */
  readonly lookUpRestIn?: Environment | undefined;
  /** Without it, a client waits for an emulator that is not running. */
  readonly checkEmulator?: EmulatorCheck | undefined;
};

export interface OpenRuntime extends Runtime {
  /** The Pub/Sub client, which the first call loads. */
  pubsub(): Promise<PubSub>;
  /** The store without a check or a migration of its schema. */
  uncheckedStore(): Promise<Store<unknown>>;
}

/**
 * A runtime on Google's services, or on their emulators. Each client is loaded and created at its
 * first use.
 */
export function openRuntime(config: Config, dependencies: RuntimeDependencies): OpenRuntime {
  const given = withGuardedObservers(dependencies);
  const { projectId, settings, emulators, preset } = config;
  const { log, emulator, restIn, checkEmulator } = given;
  const { COLLECTION_PREFIX: prefix, RELEASE_ACCOUNT: account } = settings;
  // Timestamps are the emulator's; timeouts run in real time.
  const system = emulator
    ? { ...machine, clock: { ...machine.clock, nowMs: () => emulator.time.nowMs() } }
    : machine;
  const auth: object = given.authClient ? { authClient: given.authClient } : {};
  const closers: (() => unknown)[] = [];

  /** @throws INVALID_SETTINGS if the service does not respond in time */
  const reach = (service: string, work: Promise<unknown>) =>
    probe(settings, machine.clock, service, work).catch((error: unknown) => {
      throw invalid(`${service} cannot be reached: ${textOf(error)}`);
    });

  const pubsub = lazy(async () => {
    if (given.pubsub) return given.pubsub;
    await checkEmulator?.('pubsub');
    const { PubSub } = await loadClient('pubsub', () => import('@google-cloud/pubsub'));
    const client = new PubSub({ ...pubsubSettings(projectId, emulators.pubsub), ...auth });
    closers.push(() => client.close());
    return client;
  });

  /** Opened once, even if its schema has to be checked again. */
  const otherStore = lazy(async () => {
    const database = given.database ?? (config.postgres && (await postgresOf(config.postgres)));
    if (database && !given.database && prefix !== '' && !settings.REDIS_URL)
      log.warn({}, 'COLLECTION_PREFIX has no effect on Postgres; set DATABASE_SCHEMA');
    const opened = database?.openStore({
      system,
      log,
      broker: brokerOf(config, given),
      simulatedNowMs: emulator && (() => simulatedNowMs(emulator)),
    });
    if (opened) closers.push(() => opened.close());
    return opened;
  });

  let callersFirestore: FirestoreClient | undefined;
  const store = async (): Promise<Store<unknown>> => {
    const other = await otherStore();
    if (other && preset.checksStores) await reach(other.name, other.ready());
    if (other) return other;
    callersFirestore = given.firestore?.();
    if (callersFirestore) return firestoreStore(callersFirestore, system.clock, prefix);
    await checkEmulator?.('firestore').catch((error: unknown) => {
      const code = preset.checksStores ? 'INVALID_SETTINGS' : 'STORE_UNAVAILABLE';
      throw new ToolkitError(code, `Firestore cannot be reached: ${textOf(error)}`);
    });
    const db = (await loadFirestore(settings.DEDUP_MODE === 'inbox'))({
      ...databaseOf(config),
      ...auth,
    });
    const opened = firestoreStore(db, system.clock, prefix);
    if (preset.checksStores) await reach('Firestore', opened.ready());
    closers.push(() => closeFirestore(db));
    return opened;
  };

  const lightStore = async () => {
    const rest =
      restIn &&
      config.database === 'firestore' &&
      settings.DEDUP_MODE !== 'inbox' &&
      restOf('firestore', restIn);
    if (!rest) return undefined;
    const opened = restKeyStore(rest, databaseOf(config), system.clock, prefix);
    await reach('Firestore', opened.records.get('ready'));
    return opened;
  };

  const readTerraformStore: NonNullable<Ports<unknown>['readTerraformStore']> = async (work) => {
    const db = (await loadFirestore(true))({
      ...databaseOf(config),
      ...auth,
      databaseId: terraformDatabase,
    });
    return closingAfter(db, work(firestoreStore(db, system.clock, prefix)));
  };

  const ownRedis = async () => {
    const address = {
      url: settings.REDIS_URL,
      caFile: settings.REDIS_CA_FILE,
      isCluster: settings.REDIS_CLUSTER === 'on',
    };
    const { client, connect } = await openRedis(address, log);
    await reach('Redis', connect());
    closers.push(() => client.destroy());
    // A command only reads, or is refused at its first write.
    if (config.registers && config.keyStore === 'redis')
      await checkRedis(client, `${prefix}ptk:check:`);
    return client;
  };
  const redis =
    given.redis || settings.REDIS_URL
      ? async () => redisStore(given.redis ?? (await ownRedis()), prefix)
      : undefined;

  const url = emulators.pubsub ? `http://${emulators.pubsub}` : 'https://pubsub.googleapis.com';
  const tasks = cloudTaskQueues({
    projectId,
    emulatorHost: emulators.tasks,
    system,
    auth,
    beforeCall: checkEmulator && (() => checkEmulator('tasks')),
    ...(account && { publishing: { url, account } }),
  });
  const broker = pubsubBroker({
    projectId,
    client: pubsub,
    rest: restIn && restOf('pubsub', restIn),
    lookUpRest: given.lookUpRestIn && restOf('pubsub', given.lookUpRestIn),
    system: machine,
  });
  closers.push(tasks.close, broker.close);
  const close = async () => void (await Promise.all(closers.map((closeClient) => closeClient())));
  // An open Redis client keeps the process alive by itself.
  const hasClosedStore = () =>
    !callersFirestore ||
    isTerminated(callersFirestore) ||
    (redis !== undefined && !given.redis?.isOpen);
  const stores = { store, lightStore, readTerraformStore, redis, hasClosedStore };
  const ports = { ...given, ...stores, broker, tasks, system, close };
  return Object.assign(createRuntime(config, ports), { pubsub, uncheckedStore: store });
}

/** @throws INVALID_SETTINGS without the package `pg` */
export const postgresOf = ({ url, schema }: PostgresAddress): Promise<Database<unknown>> =>
  postgresAt(url, { schema });

/** Closing is not awaited, because it waits for a read that has timed out. */
const closingAfter = <T>(db: FirestoreClient, work: Promise<T>) =>
  work.finally(() => void closeFirestore(db).catch(() => {}));

/**
 * A command or the console leaves no record: it may look at a developer's database without an
 * emulator.
 */
function brokerOf(
  { emulators, registers, projectId }: Config,
  { pubsub }: RuntimeDependencies,
): DatabaseParts['broker'] {
  if (emulators.pubsub || pubsub?.isEmulator) return 'emulator';
  return registers ? { cloudProject: projectId } : undefined;
}

/**
 * A real-time emulator differs from the local clock by more than this only if its clock was
 * advanced.
 */
const realTimeMs = 100;

function simulatedNowMs({ time }: EmbeddedEmulator): number | undefined {
  const nowMs = time.nowMs();
  return time.waitFor || Math.abs(nowMs - machine.clock.nowMs()) > realTimeMs ? nowMs : undefined;
}

/** @throws INVALID_SETTINGS */
export function databaseOf({ projectId, settings, emulators, isEmulated }: Config) {
  // Otherwise a test would write its records to the real database.
  if (isEmulated && !emulators.firestore)
    throw invalid(
      'Pub/Sub is an emulator and Firestore is not: set FIRESTORE_EMULATOR_HOST, or pass firestore to connect',
    );
  return { projectId, databaseId: settings.FIRESTORE_DATABASE, emulatorHost: emulators.firestore };
}

/**
 * Discovers the project if none is configured. An emulator accepts any project.
 * @throws INVALID_SETTINGS
 */
export async function findProject(environment: Environment, pubsub?: PubSub): Promise<string> {
  const named = environment.GOOGLE_CLOUD_PROJECT?.trim() || environment.GCLOUD_PROJECT?.trim();
  if (named) return named;
  if (pubsub?.projectId && !pubsub.projectId.includes('{')) return pubsub.projectId;
  if (environment.PUBSUB_EMULATOR_HOST) return 'local';
  const client = pubsub ?? new (await import('@google-cloud/pubsub')).PubSub();
  try {
    return (await client.auth.getProjectId()) ?? '';
  } catch (error) {
    throw invalid(
      `no project id was found: pass projectId to connect, or set GOOGLE_CLOUD_PROJECT (${textOf(error)})`,
    );
  } finally {
    if (!pubsub) await client.close();
  }
}
