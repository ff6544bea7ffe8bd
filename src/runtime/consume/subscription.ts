import { pullOptions } from '../../shared/backends/transports/pull.ts';
import { queueKeyOf } from '../../shared/backends/transports/pull-ordering.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { attribute, fullSubscriptionName, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { type Options, readOptions } from '../../shared/core/options.ts';
import type { SweepPlaces } from '../../shared/core/ports.ts';
import { waitFor } from '../../shared/core/wait.ts';
import { keyingDeadLetters } from '../../shared/dedup/keys/key-rules.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { Admission } from '../../shared/execution/admission.ts';
import type { UserHandler } from '../../shared/execution/executor.ts';
import type { Pass } from '../../shared/execution/scheduling/request-driver.ts';
import {
  likelyRetention,
  likelyRetentionOfFunction,
} from '../../shared/failures/dead-letters/decide.ts';
import type { BatchLimits } from '../../shared/fifo/batch/options.ts';
import type { Handover } from '../../shared/fifo/options.ts';
import type { Sweep } from '../../shared/fifo/parking/sweep-stream.ts';
import { isReplayCancelled } from '../../shared/fifo/replay/decide-progress.ts';
import { reopenKey } from '../../shared/fifo/replay/reopen.ts';
import type { WorkerActivity } from '../../shared/registry/activity.ts';
import type { RuntimeContext } from '../context/context.ts';
import { deadLettersOf, retryPartsOf } from '../context/dead-letters.ts';
import { mayBeOfTrigger } from '../context/decide-look-ups.ts';
import type { KnownSubscription } from '../context/resources.ts';
import type { Controls, createControls } from './controls.ts';
import { decideRetryPlan, type RetryTransport } from './decide-retry-plan.ts';
import { createDelivery } from './delivery.ts';
import { executorOf, type InputRules, inputBy, type Send } from './handler.ts';
import { type Hooks, hooksOf } from './hooks.ts';
import { warnIfKeyStoreChanged } from './key-store-check.ts';
import { type ConsumerConfig, createConsumer, type FifoConfig, keyLayerOf } from './layers.ts';
import { withLazyStreams } from './lazy-streams.ts';
import { createRemovalFilter } from './removed-messages.ts';
import { createReplayProgress } from './replay-progress.ts';
import { messageExpiryOf, noExpiry } from './retention.ts';
import { createRetries } from './retries.ts';
import { createShadow } from './shadow.ts';
import { isSoughtDeadLetter } from './sought-dead-letters.ts';
import { checkFits, lifetimesFor } from './subscription-checks.ts';
import { streamRulesOf } from './subscription-streams.ts';

/** The interface that `settled` needs from a running subscription. */
export type SubscriptionWork = {
  readonly calls: Admission['calls'];
  /** Whether nothing runs, and nothing waits for a free slot outside a pause. */
  isIdle(): boolean;
  isPaused(): boolean;
  /**
   * Starts what is due in the store: parked messages and retries. Resolves once that has ended, or
   * once `isIdle` shows it.
   */
  runDue(): Promise<unknown>;
  /**
   * Hands over a batch that is not full, and parks the early messages of streams. Called once no
   * more messages arrive.
   */
  flush?(): unknown;
};

/** What `settled` needs to know about a failed attempt whose message will be retried. */
export type RetriedFailure = {
  readonly subscription: string;
  readonly messageId: string;
  readonly error: unknown;
  /** Whether the attempts end in a dead letter or a blocked stream. */
  readonly hasLimit: boolean;
  /** Whether the subscription's retry policy has no back-off. */
  readonly isImmediate: boolean;
};

export type SubscriptionConfig = InputRules & {
  readonly name: string;
  /** The topic that the subscription must belong to. */
  readonly topic: string | undefined;
  readonly consumer: ConsumerConfig;
  readonly pull: Partial<Options<typeof pullOptions>>;
  readonly batch?: BatchLimits | undefined;
  readonly timeoutMs?: number | undefined;
  readonly perSecond?: number | undefined;
  readonly hooks?: readonly Hooks[];
};

