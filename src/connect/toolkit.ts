import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Emulator } from '../emulator/server.ts';
import type { Outgoing } from '../runtime/message.ts';
import { createPublishing, type Outboxes } from '../runtime/publisher.ts';
import { checkTopicName, createResources, type Resources } from '../runtime/resources.ts';
import type { Settings } from '../runtime/settings.ts';
import type { RunningWork } from '../shared/core/due-work.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log, Publisher, RecordStore, System } from '../shared/core/ports.ts';
import { system as machine } from '../shared/core/time.ts';
import type { DedupRecord } from '../shared/dedup/decide.ts';
import { type KeepDuplicates, storedDuplicates } from '../shared/dedup/duplicates.ts';
import { notingLongRuns } from '../shared/dedup/long-runs.ts';
import { twoTierRecordStore } from '../shared/dedup/two-tier.ts';
import { duplicatesInFirestore } from '../shared/firestore/duplicates.ts';
import { firestoreRecordStore } from '../shared/firestore/records.ts';
import { firestoreStreamStore } from '../shared/firestore/streams.ts';
import { pubsubPublisher } from '../shared/google/pubsub.ts';
import type { RelayLease } from '../shared/outbox/decide.ts';
import { type RunningRelay, startRelay } from '../shared/outbox/relay.ts';
import { createSequencer } from '../shared/outbox/sequencer.ts';
import { duplicatesInRedis } from '../shared/redis/duplicates.ts';
import { redisDoneCache, redisRecordStore } from '../shared/redis/records.ts';
import { watchAbandonedDelays } from './abandoned-delays.ts';
import { type Clients, type Emulators, openClients } from './clients.ts';
import type { ConnectOptions, SubscribeOptions, Toolkit } from './connect.ts';
import { delaysOf } from './delays.ts';
import { type ReleaseServer, serveReleases } from './emulator-release.ts';
import type { Later } from './later.ts';
import { streamsOf } from './streams.ts';
import { type RunningSubscription, subscribe } from './subscribe.ts';

type Given = {
  readonly options: ConnectOptions;
  readonly settings: Settings;
  readonly environment: Environment;
  readonly log: Log;
  readonly emulators: Emulators;
  /** In this process. */
  readonly emulator: Emulator | undefined;
  /** Closed with the connection. */
  readonly ownEmulator?: Emulator | undefined;
};

/** What the parts of a connection share. */
export type Base = Pick<ConnectOptions, 'meter' | 'queues' | 'release'> &
  Pick<Given, 'settings' | 'environment' | 'log' | 'emulators' | 'emulator'> & {
    readonly projectId: string;
    readonly prefix: string;
    readonly pubsub: Clients['pubsub'];
    readonly firestore: () => Firestore;
    readonly publisher: Publisher;
    readonly system: System;
    readonly resources: Resources;
    readonly isEmulated: boolean;
    readonly mayCreate: boolean;
    /** Whether this process does what others left. */
    readonly relays: boolean;
    readonly deadLetterTopic: string | undefined;
    readonly dedupStore: () => RecordStore<DedupRecord>;
    readonly outboxes: () => Outboxes;
  };

