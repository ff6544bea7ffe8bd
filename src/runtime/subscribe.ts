import { nack, type VerdictHandler } from '../shared/core/delivery.ts';
import { invalid } from '../shared/core/errors.ts';
import { fullSubscriptionName, type Message, traceIdOf } from '../shared/core/message.ts';
import { type Options, readOptions } from '../shared/core/options.ts';
import { asPublished, startRetries } from '../shared/dead-letters/retries.ts';
import { dedupOptions } from '../shared/dedup/options.ts';
import { fifoOptions } from '../shared/fifo/options.ts';
import type { Sweep } from '../shared/fifo/sweep.ts';
import { longestRetentionSeconds } from '../shared/google/safe-resources.ts';
import { keyingDeadLetters } from '../shared/keys/key-rules.ts';
import { type pullOptions, startSharedPull } from '../shared/transports/pull.ts';
import { checkFifoSubscription, checkSubscription, type SubscriptionFacts } from '../shared/transports/subscription.ts';
import { type BatchConfig, createBatches } from './batches.ts';
import { type Consumer, type ConsumerConfig, createConsumer, type FifoConfig, type Sink } from './consumer.ts';
import type { Context } from './context.ts';
import { type Controls, createControls, noControls } from './controls.ts';
import { deadLetterPartsOf, deadLettersOf, noTopic } from './dead-letters.ts';
import { refusingEarly, waitingUntilDue } from './early-messages.ts';
import { ignoringForeignCodes, type Send } from './handler.ts';
import { checkKeyPlace } from './key-place.ts';
import { withLazyStreams } from './lazy-streams.ts';
import { honouringWaits } from './requested-waits.ts';
import { type KnownSubscription, shortName } from './resources.ts';
import { expiryOf, guardingRetention } from './retention.ts';
import { createRetries, defaultPolicyOf } from './retries.ts';
import type { SubscriptionWork } from './settled.ts';
import { withShadow } from './shadow.ts';
import { storeTimeOf, streamRulesOf } from './subscription-streams.ts';
import { skippingIdleSweeps, sweepingInPull } from './sweeps.ts';

export type SubscriptionConfig = {
  readonly name: string;
  /** The topic that the subscription must belong to. */
  readonly topic: string | undefined;
  readonly consumer: ConsumerConfig;
  readonly pull: Partial<Options<typeof pullOptions>>;
  /** With it the sink ends in `joinBatch`. */
  readonly batch?: BatchConfig | undefined;
  /** Those whose `guard` the sink calls its handler through. */
  readonly controls?: ReturnType<typeof createControls>;
};

export type RunningSubscription = {
  readonly name: string;
  readonly consumer: string;
  readonly controls: Controls;
  readonly fifoOptions: FifoConfig['options'];
  /** Runs what a command has freed in a stream. Absent if the consumer keeps no streams in order. */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /** Starts the retry of one of its dead letters. */
  offerRetry(id: string): void;
  /** What `settled` asks of it; absent if it never pulled. */
  readonly work?: SubscriptionWork;
  close(): Promise<void>;
};

