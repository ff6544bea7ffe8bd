import { hostname } from 'node:os';
import type { Broker } from '../../shared/backends/google/broker.ts';
import type { TaskQueues } from '../../shared/backends/google/task-queues.ts';
import type { RedisStore } from '../../shared/backends/redis/store.ts';
import type { KeyStore, Store } from '../../shared/backends/store/store.ts';
import { invalid, rethrowUnless } from '../../shared/core/errors.ts';
import { type Lazy, lazy } from '../../shared/core/lazy.ts';
import { consumerIn } from '../../shared/core/message.ts';
import type { Log, Meter, Publisher, RecordStore, System } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { type StoredDuplicates, storedDuplicates } from '../../shared/dedup/duplicates.ts';
import { notingLongRuns } from '../../shared/dedup/long-runs.ts';
import { checkStore } from '../../shared/dedup/store-check.ts';
import { twoTierRecordStore } from '../../shared/dedup/two-tier.ts';
import { type CrashIsolation, createIsolation } from '../../shared/execution/admission.ts';
import { type BodyMemory, createBodyMemory } from '../../shared/execution/body-memory.ts';
import { createRoster, type Roster } from '../../shared/execution/scheduling/roster.ts';
import { type FollowedDirectives, followDirectives } from '../../shared/fifo/directives/follow.ts';
import { createOrigin, type StreamOrigin } from '../../shared/outbox/origin.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';
import type { Config } from '../config/config.ts';
import { type ResolvedSettings, resolveSettings } from '../config/resolve-settings.ts';
import { createForwarding, type Forwarding } from './forwarding.ts';
import { createOwnWrites, type ProcessWrites } from './own-writes.ts';
import type { EmbeddedEmulator, KeptRegistries, Ports, SchemaValidators } from './ports.ts';
import { createProjectGuard, type ProjectGuard } from './project-guard.ts';
import { probe } from './readiness.ts';
import { restoringResources } from './recreate-resources.ts';
import { createRegistration, type OwnRegistration } from './registration.ts';
import type { Resources } from './resources.ts';
import { createStoreSetup, type StoreSetup } from './store-setup.ts';
import { noTracing, type Tracing } from './tracing.ts';

/** A command reads the whole registry, up to this many records. */
const maxRegistrations = 1_000;

/** What the parts of a runtime share. A part picks the members that it needs. */
export interface RuntimeContext<Transaction = unknown>
  extends ProcessContext,
    CloudContext,
    StorageContext<Transaction>,
    RegistryContext,
    SharedState {}

/** The settings of this process, and where it reports to. */
interface ProcessContext {
  /** The resolved options and environment variables. */
  readonly config: Config;
  /** Names this process for an operator who must restart it. */
  readonly processName: string;
  /** The clock and the source of randomness. */
  readonly system: System;
  readonly log: Log;
  /** Spans around publishes and handlers. It does nothing unless tracing is configured. */
  readonly tracing: Tracing;
  /**
   * The user's meter, which also stores duplicate counts next to the dedup records, for the console.
   * A custom record store gets no counts.
   */
  readonly meter: StoredDuplicates;
  /** The user's meter alone, for what is measured with every message. */
  readonly userMeter: Meter | undefined;
  /** The emulator, if it runs in this process. */
  readonly emulator: EmbeddedEmulator | undefined;
}

/** Pub/Sub and Cloud Tasks. */
interface CloudContext {
  /** The calls on topics and subscriptions. Its own publisher bypasses `projectGuard`. */
  readonly broker: Broker;
  /** Publishes to a topic, unless `projectGuard` holds it. */
  readonly publisher: Publisher;
  /** Creates and deletes tasks, unless `projectGuard` holds their queue. */
  readonly tasks: TaskQueues;
  /** Checks topics, subscriptions and queues, and creates them if this runtime may. */
  readonly resources: Resources;
  /**
   * Creates the known resources again after an emulator has lost them. On Google Cloud it does
   * nothing.
   * @throws SERVICE_UNAVAILABLE
   */
  readonly restore: () => Promise<void>;
  /** Keeps a process on a copy of a database from acting on the original's resources. */
  readonly projectGuard: ProjectGuard;
  /** Loads the code that checks a message against its topic's schema. Without it, none is checked. */
  readonly loadSchemaValidators: (() => Promise<SchemaValidators>) | undefined;
}

