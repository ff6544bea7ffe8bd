import { type BodyShare, createBodyBudget } from '../../shared/backends/transports/body-budget.ts';
import { pullOptions } from '../../shared/backends/transports/pull.ts';
import { messageOfEvent } from '../../shared/backends/transports/push.ts';
import { createPushSlots } from '../../shared/backends/transports/push-slots.ts';
import { answerProbeAt } from '../../shared/backends/transports/route-probes.ts';
import { errorCodeOf, invalid, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullSubscriptionName, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { requestRunMs } from '../../shared/core/time.ts';
import {
  isFullPassDue,
  recheckTimeOf,
  type WakeUp,
  wakeUpOf,
} from '../../shared/delay/decide-wake-ups.ts';
import { chargedWaitLeftMs, chargedWaitMs } from '../../shared/execution/decide-slots.ts';
import type { AsyncScope } from '../../shared/execution/executor.ts';
import type { Scope } from '../../shared/execution/scheduling/due-source.ts';
import type { Sweep } from '../../shared/fifo/parking/sweep-stream.ts';
import type { SharedWork } from '../background/request-passes.ts';
import { needsWakeTimers, startWakeTimers } from '../background/wake-timers.ts';
import { createWakeUps } from '../background/wake-ups.ts';
import { createControls } from '../consume/controls.ts';
import { decideFunctionFit } from '../consume/decide-function-fit.ts';
import { sharedRateOf } from '../consume/shared-rate.ts';
import type {
  RunningSubscription,
  SubscriptionConfig,
  SubscriptionConsumerParts,
} from '../consume/subscription.ts';
import { noSweep } from '../consume/sweeps.ts';
import type { RuntimeContext } from '../context/context.ts';
import { type HttpCall, type HttpHandler, type HttpReply, httpHandlerOf } from '../context/http.ts';
import type { RuntimeDelays } from '../delays/delays.ts';
import type { Callers, createCallers } from './caller-auth.ts';
import { type MessageReader, readPush } from './push-calls.ts';
import { openPushDelivery } from './push-delivery.ts';
import { endpointOf, openPushSubscription } from './push-subscription.ts';

export type ReceiverConfig = SubscriptionConfig & {
  readonly token?: Callers | undefined;
  readonly endpoint?: string | undefined;
  readonly readMessage?: MessageReader;
  /** The async context of stored messages; by default that of the caller. */
  readonly scope?: AsyncScope;
};

type ReceiverParts<Transaction> = SubscriptionConsumerParts<Transaction> & {
  readonly callers: ReturnType<typeof createCallers>;
  readonly delays: RuntimeDelays<Transaction>;
  readonly shared: SharedWork;
  /** Waits for the work that handlers have left to the background. It never rejects. */
  readonly beforeAnswer: () => Promise<void>;
};

export type RunningReceiver = RunningSubscription & {
  readonly listener: HttpHandler;
  /** Like `listener`, for a server that has checked the caller and read the body. */
  answer(call: HttpCall): Promise<HttpReply>;
  /** Runs the parked messages of all streams. */
  sweepAll(): Promise<Sweep>;
  event(event: unknown, context?: unknown): Promise<void>;
  wake(wakeUp: WakeUp): Promise<HttpReply>;
  /** Schedules a pass to look for unfinished work soon. */
  check(): Promise<void>;
};

interface Push {
  readonly pushed: Message;
  readonly share: BodyShare | undefined;
  /** The age of its request. */
  heldMs(): number;
}

const notNow: HttpReply = { status: 429, text: 'the receiver is busy, paused or closing' };
const notStored: HttpReply = {
  status: 503,
  text: 'the receiver is busy, and cannot store the message',
};
/** Cloud Tasks answers 429 and 503 by slowing the whole queue, which delayed messages share. */
const wakeLater: HttpReply = { status: 409, text: 'the receiver is paused or closing' };

/** The longest ack deadline. That of a push cannot be extended. */
const longestPushMs = 600_000;

/**
 * Handles the pushed messages of a subscription. All work happens within requests, and later work
 * is scheduled as a separate request.
 * @throws INVALID_SETTINGS, SERVICE_UNAVAILABLE
 */
export async function receive<Transaction>(
  context: RuntimeContext<Transaction>,
  config: ReceiverConfig,
  parts: ReceiverParts<Transaction>,
): Promise<RunningReceiver> {
  const { name, topic, endpoint, batch, timeoutMs = 0 } = config;
  if (timeoutMs > longestPushMs && context.config.platform.cpu !== 'always')
    throw invalid(
      `receive: timeoutMs is ${timeoutMs}, but Pub/Sub waits at most ${longestPushMs} ms for a push. Lower it, use subscribe, or pass cpu: 'always' to connect if the process keeps its CPU after a request`,
    );
  const controls = createControls(context, config, sharedRateOf(context, config));
  const {
    concurrency = pullOptions.concurrency.default,
    closeTimeoutMs = pullOptions.closeTimeoutMs.default,
  } = config.pull;
  const { log, system, directives } = context;
  const { token, check: checkCaller } = parts.callers.ofReceiver(config.token);
  const { sharesEndpoint, isFunction } = context.config.preset;
  const ownName = fullSubscriptionName(name, context.config.projectId);
  // The server of an emulator's subscription listens before the layers are open.
  const opened = Promise.withResolvers<(call: HttpCall) => Promise<HttpReply>>();
  const failing = {
    log,
    logText: 'push not handled',
    answerText: 'the message was not handled; see the log',
  };
  const answer = async (call: HttpCall) => (await opened.promise)(call);
  const subscription = await openPushSubscription(
    context,
    { name, topic, endpoint, token },
    httpHandlerOf(answer, failing),
  );

  // The rate of a batch handler counts calls, so it must not limit the deliveries that fill them.
  const slots = createPushSlots(
    concurrency,
    system.clock,
    batch ? undefined : controls.pace,
    directives.during,
    batch?.retryDeliveries,
  );
  const bodies = createBodyBudget(system.clock, requestRunMs);
  const timers = needsWakeTimers(context)
    ? startWakeTimers(context, () => {
        controls.activity.noteTick();
        return wake(undefined);
      })
    : undefined;
  const wakes = createWakeUps(context, {
    subscription: shortName(name),
    endpoint: subscription.endpoint,
    delays: parts.delays,
    timers,
  });
  const { isUnread, knownLater } = subscription;
  const hasEndpoint = (known: typeof subscription.known) =>
    endpoint !== undefined ||
    (known?.push && endpointOf(known.push)) !== undefined ||
    wakes.hasFallback;
  let hasWarned = context.config.takesShortcuts;
  const onAvoidableNack = (fix: string) => {
    if (!hasWarned)
      log.warn(
        { subscription: name },
        `a push was nacked, and Pub/Sub slows the whole subscription for each nack; to store retries instead, ${fix}`,
      );
    hasWarned = true;
  };
  const own = { controls, slots, wakes, isUnread, hasEndpoint, onAvoidableNack };
  let { consumer } = config;
  const open = async (known: typeof subscription.known) => {
    if (known && isFunction) {
      const fit = decideFunctionFit(context.config, config.consumer, known.facts);
      for (const { warning, ...fields } of fit.adjustments)
        log.warn({ subscription: name, ...fields }, warning);
      consumer = fit.consumer;
    }
    return openPushDelivery(context, { ...config, consumer }, { ...parts, ...own }, known);
  };
  const first = await open(subscription.known).catch(async (error: unknown) => {
    timers?.stop();
    await subscription.close();
    throw error;
  });
  let current = first;

  /**
   * A subscription that is created after the service may have a filter, ordering and a longer
   * retention.
   */
  const reopen = lazy(async () => {
    current = await open(await subscription.appeared());
    ofOthers = lazy(openForOthers);
  });
  const refresh = async (isNamed: boolean) => {
    if (!current.known && (await subscription.appeared(isNamed))) await reopen();
  };

  /**
   * The policies and ordering of a function's other subscriptions are unknown, so their messages are
   * handled as if `SUBSCRIPTION` were not set, and Pub/Sub retries them. They share its keys and
   * streams, and so the settings that were adapted to it.
   */
  const openForOthers = () => {
    const fix = `give each subscription its own function; this one stores the retries of ${ownName}`;
    const forOthers = { ...parts, ...own, onAvoidableNack: () => onAvoidableNack(fix) };
    return openPushDelivery(context, { ...config, consumer, name: '' }, forOthers, undefined);
  };
  let ofOthers = lazy(openForOthers);

  /**
   * Without a queue and timers, only pushes can run what a pause has stored. That also covers the
   * retries of those messages, so it does not end.
   */
  let passAtMs: number | undefined;
  const isPassAfterPauseDue = (): boolean => {
    if (timers || context.config.wakeUps.hasQueue || controls.isPaused()) return false;
    if (controls.directive().resumedMs === undefined || name === '') return false;
    if (!isFullPassDue(passAtMs, system.clock.nowMs())) return false;
    passAtMs = system.clock.nowMs();
    return true;
  };

  const isOfOther = ({ subscription: from }: Message) =>
    sharesEndpoint && name !== '' && from !== '' && from !== ownName;
  /** Nacks slow down an overloaded subscription, but may use only half of the delivery attempts. */
  const mustStore = (message: Message) => !isOfOther(message) && current.mustStore(message);

  /**
   * Parking and storing need no slot. A receiver that has paused itself stores no push, because
   * that would move the whole backlog into the database.
   */
  const answerWithoutSlot = async (message: Message, signal: AbortSignal): Promise<HttpReply> => {
    // A rejected push would stall its stream for a back-off.
    const mayPark = current.handsOver(message);
    // Protection: a closing receiver parks the messages that have no slot.
    if (mayPark && slots.isDraining()) return current.answer(message, signal);
    if (isOfOther(message) || slots.isClosing()) return notNow;
    if (current.mustAvoidNack(message)) return current.answer(message, signal);
    if (!mustStore(message)) return notNow;
    // As a request without time left, it starts no queued message of its ordering key either.
    const slot = { hasNoSlot: true, heldMs: () => requestRunMs };
    const reply = await current.answer(message, signal, slot);
    return reply.status < 300 ? reply : notStored;
  };

  const answerIn = async (
    { inPlace, signal }: Scope,
    { pushed, share, heldMs }: Push,
    hasWaitLimit: boolean,
  ) => {
    context.registration.touch();
    const checking = directives.check();
    // Protection: a receiver reads the stored pause before it handles a push.
    if (checking !== undefined) await checking;
    const from = pushed.subscription;
    if (!sharesEndpoint && from !== '' && shortName(from) !== shortName(name))
      current.forgetRetention();
    // Parked messages and dead letters belong to the name that `receive` was given, whatever
    // Eventarc calls its subscription.
    const message = sharesEndpoint ? pushed : { ...pushed, subscription: ownName };
    let result = notNow;
    await inPlace(async (slotSharing) => {
      // From here on, `concurrency` limits the memory.
      share?.release();
      const delivery = isOfOther(message) ? await ofOthers() : current;
      const limit = hasWaitLimit && { maxWaitMs: chargedWaitLeftMs(heldMs()) };
      result = await delivery.answer(message, signal, { heldMs, slotSharing, ...limit });
    });
    if (result === notNow) result = await answerWithoutSlot(message, signal);
    if (isPassAfterPauseDue())
      await current.passes
        .wake(undefined)
        .catch(logFailure(log, 'warn', 'stored messages not run'));
    await parts.beforeAnswer();
    return result;
  };

  const take = (pushed: Message, share?: BodyShare): Promise<HttpReply> => {
    const receivedAtMs = system.clock.monotonicMs() - (share?.waitedMs() ?? 0);
    const heldMs = () => system.clock.monotonicMs() - receivedAtMs;
    const answer = (hasWaitLimit: boolean) =>
      slots.inRequest(
        (scope) => answerIn(scope, { pushed, share, heldMs }, hasWaitLimit),
        heldMs(),
        hasWaitLimit ? chargedWaitMs : undefined,
      );
    if (!mustStore(pushed)) return answer(false);
    return answer(true).then((reply) => (reply === notStored ? answer(false) : reply));
  };

  /** A receiver has no listener, so each request that runs stored work checks the pause first. */
  const checkPause = () => (controls.isPausedForAll() ? directives.read() : directives.check());

  const wake = async (wakeUp: WakeUp | undefined): Promise<HttpReply> => {
    await checkPause();
    if (controls.isPausedForAll() && !slots.isClosing()) {
      // The queue would give a rejected task up after its last attempt.
      // Protection: wake-ups continue during a pause.
      await wakes.next(recheckTimeOf(await wakes.nowMs()), false);
      return { status: 204 };
    }
    // Protection: a closing receiver leaves a wake-up to another instance.
    if (slots.isPaused() || slots.isClosing()) return wakeLater;
    context.registration.touch();
    await refresh(false);
    await current.passes.wake(wakeUp).finally(parts.beforeAnswer);
    return { status: 204 };
  };

  const refused = (reason: string): HttpReply => {
    log.error({ subscription: name, reason }, 'push request rejected');
    return { status: 400, text: reason };
  };

  const answerWithin = async (call: HttpCall, share: BodyShare): Promise<HttpReply> => {
    const probed = answerProbeAt(call.headers, { kind: 'receive', subscription: name });
    if (probed) return probed;
    const read = await readPush(call, share, config.readMessage).catch((error: unknown) =>
      errorCodeOf(error) === 'MALFORMED_MESSAGE' ? refused(textOf(error)) : Promise.reject(error),
    );
    if ('status' in read) return read;
    if ('wakeUp' in read) return wake(read.wakeUp);
    const from = shortName(read.message.subscription);
    await refresh(from === shortName(name));
    if (sharesEndpoint) return take(read.message, share);
    // The handler of the other subscription would never see a message that is acked here.
    if (current.known?.push && from !== '' && from !== shortName(name))
      return refused(
        `this endpoint receives ${shortName(name)}; give each subscription its own path and its own receive call`,
      );
    if (!current.known && subscription.mayBeMisrouted(from))
      return { status: 503, text: 'the subscription cannot be looked up yet' };
    return take(read.message, share);
  };
  opened.resolve((call) => {
    const share = bodies.share();
    return answerWithin(call, share).finally(share.release);
  });

  let closing: Promise<void> | undefined;
  const shutDown = async (timeoutMs: number) => {
    controls.close(timeoutMs);
    timers?.stop();
    const ending = [...new Set([first, current])].map(({ passes }) => passes.stop());
    const [left] = await Promise.all([slots.close(timeoutMs, bodies.pending()), ...ending]);
    if (left > 0)
      log.error({ subscription: name, requests: left }, 'handler abandoned: it did not stop');
    await controls.recorded();
    await subscription.close();
  };
  const close = (atMostMs = closeTimeoutMs) =>
    (closing ??= shutDown(Math.min(atMostMs, closeTimeoutMs)));
  controls.follow(false);
  if (parts.closing.aborted) await close();
  timers?.begin();

  const pause = () => {
    slots.pause();
    if (current.known?.deadLetterTopic !== undefined && !controls.isPausedForAll())
      log.warn(
        { subscription: name },
        'each push during a pause is a delivery attempt, so the dead-letter policy may take messages that never ran; ptk.subscriptions.pause stores them instead',
      );
  };
  const transport = { pause, resume: slots.resume, fault: () => undefined };
  return {
    ...first.described,
    get known() {
      return current.known;
    },
    knownLater,
    listener: httpHandlerOf(async (call) => (await checkCaller(call)) ?? answer(call), failing),
    answer: (call) =>
      answer(call).catch((error: unknown) => {
        log.warn({ reason: textOf(error) }, failing.logText);
        return { status: 503, text: failing.answerText };
      }),
    async sweepAll() {
      await checkPause();
      if (controls.isPaused()) return noSweep;
      return (await slots.inRequest(async (scope) => current.sweep?.(undefined, scope))) ?? noSweep;
    },
    wake,
    check: wakes.check,
    async event(event, eventContext) {
      if (isUnread()) await refresh(false);
      // The Functions Framework passes the body of a request that is not a CloudEvent.
      const wakeUp =
        Object(event).ptkWake === undefined ? undefined : wakeUpOf(JSON.stringify(event));
      const { status, text = 'see the log' } = await (wakeUp
        ? wake(wakeUp)
        : take(messageOfEvent(event, eventContext)));
      // Protection: an event that is not handled is rejected.
      if (status !== 204)
        throw new ToolkitError(
          'SERVICE_UNAVAILABLE',
          `the message is not handled yet, and must be retried (${status}): ${text}`,
        );
    },
    ...(first.sweep && {
      async sweep(stream) {
        await checkPause();
        // The caller may be the handler that holds the last concurrency slot.
        const found =
          slots.hasFreeSlot() &&
          (await slots.inRequest(async (scope) => current.sweep?.(stream, scope)));
        await wakes.orNextTick(wakes.check());
        return found || noSweep;
      },
    }),
    controls: controls.of(transport, first.healthLimits, () => current.shadowCounts()),
    // Protection: a receiver schedules a wake-up when it is offered a retry.
    offerRetry: () => wakes.orNextTick(wakes.at(0)),
    wakeNow: wakes.now,
    checkRetries: () => wakes.orNextTick(wakes.check()),
    async tick() {
      controls.activity.noteTick();
      await Promise.all([refresh(false), checkPause()]);
      if (slots.isPaused()) return [];
      return current.passes.tick().finally(parts.beforeAnswer);
    },
    work: {
      calls: controls.admission.calls,
      isIdle: () => slots.isIdle() && (timers?.isIdle() ?? true),
      isPaused: slots.isPaused,
      flush: () => current.flush(),
      async runDue() {
        await checkPause();
        if (!slots.isPaused()) await current.passes.runDue();
      },
    },
    close,
  };
}
