import type { Message as PubsubMessage } from '@google-cloud/pubsub';
import { nack, toldVerdict, type Verdict, type VerdictHandler } from '../core/delivery.ts';
import { failureOf, textOf } from '../core/errors.ts';
import { checkHandler, checkParts } from '../core/guards.ts';
import { type Message, traceIdOf } from '../core/message.ts';
import { type Options, type OptionTable, readOptions } from '../core/options.ts';
import type { DeadLetters, Log, Meter, SweepPlaces, System } from '../core/ports.ts';
import type { PulledSubscription } from '../core/pubsub-client.ts';
import { jittered, within } from '../core/time.ts';
import { createAsides } from './pull-aside.ts';
import type { ClosingClient, DeliveryParts, PulledDelivery } from './pull-client.ts';
import { checkClient, pulledDelivery } from './pull-client.ts';
import type { PullFault } from './pull-connection.ts';
import { createIntake, type Intake, type IntakeParts } from './pull-intake.ts';
import { createKeyQueues } from './pull-ordering.ts';
import { createAdmission, type Pace } from './pull-pace.ts';

export const pullOptions = {
  concurrency: {
    default: 100,
    min: 1,
    max: 10_000,
    env: 'PULL_CONCURRENCY',
    about: 'How many messages are handled at once; what the client receives beyond waits, and is extended.',
  },
  maxExtensionMs: {
    default: 3_600_000,
    min: 1_000,
    max: 86_400_000,
    env: 'PULL_MAX_EXTENSION_MS',
    about: "How long the client extends a delivery, from its receipt: the client's own `maxExtensionTime`, where that was changed.",
  },
  sweepEveryMs: {
    default: 60_000,
    min: 1_000,
    max: 3_600_000,
    env: 'PULL_SWEEP_EVERY_MS',
    about: 'How often a pull has its fifo layer look for parked messages that were forgotten.',
  },
  closeTimeoutMs: {
    default: 30_000,
    min: 0,
    max: 3_600_000,
    env: 'PULL_CLOSE_TIMEOUT_MS',
    about: 'How long closing waits for running handlers before it aborts their signals; a second later it leaves them.',
  },
} satisfies OptionTable;

export type PullParts = {
  /** `pubsub.subscription('orders')`, made for this pull; `close` closes it. */
  readonly subscription: PulledSubscription;
  /**
   * `() => pubsub.subscription('orders')`. With it the pull replaces the subscription's options: it uses one stream and holds about twice `concurrency`
   * messages, so that other workers get their share. It opens a second stream only while many messages wait for their turn.
   */
  readonly extraStream?: () => PulledSubscription;
  /** One that has a sweep of its own (`fifo`) is swept every `sweepEveryMs`, until closing. */
  readonly handle: VerdictHandler & { sweep?(stream: undefined, places: SweepPlaces): Promise<unknown> };
  /** The first sweep runs at once, and not after `sweepEveryMs`. */
  readonly sweepsAtStart?: boolean;
  readonly deadLetters: DeadLetters;
  readonly system: System;
  readonly log: Log;
  readonly meter?: Meter;
  readonly options?: Partial<Options<typeof pullOptions>>;
};

export type Pull = {
  /**
   * Takes no more, gives back what no handler has begun, and waits for what is running. After `timeoutMs` (`closeTimeoutMs` of
   * the options) the signals abort; handlers that go on for another second are left, and their messages given back. Later calls
   * get the promise of the first.
   */
  close(within?: { readonly timeoutMs?: number }): Promise<void>;
};

export type PullRules = {
  /**
   * Whether the subscription has message ordering: the messages of one ordering key are then handled one at a time, and none passes a nacked one.
   * `unknown`: as Pub/Sub says on the stream, and yes if it does not say.
   */
  readonly ordering?: boolean | 'unknown';
  readonly pace?: Pace | undefined;
  /** How long the client collects acks and nacks; by default it follows the concurrency. */
  readonly ackDelayMs?: number | undefined;
};

export type SharedPull = Pull & {
  /** For other work that counts against the concurrency, waits during a pause, and ends with the pull. */
  readonly places: SweepPlaces;
  /** Whether `inPlace` would begin its work at once. */
  hasFreePlace(): boolean;
  /** Closes the streams, and nacks the deliveries that have no place. Work that has one goes on. */
  pause(): void;
  resume(): void;
  isPaused(): boolean;
  /** Whether no delivery is unsettled and no other work has a place, or waits for one outside a pause. */
  isIdle(): boolean;
  /** Whether ordering keys are honoured. With `unknown` the answer is final from the first delivery on. */
  isOrdered(): boolean;
  /** Why nothing is received, if so. A paused pull has no stream, and so knows of no fault. */
  fault(): PullFault | undefined;
};