/**
 * Checks a subscription, and pulls its messages into a consumer.
 * @param startBackground starts the relay, which publishes what handlers send
 * @param closing once it has aborted, nothing is pulled
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function subscribe<Transaction>(
  context: Context<Transaction>,
  { name, topic, consumer, pull: options, batch, controls = createControls(context, name, undefined) }: SubscriptionConfig,
  sink: Sink,
  startBackground: () => Promise<void>,
  closing: AbortSignal,
  write: Send<Transaction>,
): Promise<RunningSubscription> {
  const { broker, resources, log, meter } = context;
  const known = await resources.subscription(name, topic, () => storeTimeOf(context));
  if (known) context.forwarding.subscribed(fullSubscriptionName(name, context.config.projectId), known.topic);
  const route = deadLettersOf(context, { consumer: consumer.name, policyTopic: known?.deadLetterTopic });
  const deadLetters = keyingDeadLetters(route, consumer.keys?.keyOf);
  if (deadLetters.topic !== undefined) await resources.topic(deadLetters.topic);
  const dedup = { ...lifetimesFor(known), ...consumer.dedup };
  if (known) checkFits(context, name, known.facts, dedup);
  const isExpiring = expiryOf(known?.facts, context.system.clock);
  const rules = await streamRulesOf(context, name, known, consumer);
  const owner = { consumer: consumer.name, subscription: shortName(name) };
  const retry = consumer.retry ?? defaultPolicyOf(context, known);
  const waits = createRetries(context, {
    owner,
    isOrdered: () => pull.isOrdered(),
    unlessPaused: controls.unlessPaused,
    isExpiring: consumer.retry ? undefined : isExpiring,
    dedup,
  });
  const holdEnds: (() => void)[] = [];
  const onHolds = (end: () => void) => void holdEnds.push(end);
  const fifo = rules && { ...rules, wake: waits.wake, onHolds, isExpiring: (message: Message) => isExpiring(message, true) };
  const { clock } = context.system;
  const ownSink = honouringWaits((message, given) => sink(copyOf(asPublished(message)), given), retry !== undefined);
  const dueSink = waits.inTurn(refusingEarly(clock, ownSink));
  const around = (call: Sink) => honouringWaits(ignoringForeignCodes(call), retry !== undefined);
  const batches = batch && createBatches(context, { consumer, batch, write, around });
  const shadow = withShadow(context, (...parts) => createConsumer(...parts, deadLetters));
  const layersOf = (config: ConsumerConfig) => shadow.create({ ...config, batchLayers: batches?.layers }, dueSink);
  const onDatabase = async () => void (await Promise.all([startBackground(), waits.open()]));
  const layers = waitingUntilDue(clock, await openLayers(context, { ...consumer, dedup, fifo, retry }, layersOf, onDatabase));
  await checkKeyPlace(context, consumer, resources.hasCreated(name));
  const { leaseMs, maxRunMs } = readOptions(dedupOptions, dedup, context.config.tuning);
  const retryParts = context.config.deadLetters.records ? await deadLetterPartsOf(context) : undefined;
  const periodic = layers.sweep && skippingIdleSweeps(context, consumer.name, layers.sweep);
  const keeping = (handle: VerdictHandler) => (deadLetters.refuses ? keepingDeadLetters(context, handle) : handle);
  const deliver = keeping(guardingRetention(isExpiring, waits.storing(layers)));
  const handle = Object.assign<VerdictHandler, object>((...delivery) => deliver(...delivery), periodic ? { sweep: periodic.sweep } : {});
  const client = await broker.pull(name);
  const described = { name, consumer: consumer.name, fifoOptions: consumer.fifo?.options };
  if (closing.aborted) return { ...described, controls: noControls, offerRetry() {}, async close() {} };
  // An advance of manual time waits for each ack, a thousand times in a week of redeliveries.
  const ackDelayMs = context.emulator?.time.waitFor ? 1 : undefined;
  // The rate of a batch handler counts calls, so it must not limit the deliveries that fill them.
  const pullRules = { ordering: known?.facts.ordering ?? 'unknown', pace: batch ? undefined : controls.pace, ackDelayMs } as const;
  // No await may follow: grpc-js leaks a stream that is cancelled a few microtasks after its start.
  const pull = startSharedPull({ ...client, handle, deadLetters, log, meter, options, sweepsAtStart: true }, pullRules);
  const { places } = pull;
  const replaces = rules?.receives?.membership.replaces().map(shortName) ?? [];
  const sweep = async (stream: string) => layers.sweep?.(stream, places);
  waits.start({ handle: keeping(layers), sweep, deadLetters, places, leaseMs, maxRunMs, replaces });
  const retries = retryParts && startRetries({ ...retryParts, owner, handle: layers, places, leaseMs, maxRunMs });
  return {
    ...described,
    ...(layers.sweep && { sweep: sweepingInPull(context, pull, layers.sweep) }),
    controls: controls.of(pull, layers.sweep, shadow.counts, batches),
    offerRetry: (id) => retries?.offer(id),
    work: {
      isIdle: pull.isIdle,
      isPaused: pull.isPaused,
      flush() {
        batches?.flush();
        for (const end of holdEnds) end();
      },
      async runDue() {
        await Promise.all([waits.settle(), layers.sweep?.(undefined, pull.places)]);
        for (const id of (await retryParts?.store.due(owner, clock.nowMs(), 50)) ?? []) retries?.offer(id);
      },
    },
    close: async () =>
      void (await Promise.all([controls.close(), batches?.close(), periodic?.stop(), waits.stop(), retries?.stop(), pull.close()])),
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
  // A stream backs off by itself here, so it needs no retry policy.
  const ofStreams = checkFifoSubscription(facts, { early: 'park', leaseMs: rules.leaseMs }).filter(
    ({ text }) => !text.startsWith('retryPolicy is not set'),
  );
  const findings = [...checkSubscription(facts, rules), ...ofStreams];
  const refused = findings.flatMap(({ level, text }) => (level === 'refuse' ? [text] : []));
  if (refused.length > 0) throw invalid(`subscription ${name} does not fit: ${refused.join('; and ')}`);
  if (!config.isLocal) for (const { text } of findings) log.warn({ subscription: name, reason: text }, 'subscription does not fit');
}

/** The back-off of a dead letter that has no topic to go to: it would otherwise be redelivered at once. */
const keptMs = 60_000;

const keepingDeadLetters =
  ({ log }: Pick<Context, 'log'>, handle: VerdictHandler): VerdictHandler =>
  async (message, context) => {
    const verdict = await handle(message, context);
    if (verdict.kind !== 'deadLetter') return verdict;
    const { reason, detail } = verdict;
    log.error(
      { messageId: message.messageId, traceId: traceIdOf(message), reason, detail },
      `message kept on its subscription: it can never be handled, and ${noTopic}`,
    );
    return nack('failed', keptMs);
  };
