import { type DeliveryContext, failedDeadLetter, nack, type VerdictHandler } from '../../shared/core/delivery.ts';
import { invalid } from '../../shared/core/errors.ts';
import { fullSubscriptionName, type Message, traceIdOf } from '../../shared/core/message.ts';
import { type Options, readOptions } from '../../shared/core/options.ts';
import type { SweepPlaces } from '../../shared/core/ports.ts';
import { isFailure, type RetryPolicy } from '../../shared/core/retry-policy.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { Sweep } from '../../shared/fifo/sweep.ts';
import { longestRetentionSeconds } from '../../shared/google/safe-resources.ts';
import { keyingDeadLetters } from '../../shared/keys/key-rules.ts';
import type { Pass } from '../../shared/scheduling/request-driver.ts';
import type { pullOptions } from '../../shared/transports/pull.ts';
import { checkStreamAttempts, checkSubscription, type SubscriptionFacts } from '../../shared/transports/subscription.ts';
import type { Context } from '../context/context.ts';
import { deadLettersOf, markingRecords, noTopic, retryPartsOf } from '../context/dead-letters.ts';
import { type KnownSubscription, shortName } from '../context/resources.ts';
import type { SubscriptionWork } from '../local/settled.ts';
import { type BatchConfig, createBatches } from './batches.ts';
import type { Controls, createControls } from './controls.ts';
import { refusingEarly, waitingUntilDue } from './early-messages.ts';
import { ignoringForeignCodes, keepingDetails, type Send } from './handler.ts';
import { checkKeyPlace } from './key-store-check.ts';
import { type Consumer, type ConsumerConfig, createConsumer, type FifoConfig, type Sink } from './layers.ts';
import { withLazyStreams } from './lazy-streams.ts';
import { honouringWaits } from './requested-waits.ts';
import { expiryOf, guardingRetention } from './retention.ts';
import { createRetries } from './retries.ts';
import { withShadow } from './shadow.ts';
import { streamRulesOf } from './subscription-streams.ts';

export type SubscriptionConfig = {
  readonly name: string;
  /** The topic that the subscription must belong to. */
  readonly topic: string | undefined;
  readonly consumer: ConsumerConfig;
  readonly pull: Partial<Options<typeof pullOptions>>;
  /** If set, the sink ends in `joinBatch`. */
  readonly batch?: BatchConfig | undefined;
  readonly deliverEarly?: boolean | undefined;
  /** The controls whose `guard` wraps the sink's handler. */
  readonly controls?: ReturnType<typeof createControls>;
};

export type RunningSubscription = {
  readonly name: string;
  readonly consumer: string;
  readonly mode: ConsumerConfig['mode'];
  /** `undefined` if the subscription may not be read. */
  readonly known?: KnownSubscription | undefined;
  readonly controls: Controls;
  readonly fifoOptions: FifoConfig['options'];
  readonly startAt?: FifoConfig['startAt'] | undefined;
  /** Runs the messages that a command has unblocked in a stream. Absent if the consumer keeps no streams in order. */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /** Starts the retry of one of its dead letters. */
  offerRetry(id: string): unknown;
  /** Schedules a pass to look for requested retries soon. It never rejects. Absent for a pull, which watches the store. */
  checkRetries?(): Promise<void>;
  /** Schedules a pass to run what is due. Absent for a pull too. @returns false if only a tick can do that */
  wakeNow?(): Promise<boolean>;
  /** One pass over its stored work. A pull reports no counts. */
  tick(): Promise<Pass>;
  /** The interface for `settled`; absent if the subscription was never pulled. */
  readonly work?: SubscriptionWork;
  /** @param atMostMs shortens the time that handlers get */
  close(atMostMs?: number): Promise<void>;
};

/** The runtime's dependencies for each subscription. */
export type ConsumingParts<Transaction> = {
  readonly sink: Sink;
  /** Starts the relay, which publishes what handlers send. */
  readonly startBackground: () => Promise<void>;
  /** After this signal aborts, no more messages are accepted. */
  readonly closing: AbortSignal;
  readonly write: Send<Transaction>;
};

type TransportRules = {
  readonly known: KnownSubscription | undefined;
  readonly controls: ReturnType<typeof createControls>;
  /** Whether the transport hands over the messages of an ordering key one at a time. First called with the first message. */
  readonly isOrdered: () => boolean;
  /** Applies without the option `retry`. */
  readonly defaultPolicy: RetryPolicy | undefined;
  readonly isPushed?: boolean;
};

export type Consuming = Awaited<ReturnType<typeof openConsuming>>;

