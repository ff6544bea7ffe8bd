import { textOf } from '../shared/core/errors.ts';
import { fullSubscriptionName, type OutgoingMessage } from '../shared/core/message.ts';
import { readOptions } from '../shared/core/options.ts';
import { dedupOptions } from '../shared/dedup/options.ts';
import type { Reconcile } from '../shared/dedup/run.ts';
import { createDelay } from '../shared/delay/on-message.ts';
import { createLateness } from '../shared/delay/status.ts';
import { fifoOptions } from '../shared/fifo/options.ts';
import { codeOf, grpcCode } from '../shared/google/grpc.ts';
import { readingOfSettings } from '../shared/keys/keys.ts';
import { duringRequests } from '../shared/scheduling/request-driver.ts';
import { createPush } from '../shared/transports/push.ts';
import { checkedFifoSubscription, checkedSubscription } from '../shared/transports/subscription.ts';
import { expireEveryMs, expirySource } from './background/expiry.ts';
import { consumerNameWarning } from './config/settings.ts';
import type { Consumer, ConsumerConfig, FifoConfig, Sink } from './consume/layers.ts';
import { type DeadLetterContext, deadLettersOf } from './context/dead-letters.ts';
import { lookUpPauseMs } from './context/decide-look-ups.ts';
import { recordReleaseDatabase } from './delays/release-database.ts';
import type { Runtime } from './runtime.ts';

/** A deployed function without its HTTP glue. */
export type PushService = {
  readonly push: ReturnType<typeof createPush>;
  /** Keyed by the path that a schedule posts to. */
  readonly commands?: Readonly<Record<string, () => Promise<object>>>;
  readonly isReady?: () => Promise<boolean>;
};

export type LoadedSink = { readonly handle: Sink; readonly reconcile?: Reconcile | undefined };

/**
 * Runs the sink once per message. With a topic as sink, a sequence number whose message ends here
 * is passed on as a tombstone.
 */
export async function dedupService<Transaction>(
  runtime: Runtime<Transaction>,
  sink: LoadedSink,
): Promise<PushService> {
  const topic = sinkTopicOf(runtime);
  const consumer = await checkedConsumer(runtime, sink);
  const tombstones = topic && {
    tombstones: async (message: OutgoingMessage) =>
      void (await runtime.publisher.publish(topic, [message])),
  };
  const handle = await runtime.consumer(
    { ...consumer, lease: { ...consumer.lease, ...tombstones } },
    sink.handle,
  );
  register(runtime, consumer);
  return pushService(runtime, handle);
}

/**
 * Runs the sink in order and once. `/relay` publishes what crashed publishers left, and `/sweep`
 * runs the parked messages of crashed processes.
 */
export async function fifoService<Transaction>(
  runtime: Runtime<Transaction>,
  sink: LoadedSink,
): Promise<PushService> {
  const { config, publisher, log } = runtime;
  const { settings } = config;
  const onPoison = {
    block: 'block',
    'dead-letter': 'deadLetter',
    divert: { divert: { publisher, topic: settings.FIFO_LANE_TOPIC } },
  } as const;
  const fifo = {
    options: readOptions(fifoOptions, {}, config.tuning),
    early: settings.FIFO_EARLY,
    onPoison: onPoison[settings.FIFO_ON_POISON],
    onNewEpoch: settings.FIFO_ON_NEW_EPOCH,
    startAt: settings.FIFO_START_AT === 'first-seen' ? 'firstSeen' : Number(settings.FIFO_START_AT),
    onMissing: settings.FIFO_ON_GAP,
  } satisfies FifoConfig;
  // Opens the store first: its probe has a time limit, and the checks of the subscription have
  // none.
  const pass = await runtime.relayOnce();
  const subscription = pushSubscriptionOf(runtime);
  if (subscription)
    await checkedFifoSubscription(subscription, {
      early: fifo.early,
      leaseMs: fifo.options.leaseMs,
      log,
    });
  const consumer = await checkedConsumer(runtime, sink);
  const handle = await runtime.consumer({ ...consumer, fifo }, sink.handle);
  register(runtime, { ...consumer, fifo });
  const relay: typeof pass = (how) => pass(how).finally(runtime.registration.renewed);
  // Protection: the fifo function runs the relay on a schedule.
  return {
    ...pushService(runtime, handle),
    commands: { '/relay': relay, ...(handle.sweep && { '/sweep': handle.sweep }) },
  };
}

/**
 * Turns messages with a due time into tasks. `/relay` creates the tasks that crashed publishers did
 * not create.
 */
export async function delayService<Transaction>(
  runtime: Runtime<Transaction>,
): Promise<PushService> {
  const { DELAY_LEDGER, DELAY_MODE } = runtime.config.settings;
  const [parts] = await Promise.all([runtime.delays.services(), runtime.tasks.load()]);
  const topicOf = topicsOf(runtime);
  // Called only for its warnings. If no variable names the subscription, the first message
  // identifies it.
  void topicOf(pushSubscriptionOf(runtime)?.name ?? '');
  const handlerless = DELAY_MODE === 'handler-less';
  // A handler-less function keeps the store out of a message's path, so a message that waits here
  // may be published twice.
  const store = !handlerless && { store: (await runtime.store()).records };
  const handle = createDelay({
    ...parts,
    ...store,
    ledgerAll: DELAY_LEDGER === 'all',
    handlerless,
    topicOf,
  });
  if (!handlerless) runtime.registration.delays(parts.release);
  return {
    ...pushService(runtime, handle),
    commands: { '/relay': async () => ({ tasks: await runtime.createMissingTasks() }) },
  };
}

