import { PubSub } from '@google-cloud/pubsub';
import type { Emulator } from '../emulator/server.ts';
import type { Config } from '../runtime/config/config.ts';
import { checkEarlierSettings } from '../runtime/consume/changed-consumer.ts';
import { lineLog, terminalLog } from '../runtime/context/log.ts';
import { otelTracing } from '../runtime/context/otel-tracing.ts';
import { databasesOf } from '../runtime/local/emulator-databases.ts';
import { servicesWith, warnOfStoppedEmulator } from '../runtime/local/listening.ts';
import { databaseOf, findProject, openRuntime } from '../runtime/open.ts';
import type { Runtime } from '../runtime/runtime.ts';
import {
  closeFirestore,
  type FirestoreClient,
  loadFirestore,
} from '../shared/backends/firestore/open.ts';
import { checkTtlPolicies } from '../shared/backends/firestore/ttl-policies.ts';
import { pubsubSettings } from '../shared/backends/google/broker.ts';
import { checkCredentials } from '../shared/backends/google/credentials.ts';
import { publishingClient } from '../shared/backends/google/pubsub-internals.ts';
import { invalid } from '../shared/core/errors.ts';
import { checkParts } from '../shared/core/guards.ts';
import type { Environment } from '../shared/core/options.ts';
import { system } from '../shared/core/time.ts';
import type { ConnectOptions, FirestoreTransaction, Toolkit } from './api.ts';
import { checkedConnect, checkStoreVariables } from './options.ts';
import { configOfOptions, toolkitOf } from './toolkit.ts';

/** The calls of a runtime that the test helpers replace. */
export type ReplaceableCalls = Pick<Runtime, 'publish' | 'subscribe' | 'receive' | 'settled'>;

/** The clients that `connect` has created, as opposed to those in its options. */
type OwnClients = {
  pubsub?: PubSub;
  firestore?: FirestoreClient;
  close(): Promise<unknown>;
};

export function createOwnClients(): OwnClients {
  const own: OwnClients = {
    close: () => Promise.all([own.firestore && closeFirestore(own.firestore), own.pubsub?.close()]),
  };
  return own;
}

export type OpenParts = {
  readonly replace?: (own: ReplaceableCalls) => Partial<ReplaceableCalls>;
  /** Replaces the call through which typed topics schedule. */
  readonly topicSchedule?: Toolkit['delays']['schedule'] | undefined;
  /** Keeps the clients beyond this connection. The caller closes them. */
  readonly clients?: OwnClients | undefined;
  readonly afterClose?: () => Promise<unknown>;
};

/** Starts an emulator if requested, detects the project, and connects. */
export async function openToolkit<Transaction = FirestoreTransaction>(
  unchecked: ConnectOptions<Transaction>,
  given: Environment = process.env,
  { replace, clients, topicSchedule, afterClose }: OpenParts = {},
): Promise<Toolkit<Transaction>> {
  const checked = checkedConnect(unchecked);
  checkStoreVariables(checked, given);
  const own =
    checked.emulator === true
      ? await (await import('../console/emulator.ts')).startEmulator()
      : undefined;
  // Streams in a lasting schema would wait for the messages that a private emulator takes with it.
  const temporary = own && checked.database?.temporary?.();
  const options = temporary ? { ...checked, database: temporary } : checked;
  const emulator = own ?? (typeof options.emulator === 'object' ? options.emulator : undefined);
  const environment = { ...given, ...emulator?.env };
  let close = own?.close;
  try {
    const projectId = options.projectId ?? (await findProject(environment, options.pubsub));
    const inProject = { ...environment, GOOGLE_CLOUD_PROJECT: projectId };
    const config = configOfOptions(options, inProject);
    await checkServices(options, config);
    // After a failure, the next start drops the schema.
    const dropTemporary = async () =>
      temporary?.drop({ system, log: options.log ?? ownLog(config) }).catch(() => {});
    await dropTemporary();
    const connectNow = await loadConnect(replace, options.database === undefined);
    const { toolkit, started, checkStore } = connectNow(options, inProject, emulator, {
      clients,
      topicSchedule,
      afterClose: () => Promise.all([own?.close(), dropTemporary(), afterClose?.()]),
    });
    close = toolkit.close;
    await started;
    await checkStore();
    return toolkit;
  } catch (error) {
    await close?.();
    throw error;
  }
}