/** A nacked message comes back at once, so one that is in progress elsewhere is kept for a while first. */
const longestHoldMs = 1_000;
/** How long a handler has to stop once its signal has aborted, when the pull is closing. */
const stopMs = 1_000;
/** The same for a handler whose delivery was lost. One that hangs would keep its place, then the next one, until the pull stands still. */
const leaveMs = 60_000;
/** Covers the client's batch of acks, and the deliveries that Pub/Sub sends for them. */
const fillWindowMs = 250;

/** Ids for the log; never the payload. */
const aboutMessage = (message: Message) => ({ messageId: message.messageId, traceId: traceIdOf(message) });

/**
 * Subscribes with the Pub/Sub client: every delivery is settled exactly once, and `concurrency` of them at most are handled at once.
 *
 * ```ts
 * const subscription = pubsub.subscription('orders');
 * const pull = startPull({ subscription, handle: dedup(handler), deadLetters, system, log });
 * process.once('SIGTERM', () => pull.close());
 * ```
 *
 * A delivery waits until there is a place, runs, and is settled by the handler's verdict. While it waits and runs the client extends it. Once the
 * client does not, the delivery is lost: Pub/Sub may deliver the message again, so this delivery is never acked. If it waits it is nacked at once;
 * if it runs its signal aborts, and after `leaveMs` its place goes to others although its handler goes on.
 */
export function startPull(parts: PullParts): Pull {
  return { close: startSharedPull(parts).close };
}