/** Publishes delayed messages when their tasks are due, and records their lateness. */
export async function releaseService<Transaction>(runtime: Runtime<Transaction>) {
  const { delays, broker, tasks, system, log, isReady } = runtime;
  // Cloud Tasks is loaded by the warm-up, or by the first recurrence or hop.
  const [{ lateness: store, release }] = await Promise.all([
    delays.services(),
    broker.load(),
    recordReleaseDatabase(runtime),
  ]);
  runtime.registration.delays(release);
  const lateness = createLateness({ store, system, log });
  const warmUp = () => Promise.all([tasks.warmUp(), broker.warmUp()]);
  return {
    ...(await delays.taskCalls({ onPublished: lateness.add })),
    warmUp,
    isReady,
    flush: lateness.close,
  };
}

/**
 * The consumer that the variables describe.
 * @throws INVALID_SETTINGS if its subscription has incompatible settings
 */
async function checkedConsumer<Transaction>(
  runtime: Runtime<Transaction>,
  { reconcile }: LoadedSink,
): Promise<ConsumerConfig> {
  const { config, log } = runtime;
  const { settings } = config;
  const { CONSUMER: name, DEDUP_MODE: mode } = settings;
  const dedup = readOptions(dedupOptions, {}, config.tuning);
  const keys = readingOfSettings(settings);
  const doubt = consumerNameWarning(settings);
  if (doubt) log.warn({ consumer: name }, doubt);
  if (mode === 'inbox') await runtime.store();
  const subscription = pushSubscriptionOf(runtime);
  if (subscription && mode !== 'off')
    await checkedSubscription(subscription, { options: dedup, log });
  // Every message will need the client, and the first one would wait for it under its lease.
  if (sinkTopicOf(runtime)) await runtime.broker.load();
  const lease = {
    shadow: mode === 'shadow',
    onMissingKey: settings.DEDUP_MISSING_KEY === 'run' ? 'run' : 'deadLetter',
    onOutage: settings.DEDUP_ON_OUTAGE,
    effects: settings.DEDUP_EFFECTS,
    ...(reconcile && { reconcile }),
  } as const;
  return { name, mode: mode === 'inbox' || mode === 'off' ? mode : 'lease', dedup, keys, lease };
}

type Shared = DeadLetterContext & Pick<Runtime, 'broker' | 'registration'>;

const sinkTopicOf = ({ config }: Shared): string | undefined =>
  /^topic:(.+)$/s.exec(config.settings.SINK)?.[1];

/** The subscription that pushes here, if a variable names it. */
function pushSubscriptionOf({ config: { settings, projectId }, broker }: Shared) {
  const { SUBSCRIPTION: name } = settings;
  return name === '' ? undefined : broker.subscription(fullSubscriptionName(name, projectId));
}

function register({ config, registration }: Shared, consumer: ConsumerConfig): void {
  registration.handles({ name: config.settings.SUBSCRIPTION, delivery: 'push', consumer });
}

function pushService<Transaction>(runtime: Runtime<Transaction>, handle: Consumer): PushService {
  const { system, log, isReady } = runtime;
  // Protection: a function publishes its dead letters to the configured topic.
  const deadLetters = deadLettersOf(runtime, { consumer: runtime.config.settings.CONSUMER });
  const strays = deadLetters.topic === undefined ? undefined : deadLetters;
  const push = createPush({
    handle,
    deadLetters,
    strays,
    system,
    log,
    subscription: pushSubscriptionOf(runtime)?.name,
  });
  const expire = duringRequests(expirySource(runtime, 1), expireEveryMs, system.clock, log);
  return {
    async push(request) {
      runtime.registration.touch();
      return (await Promise.all([push(request), expire()]))[0];
    },
    isReady,
  };
}

/** Only a warning, because this setup works with a filter. */
const isFinalToo =
  'FINAL_TOPIC is the topic of SUBSCRIPTION, which pushes here: without a filter its consumers get a delayed message at once, and drop it when it is due';

/**
 * Looks up the topic of a subscription, once for each. A subscription that may not be read has
 * none.
 */
function topicsOf({
  config,
  broker,
  system: { clock },
  log,
}: Shared): (subscription: string) => Promise<string | undefined> {
  const known = new Map<string, Promise<string | undefined>>();
  /** When to repeat a look-up that has failed. */
  const againAtMs = new Map<string, number>();
  const read = async (subscription: string) => {
    try {
      const [{ topic }] = await broker.subscription(subscription).getMetadata();
      if (topic === config.delays.finalTopic) log.warn({ subscription, topic }, isFinalToo);
      return topic ?? undefined;
    } catch (error) {
      log[againAtMs.has(subscription) ? 'debug' : 'warn'](
        { subscription, reason: textOf(error) },
        'could not read the subscription, so it is unknown whether a message is already on its target topic',
      );
      if (codeOf(error) !== grpcCode.permissionDenied)
        againAtMs.set(subscription, clock.monotonicMs() + lookUpPauseMs.shortest);
      return undefined;
    }
  };
  return async (subscription) => {
    if (subscription === '') return undefined;
    if (clock.monotonicMs() >= (againAtMs.get(subscription) ?? Number.POSITIVE_INFINITY)) {
      againAtMs.set(subscription, Number.POSITIVE_INFINITY);
      known.delete(subscription);
    }
    const topic = known.get(subscription) ?? read(subscription);
    known.set(subscription, topic);
    return topic;
  };
}