/**
 * Rejects missing credentials, and a mix of emulators and Google Cloud that would lose messages.
 * @throws INVALID_SETTINGS
 */
async function checkServices(
  { pubsub, firestore, database }: ConnectOptions<unknown>,
  { projectId, emulators, isEmulated, hasDatabase, delays }: Config,
) {
  if (isEmulated) return;
  if (emulators.firestore && !database && !pubsub?.isEmulator)
    throw invalid(
      'Firestore is an emulator and Pub/Sub is not, so real messages would be acked into the emulator: unset FIRESTORE_EMULATOR_HOST, or set PUBSUB_EMULATOR_HOST',
    );
  if (pubsub?.auth && !pubsub.isEmulator) await checkCredentials(pubsub);
  // The clients that connect creates use the default credentials.
  const createsFirestore = hasDatabase && !firestore && !database && !emulators.firestore;
  const createsTasks = delays.queues.length > 0 && !emulators.tasks;
  if (!pubsub || createsFirestore || createsTasks)
    await checkCredentials(new PubSub({ projectId }));
}

/**
 * Loads the clients.
 * @returns a function that connects synchronously; its `started` resolves once background work is
 * running
 */
export async function loadConnect(replace?: OpenParts['replace'], needsFirestore = true) {
  const createFirestore = needsFirestore ? await loadFirestore(true) : undefined;
  return <Transaction = FirestoreTransaction>(
    options: ConnectOptions<Transaction>,
    environment: Environment,
    emulator?: Emulator,
    { clients, topicSchedule, afterClose }: Omit<OpenParts, 'replace'> = {},
  ) => {
    const config = configOfOptions(options, environment);
    const own = clients ?? createOwnClients();
    const pubsub =
      options.pubsub ??
      own.pubsub ??
      new PubSub(pubsubSettings(config.projectId, config.emulators.pubsub));
    if (!options.pubsub) own.pubsub = pubsub;
    checkParts('connect', { pubsub }, { pubsub: publishingClient });
    const firestore = () => {
      if (options.firestore) return options.firestore;
      if (options.database || !createFirestore)
        throw invalid('this connection has no Firestore client: it was given database');
      own.firestore ??= createFirestore(databaseOf(config));
      return own.firestore;
    };
    const { database } = options;
    const log = options.log ?? ownLog(config);
    const tracing = options.trace === false ? undefined : otelTracing(config.projectId, log);
    const runtime = openRuntime(config, {
      ...options,
      log,
      tracing,
      emulator,
      pubsub,
      firestore,
      loadSchemaValidators: () => import('../shared/core/schemas/validator.ts'),
    });
    runtime.joinSettling();
    if (emulator) databasesOf(emulator).set(config.projectId, database);
    // The store is that of `database`, or else Firestore's, which is the default of `Transaction`.
    const replaced = { ...runtime, ...replace?.(runtime) } as Runtime as Runtime<Transaction>;
    const closing = new AbortController();
    const connection = toolkitOf(replaced, {
      pubsub,
      firestore,
      environment,
      hooks: options,
      checkSubscription: checkEarlierSettings,
      topicSchedule,
      async close() {
        closing.abort();
        if (!clients) await own.close();
        await afterClose?.();
      },
    });
    if (!emulator)
      void warnOfStoppedEmulator(
        config.emulators,
        servicesWith(config.database),
        { clock: runtime.system.clock, log: runtime.log },
        closing.signal,
      );
    // A transaction cannot wait for this write, which needs another connection. If it fails here,
    // the first publish to a stream repeats it.
    const storeOrigin = async () => Promise.allSettled([(await runtime.origin()).get('alone')]);
    const checkExpiry = async () =>
      checkTtlPolicies(
        firestore(),
        config.settings.COLLECTION_PREFIX,
        config.projectId,
        closing.signal,
      );
    const checkStore = async () => {
      // Opening the store checks its schema. An emulator needs no indexes.
      if (database) await runtime.store().then(storeOrigin);
      else if (config.hasDatabase && !config.isLocal) await runtime.storeSetup.check(checkExpiry);
    };
    return { ...connection, checkStore };
  };
}

/** Readable lines on a terminal, JSON for Cloud Logging elsewhere. */
function ownLog({ settings, projectId }: Config) {
  const write = (text: string) => void process.stderr.write(text);
  const level = settings.LOG_LEVEL;
  return process.stderr.isTTY ? terminalLog(write, level) : lineLog(write, level, projectId);
}