export type RunningSubscription = {
  readonly name: string;
  readonly consumer: string;
  readonly mode: ConsumerConfig['mode'];
  /** For how long a handled message does not run again; 0 without deduplication. */
  readonly dedupTtlMs: number;
  /** `undefined` if the subscription may not be read. */
  readonly known?: KnownSubscription | undefined;
  /** Resolves if its settings are read only after the start. */
  readonly knownLater?: Promise<KnownSubscription>;
  readonly controls: Controls;
  readonly activity: WorkerActivity;
  readonly fifoOptions: FifoConfig['options'];
  readonly startAt?: FifoConfig['startAt'] | undefined;
  /**
   * Runs the messages that a command has unblocked in a stream. Absent if the consumer keeps no
   * streams in order.
   */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /** Wakes a receiver for the retry of a dead letter. */
  offerRetry?(): Promise<void>;
  /**
   * Schedules a pass to look for requested retries soon. It never rejects. Absent for a pull, which
   * watches the store.
   */
  checkRetries?(): Promise<void>;
  /**
   * Schedules a pass to run what is due. Absent for a pull too.
   * @returns false if only a tick can do that
   */
  wakeNow?(): Promise<boolean>;
  /** One pass over its stored work. A pull reports no counts. */
  tick(): Promise<Pass>;
  /** The interface for `settled`; absent if the subscription was never pulled. */
  readonly work?: SubscriptionWork;
  /** @param atMostMs shortens the time that handlers get */
  close(atMostMs?: number): Promise<void>;
};

/** The runtime's dependencies for each subscription. */
export type SubscriptionConsumerParts<Transaction> = {
  readonly handler: UserHandler;
  readonly onFailure: (failure: RetriedFailure) => void;
  readonly waitForHook: (running: Promise<unknown>) => void;
  /** Starts the relay, which publishes what handlers send. */
  readonly startBackground: () => Promise<void>;
  /** After this signal aborts, no more messages are accepted. */
  readonly closing: AbortSignal;
  readonly write: Send<Transaction>;
  /** Whether the subscription is unknown only because its look-up was unavailable. */
  readonly isUnread?: () => boolean;
};

type TransportRules = RetryTransport & {
  readonly controls: ReturnType<typeof createControls>;
  /**
   * Whether the transport hands over the messages of an ordering key one at a time. First called
   * with the first message.
   */
  readonly isOrdered: () => boolean;
  /** Whether the transport has stopped, and leaves its streams to other workers. */
  isHandingOver(): boolean;
  /** Set if other workers do not watch the stored timers. @returns whether a worker will be called */
  wakeOthers?(): Promise<boolean>;
};

export type SubscriptionConsumer = Awaited<ReturnType<typeof openSubscriptionConsumer>>;

