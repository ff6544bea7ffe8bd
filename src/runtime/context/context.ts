import { hostname } from 'node:os';
import type { KeyStore, Store } from '../../shared/backends/store/store.ts';
import { invalid } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { consumerIn } from '../../shared/core/message.ts';
import type { RecordStore } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { storedDuplicates } from '../../shared/dedup/duplicates.ts';
import { notingLongRuns } from '../../shared/dedup/long-runs.ts';
import { checkStore } from '../../shared/dedup/store-check.ts';
import { twoTierRecordStore } from '../../shared/dedup/two-tier.ts';
import { createIsolation } from '../../shared/execution/admission.ts';
import { createBodyMemory } from '../../shared/execution/body-memory.ts';
import { createRoster } from '../../shared/execution/scheduling/roster.ts';
import { followDirectives } from '../../shared/fifo/directives/follow.ts';
import { createOrigin } from '../../shared/outbox/origin.ts';
import { readRegistry } from '../../shared/registry/registry.ts';
import type { Config } from '../config/config.ts';
import { resolveSettings } from '../config/resolve-settings.ts';
import { createForwarding } from './forwarding.ts';
import { createOwnWrites } from './own-writes.ts';
import type { Ports } from './ports.ts';
import { createProjectGuard } from './project-guard.ts';
import { restoringResources } from './recreate-resources.ts';
import { createRegistration } from './registration.ts';
import { createStoreSetup } from './store-setup.ts';
import { noTracing } from './tracing.ts';

/** A command reads the whole registry, up to this many records. */
const maxRegistrations = 1_000;

export type RuntimeContext<Transaction = unknown> = ReturnType<
  typeof createRuntimeContext<Transaction>
>;

/**
 * What the parts of a runtime share: its configuration, and its ports with each store opened at
 * most once.
 */
export function createRuntimeContext<Transaction>(config: Config, ports: Ports<Transaction>) {
  const { keyStore, preset } = config;
  const { system, log, tracing = noTracing } = ports;
  const { deployment } = config.platform;
  const processName = `${hostname()} pid ${process.pid}${deployment && ` (Cloud Run ${deployment})`}`;
  const ownWrites = createOwnWrites();
  const store = lazy(async (): Promise<Store<Transaction>> => {
    const opened = await ports.store();
    // A command or a function reports a full server instead.
    if (preset.hasTimers) await opened.waitForConnection?.();
    if (config.mayCreate) await opened.migrate?.();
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
  const registry = async (limit = maxRegistrations) => readRegistry(await store(), limit);

  const records = lazy(async () => {
    const opened = await openRecords();
    if (preset.writesProbes) await checkStore(opened, system);
    return opened;
  });

  /**
   * With keys in Redis or a custom store, Firestore may not exist.
   * @throws if it does not respond
   */
  const storesDeadLetters = async (): Promise<boolean> =>
    config.deadLetters.records ||
    (preset.recordsDeadLetters && (config.database === 'postgres' || storeSetup.exists()));

  /**
   * A consumer's dedup records. With transactions they are in the database, whichever store other
   * consumers use.
   * @param isTransactional if omitted, the registry says so for the consumer of each record
   */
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
    /** Names this process for an operator who must restart it. */
    processName,
    ...cloud,
    projectGuard,
    publisher: projectGuard.publisher(cloud.publisher),
    tasks: projectGuard.tasks(cloud.tasks),
    resources: {
      ...cloud.resources,
      /** Every publish of this program's own code checks its topic here first. */
      topic(name: string) {
        projectGuard.usesTopic(name);
        return cloud.resources.topic(name);
      },
    },
    system,
    log,
    emulator: ports.emulator,
    tracing,
    forwarding: createForwarding(tracing.withoutReceived),
    store,
    /** The origin of the streams that this database numbers. */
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
    /** Whether this program is known to run due work: it has CPU, or `tick` is called. */
    dueWork: { isRun: config.platform.cpu === 'requests' || !config.platform.isThrottled },
    redis,
    /** The dedup records. @throws INVALID_SETTINGS */
    records,
    recordsOf,
    storesDeadLetters,
    /**
     * Also stores duplicate counts next to the records, for the console. A custom record store does
     * not support this.
     */
    meter: storedDuplicates({
      keep: async (hour) =>
        typeof keyStore === 'object' ? undefined : (await keys()).duplicates(hour),
      system,
      log,
      meter: ports.meter,
    }),
    /** The user's own meter, for what is measured with every message. */
    userMeter: ports.meter,
    isolation: createIsolation(),
    /** Only a deployed function has a known amount of memory. */
    bodyMemory: preset.isFunction ? createBodyMemory() : undefined,
    storeSetup,
    registration,
    /** What operators have ordered for the subscriptions of this database. */
    directives: followDirectives({ store: storeInUse, system, log }),
    /** Which process looks for each kind of due records. */
    roster: createRoster(rosterStore, system, log),
    /** Reads what running services have registered. @throws STORE_UNAVAILABLE */
    registry,
    /**
     * The settings of an operator's tool, with the missing ones filled from the registry as it is
     * now.
     * @throws STORE_UNAVAILABLE
     */
    resolvedSettings: async () => resolveSettings(config, await registry()),
  };
}