/** The stores. Each is opened at most once, on first use. */
interface StorageContext<Transaction> {
  /** The database, with its schema checked. */
  readonly store: Lazy<Store<Transaction>>;
  /** Finds out whether there is a database, and what it lacks. */
  readonly storeSetup: StoreSetup;
  /** @throws INVALID_SETTINGS without a Redis client */
  readonly redis: Lazy<RedisStore>;
  /** The dedup records of consumers without transactions. @throws INVALID_SETTINGS */
  readonly records: Lazy<RecordStore<DedupRecord>>;
  /**
   * A consumer's dedup records. With transactions they are in the database, whichever store other
   * consumers use.
   * @param isTransactional if omitted, the registry says so for the consumer of each record
   */
  readonly recordsOf: (isTransactional?: boolean) => Promise<RecordStore<DedupRecord>>;
  /**
   * Whether dead letters are kept in the database. With keys in Redis or a custom store, Firestore
   * may not exist.
   * @throws if the database does not respond
   */
  readonly storesDeadLetters: () => Promise<boolean>;
  /** The origin of the streams that this database numbers. */
  readonly origin: Lazy<StreamOrigin<Transaction>>;
  /** Opens the store in Terraform's default database for one piece of work. */
  readonly readTerraformStore: Ports<Transaction>['readTerraformStore'];
}

/** What the processes of one database tell each other through it. */
interface RegistryContext {
  /** Records what this process does, for commands and the console. */
  readonly registration: OwnRegistration;
  /** Reads what running services have registered. @throws STORE_UNAVAILABLE */
  readonly registry: (limit?: number) => Promise<Registry>;
  /**
   * The settings of an operator's tool, with the missing ones filled from the registry as it is now.
   * @throws STORE_UNAVAILABLE
   */
  readonly resolvedSettings: () => Promise<ResolvedSettings>;
  /** What operators have ordered for the subscriptions of this database. */
  readonly directives: FollowedDirectives;
  /** Which process looks for each kind of due records. */
  readonly roster: Roster;
}

/** What the publishers, consumers and background work of one runtime share in memory. */
interface SharedState {
  /** Knows the messages that are being handled, so that a handler can forward their attributes. */
  readonly forwarding: Forwarding;
  /** The outbox entries and tasks that a flush waits for. */
  readonly ownWrites: ProcessWrites;
  /** Lets a handler that may have crashed a process run alone. */
  readonly isolation: CrashIsolation;
  /** Limits the memory for stored bodies. A function has one for all its work, and `connect` one for each subscription. */
  readonly bodyMemory: BodyMemory | undefined;
  /** Whether this program is known to run due work: it pulls, or shows a sign of ticks. */
  readonly dueWork: { isRun: boolean; hasReceiver: boolean };
}

/** A read that fails is not kept. */
function readingOnce(
  read: RegistryContext['registry'],
  kept: KeptRegistries,
): RegistryContext['registry'] {
  return (limit = maxRegistrations) =>
    kept.getOrInsertComputed(limit, () =>
      read(limit).catch((error: unknown) => {
        kept.delete(limit);
        throw error;
      }),
    );
}

/** The context for one command of a long-lived process. It reads the registry at most once. */
export function withRegistryReadOnce<Context extends Pick<RuntimeContext, 'config' | 'registry'>>(
  context: Context,
): Context {
  const registry = readingOnce(context.registry, new Map());
  const resolvedSettings = async () => resolveSettings(context.config, await registry());
  return { ...context, registry, resolvedSettings };
}