/**
 * Checks a subscription, and assembles everything between its transport, pull or push, and its handler. Nothing runs yet.
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function openConsuming<Transaction>(
  context: Context<Transaction>,
  { name, consumer, batch, deliverEarly }: SubscriptionConfig,
  { sink, startBackground, write }: ConsumingParts<Transaction>,
  given: TransportRules,
) {
  const { resources } = context;
  const { known } = given;
  if (known) context.forwarding.subscribed(fullSubscriptionName(name, context.config.projectId), known.topic);
  const route = deadLettersOf(context, { consumer: consumer.name, policyTopic: known?.deadLetterTopic, mode: consumer.mode });
  if (route.topic !== undefined) await resources.topic(route.topic);
  const dedup = { ...lifetimesFor(known), ...consumer.dedup };
  if (known) checkFits(context, name, known.facts, dedup);
  const { isExpiring, mayExpire, forgetRetention } = expiryOf(known?.facts, context.system.clock, given.isPushed);
  const rules = await streamRulesOf(context, name, known, consumer, given.isPushed);
  const owner = { consumer: consumer.name, subscription: shortName(name) };
  const retry = consumer.retry ?? given.defaultPolicy;
  const waits = createRetries(context, {
    owner,
    isOrdered: given.isOrdered,
    isExpiring,
    mayExpire,
    isPushed: given.isPushed ?? false,
    isTransactional: consumer.mode === 'inbox',
    hasAttemptLimit: consumer.retry !== undefined,
    dedup,
  });
  const deadLetters = waits.endingWith(keyingDeadLetters(route, consumer.keys?.keyOf));
  const holdEnds: (() => void)[] = [];
  const onHolds = (end: () => void) => void holdEnds.push(end);
  const fifo = rules && { ...rules, wake: waits.wake, onHolds, isExpiring: (message: Message) => isExpiring(message, true) };
  const { clock } = context.system;
  const ownSink = honouringWaits(
    (message, own) => sink(copyOf((own as DeliveryContext).original ?? message), own),
    retry !== undefined,
    context.log,
  );
  const dueSink = waits.inTurn(deliverEarly ? ownSink : refusingEarly(clock, ownSink));
  const around = (call: Sink) =>
    honouringWaits(keepingDetails(context, consumer, ignoringForeignCodes(call)), retry !== undefined, context.log);
  const batches = batch && createBatches(context, { consumer, batch, write, around });
  const shadow = withShadow(context, (...parts) => createConsumer(...parts, deadLetters));
  const layersOf = (config: ConsumerConfig) => shadow.create({ ...config, batchLayers: batches?.layers }, dueSink);
  const onDatabase = async () => void (await Promise.all([startBackground(), waits.useDatabase()]));
  // In shadow mode the redelivery would run again after its copy. A pull without a retry policy gets the message again at once.
  const isBackedOff = !known || known.facts.retryPolicy !== undefined || given.isPushed;
  const keepsCopies = isBackedOff && context.config.deadLetters.records && !consumer.lease?.shadow;
  const retryNow = { subscription: owner.subscription, keepCopy: keepsCopies ? waits.keepCopy : undefined };
  const opened = await openLayers(context, { ...consumer, dedup, fifo, retry, retryNow }, layersOf, onDatabase);
  const layers = deliverEarly ? opened : waitingUntilDue(clock, opened);
  await checkKeyPlace(context, consumer, resources.hasCreated(name));
  const { leaseMs } = readOptions(dedupOptions, dedup, context.config.tuning);
  const retryParts = await retryPartsOf(context, consumer.mode === 'inbox');
  const keeping = (handle: VerdictHandler) => keepingDeadLetters(context, handle, route.refuses);
  return {
    described: {
      name,
      known,
      consumer: consumer.name,
      mode: consumer.mode,
      fifoOptions: consumer.fifo?.options,
      startAt: consumer.fifo?.startAt,
    },
    /** Takes the deliveries of the transport. */
    deliver: markingLastDeliveries(context, consumer, known, keeping(guardingRetention(isExpiring, waits.storing(layers)))),
    sweep: layers.sweep,
    forgetRetention,
    deadLetters,
    waits,
    batches,
    shadowCounts: shadow.counts,
    /** Runs the messages that are waiting for a retry. */
    storedRetries: {
      ...{ handle: keeping(layers), deadLetters, leaseMs },
      sweep: async (stream: string, places: SweepPlaces) => layers.sweep?.(stream, places),
      replaces: rules?.receives?.membership.replaces().map(shortName) ?? [],
    },
    /** The same for dead letters whose retry was requested; `undefined` if dead letters are not stored. */
    deadLetterRetries: retryParts && { ...retryParts, owner, handle: layers, leaseMs },
    /** Hands over a batch that is not full, and parks the early messages of streams. */
    flush(): void {
      batches?.flush();
      for (const end of holdEnds) end();
    },
  };
}