/** Puts the parts together. Nothing is asked of a service before the first call, but by the relay. */
export function createToolkit(given: Given): Toolkit {
  const { options, settings, environment, log, emulators, emulator, ownEmulator } = given;
  const projectId = settings.GOOGLE_CLOUD_PROJECT;
  const prefix = settings.COLLECTION_PREFIX;
  const { numbering: mode = 'outbox' } = options;
  if (mode !== 'outbox' && mode !== 'compact') throw invalid(`numbering is "${mode}"; it must be outbox or compact`);
  const clients = openClients(options, settings, emulators, emulator !== undefined);
  const { pubsub, firestore } = clients;
  const publisher = pubsubPublisher(pubsub);
  const system = emulator ? inTimeOf(emulator) : machine;
  const isEmulated = emulators.pubsub !== undefined;
  const mayCreate = options.create ?? isEmulated;
  const isManual = emulator !== undefined && 'advance' in emulator.time;
  const resources = createResources({ pubsub, projectId, mayCreate, log, retryPolicy: isManual ? undefined : retryPolicy });

  const keep = duplicatesBeside(options, firestore, prefix);
  const duplicates = keep && storedDuplicates({ keep, system, log, meter: options.meter });

  let opened: (Outboxes & { readonly relay: RunningRelay | undefined }) | undefined;
  let abandonedDelays: RunningWork | undefined;
  const outboxes = () => {
    if (opened) return opened;
    opened = openOutboxes(base, mode);
    if (base.relays) abandonedDelays = watchAbandonedDelays(base, openedLater);
    return opened;
  };
  const base: Base = {
    ...{
      settings,
      environment,
      log,
      emulators,
      emulator,
      projectId,
      prefix,
      pubsub,
      firestore,
      publisher,
      system,
      resources,
      isEmulated,
      mayCreate,
    },
    ...{ meter: duplicates ?? options.meter, queues: options.queues, release: options.release, outboxes },
    relays: options.relay !== false,
    deadLetterTopic: options.deadLetterTopic ?? (settings.DEAD_LETTER_TOPIC || undefined),
    dedupStore: () => dedupStoreOf(base, options),
  };

  let later: Promise<Later> | undefined;
  const openedLater = (): Promise<Later> => {
    const opening = later ?? import('./later.ts').then(({ openLater }) => openLater(base));
    later = opening;
    opening.then(
      // From here on this connection creates all tasks that are missing.
      () => void abandonedDelays?.stop(),
      () => {
        // Its queue may be there the next time.
        if (later === opening) later = undefined;
      },
    );
    return opening;
  };
  const publishAll = createPublishing({
    projectId,
    publisher,
    system,
    mode,
    outboxes,
    checkTopic: resources.topic,
    delays: async () => (await openedLater()).within,
  });
  const release: Toolkit['release'] = async (request, response) => (await openedLater()).release(request, response);
  let standby: Promise<ReleaseServer | undefined> | undefined;
  /** On an emulator a subscriber releases the delayed messages of publishers that have ended. Subscribing does not wait for that. */
  const standBy = (): void => {
    if (!isEmulated || !emulators.tasks || !base.relays) return;
    standby ??= serveReleases(base, release, { standby: true }).catch((error: unknown) => {
      log.warn({ reason: textOf(error) }, 'this process does not release the delayed messages of other processes');
      return undefined;
    });
  };
  const subscriptions = new Set<RunningSubscription>();
  const underWay = new Set<Promise<unknown>>();
  let closing: Promise<void> | undefined;
  let isClosed = false;

  /** A call that closing waits for. @throws SERVICE_UNAVAILABLE once it is closed */
  const whileOpen = async <T>(call: () => Promise<T>): Promise<T> => {
    if (isClosed) throw new ToolkitError('SERVICE_UNAVAILABLE', 'this connection is closed');
    const work = call();
    underWay.add(work);
    try {
      return await work;
    } finally {
      underWay.delete(work);
    }
  };
  const onDelays = <T>(call: (delays: Later['delays']) => Promise<T>): Promise<T> =>
    whileOpen(async () => call((await openedLater()).delays));

  const shutDown = async (): Promise<void> => {
    // Handlers may publish until they are done.
    await Promise.all([...subscriptions].map((subscription) => subscription.close()));
    isClosed = true;
    await Promise.allSettled(underWay);
    // First, because these may be opening the delays.
    await Promise.all([abandonedDelays?.stop(), standby?.then((server) => server?.close())]);
    await Promise.all([
      duplicates?.close(),
      opened?.sequencer.close(),
      opened?.relay?.stop(),
      later?.then(
        (open) => open.close(),
        () => {},
      ),
    ]);
    await clients.close();
    await ownEmulator?.close();
  };

  // Whatever a process left that died is published as soon as another one is there.
  if (base.relays && !options.redis && typeof options.store !== 'object') outboxes();

  return {
    projectId,
    pubsub,
    get firestore() {
      return firestore();
    },
    publish: (async (topic: string, message: Outgoing | readonly Outgoing[], { transaction } = {}) =>
      whileOpen(async () => {
        checkTopicName(topic);
        const published = await publishAll(topic, Array.isArray(message) ? message : [message as Outgoing], transaction);
        return Array.isArray(message) ? published : published[0];
      })) as Toolkit['publish'],
    subscribe: ((name: string, handle: () => unknown, how?: SubscribeOptions) =>
      whileOpen(async () => {
        standBy();
        const subscription = await subscribe(base, name, handle, how);
        subscriptions.add(subscription);
        return {
          async close() {
            await subscription.close();
            subscriptions.delete(subscription);
          },
        };
      })) as Toolkit['subscribe'],
    delays: delaysOf(base, onDelays),
    streams: streamsOf(base, subscriptions),
    release,
    close() {
      closing ??= shutDown();
      return closing;
    },
  };
}

/** Of subscriptions that are made: a message that was given back waits so long, each time longer. */
const retryPolicy = { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 600 } };

/** Instants are the emulator's; what waits for an answer waits in real time. */
const inTimeOf = ({ time }: Emulator): System => ({ ...machine, clock: { ...machine.clock, nowMs: () => time.nowMs() } });

const storeKind = ({ store, redis }: ConnectOptions) => store ?? (redis ? 'redis' : 'firestore');

/** Where the records are: who keeps them in Redis may have no database, and of a store of the user's own nothing is known. */
function duplicatesBeside(options: ConnectOptions, db: () => Firestore, prefix: string): KeepDuplicates | undefined {
  const kind = storeKind(options);
  if (kind === 'redis') return options.redis && duplicatesInRedis(options.redis, prefix).keep;
  return typeof kind === 'object' ? undefined : duplicatesInFirestore(db, prefix);
}

/** @throws INVALID_SETTINGS */
function dedupStoreOf({ firestore, system, log, prefix }: Base, options: ConnectOptions): RecordStore<DedupRecord> {
  const { redis } = options;
  const kind = storeKind(options);
  if (typeof kind === 'object') return kind;
  const truth = () => notingLongRuns(firestoreRecordStore<DedupRecord>(firestore(), system.clock, `${prefix}ptk-dedup`), system.clock);
  if (kind === 'firestore') return truth();
  if (kind !== 'redis' && kind !== 'two-tier')
    throw invalid(`store is "${kind}"; it must be firestore, redis, two-tier, or a record store`);
  if (!redis) throw invalid(`store "${kind}" needs redis: a connected client`);
  if (kind === 'redis') return redisRecordStore<DedupRecord>(redis, `${prefix}ptk:dedup:`);
  return twoTierRecordStore<DedupRecord>({ fast: redisDoneCache(redis, `${prefix}ptk:done:`), truth: truth(), system, log });
}

/** What numbers messages, and what publishes those of transactions and of processes that died. */
function openOutboxes(
  { firestore, system, log, prefix, publisher, relays }: Base,
  mode: 'outbox' | 'compact',
): Outboxes & { readonly relay: RunningRelay | undefined } {
  const db = firestore();
  const streams = firestoreStreamStore(db, system.clock, prefix);
  const leases = firestoreRecordStore<RelayLease>(db, system.clock, `${prefix}ptk-relays`);
  const parts = { streams, leases, publisher, system, log };
  return {
    firestore: db,
    streams,
    sequencer: createSequencer<Transaction>({ ...parts, mode }),
    relay: relays ? startRelay(parts) : undefined,
  };
}