export function createRuntimeContext<Transaction>(
  config: Config,
  ports: Ports<Transaction>,
): RuntimeContext<Transaction> {
  const { keyStore, preset } = config;
  const { system, log, tracing = noTracing } = ports;
  const { deployment } = config.platform;
  const processName = `${hostname()} pid ${process.pid}${deployment && ` (Cloud Run ${deployment})`}`;
  const ownWrites = createOwnWrites(system.clock);
  const store = lazy(async (): Promise<Store<Transaction>> => {
    const opened = await ports.store();
    // A command or a function reports a full server instead.
    if (preset.hasTimers) await opened.waitForConnection?.();
    // Without STORE=postgres, the console's DATABASE_URL may be meant for other data.
    const isMeant = !config.postgres || config.settings.STORE === 'postgres';
    if (config.mayCreate && isMeant) await opened.migrate?.();
    await opened.checkSchema?.();
    registration.touch();
    projectGuard.saveTopics();
    return preset.hasTimers ? ownWrites.recording(opened) : opened;
  });
  const projectGuard = createProjectGuard(config, { store, system, log });
  const cloud = restoringResources(config, ports);
  const redis = lazy(async () => {
    if (!ports.redis) throw invalid(`store "${keyStore}" needs redis: a connected client`);
    return ports.redis();
  });
  /** The durable store of dedup records. With Redis alone there may be no database. */
  const keys = lazy<KeyStore>(async () =>
    keyStore === 'redis' ? redis() : ((await ports.lightStore?.()) ?? store()),
  );

  const openRecords = async (): Promise<RecordStore<DedupRecord>> => {
    if (typeof keyStore === 'object') return keyStore;
    const { records } = await keys();
    const truth = notingLongRuns(records, system.clock, processName);
    return keyStore === 'two-tier'
      ? twoTierRecordStore({ fast: (await redis()).done, truth, system, log })
      : truth;
  };

  const storeSetup = createStoreSetup(config, store, system, log);

  /** The probes of `doctor`, which leave no record behind. */
  const isTemporary = config.service.program === 'connect' && !config.registers;

  const rosterStore = async () => {
    if (isTemporary) return undefined;
    if (!config.hasDatabase) await storeSetup.found;
    const { relayLeases, watchRelayLease } = await store();
    return { leases: relayLeases, watchLease: watchRelayLease };
  };

  /**
   * Registration and directives must not load a client or query a database that the program would
   * not otherwise use.
   */
  const storeInUse = async () => {
    if (keyStore !== 'redis' && !preset.hasTimers && !store.current()) return keys();
    const opened = await store.opened();
    const mayBeAbsent = preset.hasTimers && !config.hasDatabase;
    return opened && (!mayBeAbsent || (await storeSetup.exists())) ? opened : undefined;
  };
  const registration = createRegistration(config, {
    store: async () => (await storeInUse())?.services,
    beforeReplacing: projectGuard.join,
    system,
    log,
  });
  const readAnew = async (limit = maxRegistrations) => readRegistry(await store(), limit);
  const registry = ports.keptRegistries ? readingOnce(readAnew, ports.keptRegistries) : readAnew;

  /** A worker also starts while Redis is down. Its first write then makes the check. */
  const checkEviction = async () => {
    const checking = (await redis()).checkEviction?.();
    if (!checking) return;
    await probe(config.settings, system.clock, 'Redis', checking).catch((error: unknown) =>
      rethrowUnless(error, 'STORE_UNAVAILABLE'),
    );
  };

  const records = lazy(async () => {
    const opened = await openRecords();
    if (preset.writesProbes) await checkStore(opened, system);
    else if (keyStore === 'redis' && config.registers) await checkEviction();
    return opened;
  });

  const storesDeadLetters = async (): Promise<boolean> =>
    config.deadLetters.records ||
    (preset.recordsDeadLetters && (config.database === 'postgres' || storeSetup.exists()));

  const recordsOf = async (isTransactional?: boolean): Promise<RecordStore<DedupRecord>> => {
    if (isTransactional === false || keyStore === 'database' || keyStore === 'two-tier')
      return records();
    if (isTransactional) return (await store()).records;
    const registered = lazy(async () =>
      (await storesDeadLetters().catch(() => false)) ? (await registry()).subscriptions : [],
    );
    const storeOf = async (id: string) =>
      recordsOf(
        (await registered()).some(
          (one) => one.consumer === consumerIn(id) && one.keys === 'database',
        ),
      );
    // An unusable store must fail a command before it changes anything.
    await records();
    return {
      get: async (id) => (await storeOf(id)).get(id),
      put: async (id, ...write) => (await storeOf(id)).put(id, ...write),
    };
  };

  return {
    config,
    processName,
    ...cloud,
    projectGuard,
    publisher: projectGuard.publisher(cloud.publisher),
    tasks: projectGuard.tasks(cloud.tasks),
    resources: {
      ...cloud.resources,
      /** Every publish of this program's own code checks its topic here first. */
      topic(name: string, purpose?: 'publish') {
        projectGuard.usesTopic(name);
        return cloud.resources.topic(name, purpose);
      },
    },
    system,
    log,
    emulator: ports.emulator,
    tracing,
    forwarding: createForwarding(tracing.withoutReceived),
    store,
    origin: lazy(async () =>
      createOrigin({
        store: await store(),
        system,
        log,
        retentionDays: config.streamRetentionDays,
        // The probes of `doctor --live` must leave nothing behind.
        isTemporary,
      }),
    ),
    readTerraformStore: ports.readTerraformStore,
    loadSchemaValidators: ports.loadSchemaValidators,
    ownWrites,
    dueWork: { isRun: false, hasReceiver: false },
    redis,
    records,
    recordsOf,
    storesDeadLetters,
    meter: storedDuplicates({
      keep: async (hour) =>
        typeof keyStore === 'object' ? undefined : (await keys()).duplicates(hour),
      system,
      log,
      meter: ports.meter,
    }),
    userMeter: ports.meter,
    isolation: createIsolation(),
    bodyMemory: preset.isFunction ? createBodyMemory() : undefined,
    storeSetup,
    registration,
    directives: followDirectives({ store: storeInUse, system, log }),
    roster: createRoster(rosterStore, system, log),
    registry,
    resolvedSettings: async () => resolveSettings(config, await registry()),
  };
}