/** A handler may change its message, and what is stored for a retry or as a dead letter must be what was published. */
const copyOf = (message: Message): Message => ({ ...message, data: Buffer.from(message.data), attributes: { ...message.attributes } });

/** Opens the database and starts the background work; later, if the program may have no database. */
async function openLayers<Transaction>(
  context: Context<Transaction>,
  consumer: ConsumerConfig,
  layersOf: (consumer: ConsumerConfig) => Promise<Consumer>,
  startBackground: () => Promise<void>,
): Promise<Consumer> {
  const { hasDatabase, tuning } = context.config;
  const open = async () => {
    const layers = await layersOf(consumer);
    await startBackground();
    return layers;
  };
  if (hasDatabase || consumer.mode === 'inbox') return open();
  // Invalid options must fail the call, and not the first message.
  readOptions(fifoOptions, consumer.fifo?.options, tuning);
  return withLazyStreams(context, await layersOf({ ...consumer, fifo: undefined }), open);
}

const defaults = { leaseMs: dedupOptions.leaseMs.default, ttlSeconds: dedupOptions.ttlSeconds.default };

/** The lease covers the ack deadline, and a record outlives every delivery of its message. */
function lifetimesFor(known: KnownSubscription | undefined): typeof defaults {
  if (!known) return { ...defaults, ttlSeconds: longestRetentionSeconds };
  const { ackDeadlineSeconds, retentionSeconds, topicRetentionSeconds = 0 } = known.facts;
  const withDeadLetters = known.deadLetterTopic === undefined ? 0 : retentionSeconds + longestRetentionSeconds;
  const ttlSeconds = Math.max(defaults.ttlSeconds, retentionSeconds, topicRetentionSeconds, withDeadLetters);
  return {
    leaseMs: Math.max(defaults.leaseMs, ackDeadlineSeconds * 1_000),
    ttlSeconds: Math.min(Math.ceil(ttlSeconds), dedupOptions.ttlSeconds.max),
  };
}

/** @throws INVALID_SETTINGS with every reason why messages would be lost, duplicated or stuck */
function checkFits({ log, config }: Pick<Context, 'log' | 'config'>, name: string, facts: SubscriptionFacts, rules: typeof defaults): void {
  const ofStreams = checkStreamAttempts(facts, { early: 'park', leaseMs: rules.leaseMs });
  const findings = [...checkSubscription(facts, rules), ...ofStreams];
  const refused = findings.flatMap(({ level, text }) => (level === 'refuse' ? [text] : []));
  if (refused.length > 0) throw invalid(`subscription ${name} has incompatible settings: ${refused.join('; and ')}`);
  if (!config.isLocal)
    for (const { text } of findings) log.warn({ subscription: name, reason: text }, 'subscription has incompatible settings');
}

/**
 * A subscription's dead-letter policy silently removes a message after its last delivery. If the message is redelivered after all, that run clears the
 * mark.
 */
function markingLastDeliveries<Transaction>(
  context: Context<Transaction>,
  { name, keys, mode }: ConsumerConfig,
  known: KnownSubscription | undefined,
  handle: VerdictHandler,
): VerdictHandler {
  const most = known?.facts.maxDeliveryAttempts;
  if (most === undefined) return handle;
  const marks = keyingDeadLetters(
    markingRecords(context, name, { isTransactional: mode === 'inbox', hasEnded: true }, { async publish() {} }),
    keys?.keyOf,
  );
  return async (message, given) => {
    const verdict = await handle(message, given);
    if (isFailure(verdict) && (message.deliveryAttempt ?? 0) >= most)
      await marks.publish(message, failedDeadLetter('attempts', '', undefined));
    return verdict;
  };
}

/** The back-off of a dead letter that has no topic to go to: it would otherwise be redelivered at once. */
const keptMs = 60_000;

const keepingDeadLetters =
  ({ log }: Pick<Context, 'log'>, handle: VerdictHandler, refuses: () => Promise<boolean>): VerdictHandler =>
  async (message, context) => {
    const verdict = await handle(message, context);
    if (verdict.kind !== 'deadLetter' || !(await refuses())) return verdict;
    const { reason, detail } = verdict;
    log.error(
      { messageId: message.messageId, traceId: traceIdOf(message), reason, detail },
      `message kept on its subscription: it can never be handled, and ${noTopic}`,
    );
    return nack('failed', keptMs);
  };