/** `startPull`, with what `subscribe` needs besides. */
export function startSharedPull(parts: PullParts, { ordering = false, pace, ackDelayMs }: PullRules = {}): SharedPull {
  checkParts('startPull', parts, { subscription: 'subscription', deadLetters: 'deadLetters', system: 'system', log: 'log' });
  checkHandler('startPull', parts.handle);
  checkClient(parts.subscription);
  const { subscription, handle, deadLetters, system, log, meter, options, extraStream } = parts;
  const { clock } = system;
  const { concurrency, maxExtensionMs, closeTimeoutMs, sweepEveryMs } = readOptions(pullOptions, options);
  /** In the order of their receipt. */
  const waiting: PulledDelivery[] = [];
  /** Each with what cancels the timer by which its handler is left; there is a timer only once the delivery was lost. */
  const running = new Map<PulledDelivery, (() => void) | undefined>();
  let unsettled = 0;
  let toldOrdering: boolean | undefined;
  const isOrdered = () => (ordering === 'unknown' ? (toldOrdering ?? true) : ordering);
  const admit = (delivery: PulledDelivery) => {
    if (isClosing || !intake) delivery.nack();
    else waiting.push(delivery);
  };
  const keyQueues = createKeyQueues(clock, admit);
  const receive = (received: PubsubMessage) => {
    if (isClosing) return received.nack();
    if (ordering === 'unknown') toldOrdering ??= intake?.toldOrdering();
    unsettled += 1;
    (isOrdered() ? keyQueues.add : admit)(pulledDelivery(received, deliveryParts));
    fillPlaces();
  };
  const intakeParts: IntakeParts = {
    ackDelayMs,
    extraStream,
    receive,
    concurrency,
    maxExtensionMs,
    perSecond: pace?.perSecond,
    system,
    log,
  };
  /** Absent during a pause. */
  let intake: Intake | undefined = createIntake(subscription, intakeParts);
  const { outstanding } = intake;
  /** Closed streams that still extend deliveries and send their acks. */
  const draining = new Set<ClosingClient>();
  const asides = createAsides(outstanding, () => fillPlaces());
  const admission = pace && createAdmission(pace, clock, () => fillPlaces());
  /** Nacks to come; they take no place of the concurrency. */
  const held = new Set<() => void>();
  /** How many places a sweep has, and its work that waits for one. */
  let sweepPlaces = 0;
  const toSweep: (() => void)[] = [];
  let isSweepsTurn = false;
  let isSweeping = false;
  let isPaused = false;
  let cancelPause = () => {};
  let isClosing = false;
  let closed: Promise<void> | undefined;
  /** Resolves when the pull is closing and nothing runs any more. */
  const idle = Promise.withResolvers<void>();

  const taken = () => running.size - asides.count() + sweepPlaces;
  /** While the pull is closing, work gets its place only to be skipped. */
  const mayBegin = () => isClosing || (!isPaused && (admission?.admits(taken()) ?? true));
  /** New deliveries take turns with those that want their place back and the work of a sweep: neither waits for the whole backlog of the other. */
  const nextToPlace = () => {
    if (!mayBegin()) return asides.nextReturning();
    const toResume = () => asides.nextReturning() ?? toSweep.shift();
    return isSweepsTurn ? (toResume() ?? waiting.shift()) : (waiting.shift() ?? toResume());
  };
  const fillPlaces = () => {
    while (taken() < concurrency) {
      const next = nextToPlace();
      if (!next) break;
      isSweepsTurn = typeof next !== 'function';
      if (typeof next === 'function') next();
      else if (!next.isSettled) void run(next);
    }
    const aside = asides.count() + held.size + keyQueues.count();
    const isRateUnused = waiting.length === 0 && admission !== undefined && admission.isUnused(taken());
    intake?.adjust({ aside, busy: aside + (pace?.running() ?? 0), all: unsettled, isRateUnused });
    admission?.watch(!isClosing && !isPaused && unsettled + toSweep.length > 0);
    if (isClosing && running.size + sweepPlaces === 0 && !isSweeping) idle.resolve();
  };
  const run = async (delivery: PulledDelivery) => {
    const { message, context } = delivery;
    let verdict: Verdict;
    running.set(delivery, undefined);
    try {
      verdict = toldVerdict(await handle(message, context));
      // A lost delivery is not acked, so the next one would publish the dead letter again.
      if (verdict.kind === 'deadLetter' && delivery.isExtended) {
        await deadLetters.publish(message, verdict);
        log.warn({ ...aboutMessage(message), reason: verdict.reason, detail: verdict.detail }, 'dead letter');
      }
    } catch (error) {
      log.error({ ...aboutMessage(message), ...failureOf(error) }, 'delivery failed');
      verdict = nack('failed');
    }
    running.get(delivery)?.();
    running.delete(delivery);
    settle(delivery, verdict);
    fillPlaces();
  };
  const settle = (delivery: PulledDelivery, verdict: Verdict) => {
    const fields = { ...aboutMessage(delivery.message), reason: verdict.reason };
    if (delivery.isSettled) return log.warn(fields, 'ended after it had been left');
    if (verdict.kind === 'nack') {
      log.debug(fields, 'not acked');
      return giveBack(delivery, verdict.retryAfterMs ?? 0);
    }
    if (!delivery.isExtended) {
      log.warn(fields, 'not acked: ended after its delivery was lost');
      return delivery.nack();
    }
    log.debug(fields, 'acked');
    delivery.ack();
  };
  const giveBack = (delivery: PulledDelivery, retryAfterMs: number) => {
    if (retryAfterMs <= 0 || isClosing || !intake) return delivery.nack();
    const release = () => {
      held.delete(release);
      cancel();
      delivery.nack();
      fillPlaces();
    };
    const cancel = clock.after(jittered(system, Math.min(retryAfterMs, longestHoldMs)), release);
    held.add(release);
  };

  const deliveryParts: DeliveryParts = {
    subscription,
    clock,
    places: Math.min(concurrency, outstanding.messages, admission?.ahead ?? concurrency),
    asideOf: asides.of,
    maxExtensionMs,
    onSettled(delivery, isAcked) {
      unsettled -= 1;
      keyQueues.settled(delivery, isAcked);
    },
    onLost(delivery, why, reason) {
      meter?.record('ptk.pull.extension_ended', { why });
      log.warn({ ...aboutMessage(delivery.message), reason: reason.message }, 'delivery lost');
      if (!running.has(delivery)) return delivery.nack();
      running.set(
        delivery,
        clock.after(leaveMs, () => leave(delivery)),
      );
    },
    onAckFailed({ message }, error) {
      meter?.record('ptk.pull.ack_failed', {});
      log.error({ ...aboutMessage(message), reason: textOf(error) }, 'ack refused; the message comes again');
    },
  };
  const leave = (delivery: PulledDelivery) => {
    running.delete(delivery);
    asides.forget(delivery);
    log.error(aboutMessage(delivery.message), 'handler left: it goes on though its delivery was lost, and its place is given to others');
    delivery.nack();
    fillPlaces();
  };

  const stopSweep = new AbortController();
  const inPlace: SweepPlaces['inPlace'] = async (work) => {
    await new Promise<void>((resolve) => {
      toSweep.push(() => {
        sweepPlaces += 1;
        resolve();
      });
      fillPlaces();
    });
    try {
      if (!isClosing) await work();
    } finally {
      sweepPlaces -= 1;
      fillPlaces();
    }
  };
  const sweep = async () => {
    if (isPaused) {
      cancelSweep = sweepLater();
      return;
    }
    isSweeping = true;
    const { signal } = stopSweep;
    await handle.sweep?.(undefined, { signal, inPlace }).catch((error: unknown) => log.warn({ reason: textOf(error) }, 'not swept'));
    isSweeping = false;
    if (!isClosing) cancelSweep = sweepLater();
    fillPlaces();
  };
  const sweepLater = () => clock.after(jittered(system, sweepEveryMs), () => void sweep());
  const firstSweep = () => (parts.sweepsAtStart ? clock.after(0, () => void sweep()) : sweepLater());
  let cancelSweep = handle.sweep ? firstSweep() : () => {};

  /** Closes the streams before it nacks, so that the messages go to other workers and do not come back here. */
  const stopIntake = (busyMs: number, why: string) => {
    const closing = intake?.close(busyMs);
    intake = undefined;
    if (closing) draining.add(closing);
    void closing?.closed.then(() => draining.delete(closing));
    for (const delivery of waiting.splice(0)) delivery.nack();
    for (const release of held) release();
    asides.close(new Error(why));
    fillPlaces();
  };
  /** Without streams nothing else may keep the process alive. */
  const stayAlive = () => {
    cancelPause = clock.after(maxExtensionMs, stayAlive);
  };
  const pause = () => {
    if (isPaused || isClosing) return;
    isPaused = true;
    const stop = () => {
      stayAlive();
      stopIntake(maxExtensionMs, 'the pull is paused');
    };
    // What is on the wire when a stream closes comes again only after its ack deadline. So a quiet stream is closed before anything more is
    // published, and a busy one once its window is full.
    if (waiting.length > 0) cancelPause = clock.after(fillWindowMs, stop);
    else if (intake?.isOpening()) cancelPause = clock.after(0, stop);
    else stop();
  };
  const resume = () => {
    if (!isPaused || isClosing) return;
    isPaused = false;
    cancelPause();
    if (!intake) {
      // A client that is still closing would drop the deliveries of its next stream.
      const next = extraStream?.() ?? subscription;
      asides.reopen();
      intake = createIntake(next, intakeParts);
      intake.open();
    }
    fillPlaces();
  };

  const idleWithin = (timeoutMs: number) => within(clock, timeoutMs, 'SERVICE_UNAVAILABLE', 'a handler', idle.promise).catch(() => {});
  const shutDown = async (timeoutMs: number) => {
    cancelSweep();
    cancelPause();
    stopIntake(timeoutMs + stopMs, 'the pull is closing');
    const clients = [...draining];
    keyQueues.close();
    await idleWithin(timeoutMs);
    const why = new Error(`the pull is closing, and its ${timeoutMs} ms are over`);
    for (const delivery of running.keys()) delivery.stop(why);
    stopSweep.abort(why);
    await idleWithin(stopMs);
    for (const [delivery, cancelLeave] of running) {
      cancelLeave?.();
      log.error(aboutMessage(delivery.message), 'handler left: it did not stop');
      delivery.nack();
    }
    if (isSweeping || sweepPlaces > 0) log.error({}, 'sweep left: it did not stop');
    await Promise.all(clients.map(({ acksSent }) => acksSent()));
  };

  intake.open();
  return {
    places: { signal: stopSweep.signal, inPlace },
    hasFreePlace: () => taken() < concurrency && mayBegin(),
    pause,
    resume,
    isPaused: () => isPaused,
    isIdle: () => unsettled + running.size + sweepPlaces === 0 && (isPaused || (toSweep.length === 0 && !isSweeping)),
    isOrdered,
    fault: () => (isPaused ? undefined : intake?.fault()),
    close({ timeoutMs = closeTimeoutMs } = {}) {
      isClosing = true;
      closed ??= shutDown(timeoutMs);
      return closed;
    },
  };
}