/**
 * Checks a subscription, and assembles everything between its transport, pull or push, and its
 * handler. Nothing runs yet.
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function openSubscriptionConsumer<Transaction>(
  context: RuntimeContext<Transaction>,
  config: SubscriptionConfig,
  parts: SubscriptionConsumerParts<Transaction>,
  given: TransportRules,
) {
  const { resources } = context;
  const { name, batch, timeoutMs } = config;
  const { known, controls } = given;
  const dedup = readOptions(
    dedupOptions,
    { ...lifetimesFor(known), ...config.consumer.dedup },
    context.config.tuning,
  );
  const { leaseMs } = dedup;
  const consumer = { ...config.consumer, dedup };
  const { opensOnDemand, sharesEndpoint, isFunction } = context.config.preset;
  if (known)
    context.forwarding.subscribed(
      fullSubscriptionName(name, context.config.projectId),
      known.topic,
    );
  const isInStream = ({ attributes }: Message) =>
    consumer.fifo !== undefined && attribute.stream in attributes;
  const plan = decideRetryPlan(context, consumer, given);
  const hasStoredWork = plan.stores !== 'nothing';
  const hasDatabase = context.config.hasDatabase || consumer.mode === 'inbox';
  const removals = createRemovalFilter(context, consumer);
  // Protection: a function publishes its dead letters to the configured topic.
  const route = deadLettersOf(context, {
    consumer: consumer.name,
    policyTopic: known?.deadLetterTopic,
    mode: consumer.mode,
    isRemoved: removals.isRemoved,
    planOf: (message) => (isInStream(message) ? undefined : plan),
  });
  if (known?.deadLetterTopic) context.projectGuard.usesTopic(known.deadLetterTopic);
  if (route.topic !== undefined && !opensOnDemand) await resources.topic(route.topic);
  if (known) checkFits(context, name, known.facts, consumer);
  const { isExpiring, mayExpire, forgetRetention } = route.drops
    ? noExpiry
    : messageExpiryOf(known?.facts, context.system.clock, (ageMs, { subscription }) =>
        sharesEndpoint
          ? likelyRetentionOfFunction(ageMs, mayBeOfTrigger(subscription))
          : likelyRetention(ageMs, given.isPushed ?? false),
      );
  const rules = await streamRulesOf(context, name, known, consumer, {
    isPushed: given.isPushed,
    isUnread: parts.isUnread,
  });
  const owner = { consumer: consumer.name, subscription: shortName(name) };
  const waits = createRetries(context, { owner, plan, mayExpire, hasDatabase, dedup });
  const hooks = hooksOf(context, controls, config.hooks ?? [], parts.waitForHook);
  const publish: typeof route.publish = (...letter) =>
    route.publish(...letter).then(() => hooks.onDeadLetter(...letter));
  const deadLetters = waits.endingWith(
    keyingDeadLetters({ ...route, publish }, consumer.keys?.keyOf),
  );
  const holdEnds: (() => void)[] = [];
  const onHolds = (end: () => void) => void holdEnds.push(end);
  const handover: Handover = {
    isInKeyOrder: (message) => queueKeyOf(message) !== '' && given.isOrdered(),
    applies: (message) =>
      given.isHandingOver() &&
      plan.redelivery !== 'immediate' &&
      rules?.early !== 'nack' &&
      isInStream(message) &&
      !handover.isInKeyOrder(message),
    wakeOthers: async (stream) =>
      (await waits.wake(stream, waitFor(0))) && ((await given.wakeOthers?.()) ?? true),
  };
  const { concurrency, maxExtensionMs } = readOptions(pullOptions, config.pull);
  const fifo: FifoConfig | undefined = rules && {
    ...rules,
    extensionMs: maxExtensionMs,
    wake: hasStoredWork ? waits.wake : undefined,
    directive: controls.directive,
    onHolds,
    onDeliveries: (replace) => controls.onDirectives.add(removals.following(replace)),
    handover,
    isExpiring: (message: Message) => isExpiring(message, true),
  };
  const onDatabase = async () =>
    void (await Promise.all([parts.startBackground(), waits.useDatabase()]));
  const shadow = consumer.lease?.shadow ? createShadow(context, consumer) : undefined;
  const resolved = {
    ...consumer,
    fifo,
    ...(shadow && { keys: shadow.keys }),
  };

  const replay = createReplayProgress(context, controls, given.isPushed);
  const executor = await executorOf(context, resolved, parts, {
    ...hooks,
    countsNacks: plan.backOff !== undefined,
    onError(error, jobs, next) {
      hooks.onError(error, jobs, next);
      // A batch that is split has used no attempt.
      if (next !== 'retry' || jobs.length > 1) return;
      const [{ message }] = jobs;
      const limit = isInStream(message) ? plan.streamAttempts : plan.deliveryAttempts;
      parts.onFailure({
        subscription: name,
        messageId: message.messageId,
        error,
        hasLimit: Boolean(plan.backOff?.attempts || plan.keyAttempts || limit),
        isImmediate: !plan.backOff && known?.facts.retryPolicy?.maximumSeconds === 0,
      });
    },
    subscription: controls.subscription,
    admission: controls.admission,
    scope: controls.scope,
    count: controls.activity.count,
    isBatched: batch !== undefined,
    ...(timeoutMs !== undefined && { limit: { ms: timeoutMs, graceMs: 0, option: 'timeoutMs' } }),
    prepare: inputBy(context, config, plan.deliveryAttempts !== undefined, (job) => {
      shadow?.checkKeys(job.message);
      replay.onRun(job);
    }),
    trace: context.tracing.processing(name, batch !== undefined),
    track: context.forwarding.handling,
  });
  // A copy lets an operator cut Pub/Sub's back-off short. In shadow mode the redelivery would run
  // again after its copy.
  const mayBeDelayed = plan.redelivery === 'delayed' || plan.redelivery === 'unknown';
  const keepCopy =
    mayBeDelayed && context.config.deadLetters.records && !shadow ? waits.keepCopy : undefined;
  const keyed = await keyLayerOf(
    { ...context, meter: shadow?.meter ?? context.meter },
    resolved,
    executor,
    {
      plan,
      batch,
      isPushed: given.isPushed,
      isReplayCancelled: (atMs) => isReplayCancelled(controls.directive(), atMs),
      staysEnded: async (message) =>
        (await removals.isRemoved(message)) || isSoughtDeadLetter(context, owner, message),
      retryNow: hasStoredWork ? { subscription: owner.subscription, keepCopy } : {},
      isExpiring(message, { agedFromMs }) {
        // A stored message does not age during a pause.
        const publishTimeMs =
          agedFromMs === undefined
            ? message.publishTimeMs
            : Math.max(agedFromMs, controls.directive().resumedMs ?? 0);
        return isExpiring({ ...message, publishTimeMs }, true);
      },
      // A function reports no counts of its own, and runs each copy at once.
      comparesInShadow: !isFunction,
    },
  );
  if (keyed.batches) controls.batches.add(keyed.batches);
  const openStreams = async () => {
    const opened = await createConsumer(context, resolved, keyed, deadLetters);
    if (!opensOnDemand) await onDatabase();
    return opened;
  };
  const layers =
    hasDatabase || !fifo
      ? await openStreams()
      : withLazyStreams(context, keyed.keys.deliver, openStreams);
  await warnIfKeyStoreChanged(context, consumer, resources.hasCreated(name));
  const retryParts = lazy(() => retryPartsOf(context, consumer.mode === 'inbox'));
  if (!opensOnDemand) await retryParts();
  const mostDeliveries = known?.facts.maxDeliveryAttempts ?? fewestDeliveryAttempts;
  const mayStore = (message: Message): boolean =>
    hasStoredWork &&
    hasDatabase &&
    name !== '' &&
    (isInStream(message)
      ? rules?.early !== 'nack' && !handover.isInKeyOrder(message)
      : plan.keyOrderKeptBy === 'store' || message.orderingKey === '');
  const mustStore = (message: Message): boolean =>
    // Protection: a push that keeps finding no slot is stored.
    mayStore(message) && (message.deliveryAttempt ?? 0) > mostDeliveries / 2;
  const mustAvoidNack = ({ deliveryAttempt = 0 }: Message): boolean => {
    if (name === '') return false;
    const isLastDelivery = deliveryAttempt >= mostDeliveries;
    if (!controls.isPausedForAll()) return isLastDelivery && controls.isClosing() && hasStoredWork;
    // A pull gets a message once as a pause begins, but pushes continue throughout.
    return given.isPushed
      ? deliveryAttempt > 0 || known?.deadLetterTopic !== undefined
      : isLastDelivery;
  };
  const { store: keyStore, rules: keyRules } = keyed.keys;
  const delivery = createDelivery(context, {
    reopenKey:
      keyStore &&
      ((...call) =>
        reopenKey({ ...dedup, store: keyStore, system: context.system }, keyRules, ...call)),
    directive: controls.directive,
    mustAvoidNack,
    mustStore,
    layers,
    removals,
    retries: waits,
    deadLetters,
    plan,
    isExpiring,
    mayExpire,
    isOrdered: given.isOrdered,
    isInStream,
    parksEarly: rules?.early !== 'nack',
    rejectsEarly: !config.deliverEarly && !config.holdUntil,
  });
  return {
    described: {
      name,
      known,
      consumer: consumer.name,
      mode: consumer.mode,
      dedupTtlMs: consumer.mode === 'off' || shadow ? 0 : dedup.ttlSeconds * 1_000,
      fifoOptions: consumer.fifo?.options,
      startAt: consumer.fifo?.startAt,
      activity: controls.activity,
    },
    /** Takes the deliveries of the transport. */
    deliver: replay.watching(delivery.fromBroker),
    replayReports: replay.source,
    sweep: layers.sweep,
    membership: rules?.receives?.membership,
    handsOver: handover.applies,
    /** Whether a nack during a pause or close could let the dead-letter policy take the message. */
    mustAvoidNack,
    /** Whether `deliver` can store a message without a concurrency slot, and keep its order. */
    mayStore,
    /** Whether it can, and the message has used half of its delivery attempts. */
    mustStore,
    forgetRetention,
    deadLetters,
    waits,
    slotLimits: {
      slots: batch?.concurrency ?? concurrency,
      slowMs: leaseMs,
      hungMs: timeoutMs ?? maxExtensionMs,
    },
    shadowCounts: () => shadow?.counts(),
    /** Runs the messages that are waiting for a retry. */
    storedRetries: {
      handle: replay.watching(delivery.fromStore),
      runningReplay: () => controls.directive().replay,
      deadLetters,
      leaseMs,
      memory: context.bodyMemory,
      sweep: async (stream: string, slots: SweepPlaces) => layers.sweep?.(stream, slots),
    },
    /**
     * The same for dead letters whose retry was requested; `undefined` if dead letters are not
     * stored.
     */
    async deadLetterRetries() {
      const opened = await retryParts();
      return (
        opened && {
          ...opened,
          owner,
          handle: layers,
          leaseMs,
          memory: context.bodyMemory,
          onDeadLetter: hooks.onDeadLetter,
        }
      );
    },
    /** Hands over a batch that is not full, and parks the early messages of streams. */
    flush(): void {
      keyed.batches?.flush();
      for (const end of holdEnds) end();
    },
  };
}

/** The lowest limit that Pub/Sub accepts for a dead-letter policy. */
const fewestDeliveryAttempts = 5;
