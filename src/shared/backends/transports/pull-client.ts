import type { Message as PubsubMessage } from '@google-cloud/pubsub';
import {
  type DeliveryContext,
  lazyContext,
  orderingOf,
  type ReleasableSlot,
} from '../../core/delivery.ts';
import { invalid, textOf } from '../../core/errors.ts';
import { logFailure } from '../../core/log-failure.ts';
import type { Message } from '../../core/message.ts';
import type { Clock, Log } from '../../core/ports.ts';
import type { PulledSubscription } from '../../core/pubsub-client.ts';
import type { SlotSharing } from '../../core/slot-sharing.ts';
import { waitAtMost, withTimeout } from '../../core/time.ts';
import { halfCloseStreams, onExtensionRefused } from '../google/pubsub-internals.ts';
import type { Slot } from './slots.ts';

/**
 * The first client version that can close a subscription without dropping the acks of messages that
 * are still being handled.
 */
const minVersion = '5.3.1';

/** @throws INVALID_SETTINGS if the subscription's client is a version that loses acks on close */
export function checkClient(subscription: PulledSubscription): void {
  const options: object | undefined = subscription.pubsub?.options;
  const version = String(options && Reflect.get(options, 'libVersion'));
  // A test double has no version.
  const isKnown = /^\d+\.\d+\.\d+/.test(version);
  if (!isKnown || version.localeCompare(minVersion, 'en', { numeric: true }) >= 0) return;
  throw invalid(
    `startPull was given a subscription of @google-cloud/pubsub ${version}, which loses acks when it closes; it needs ${minVersion} or later`,
  );
}

/** An outstanding delivery. Only the first call to `ack` or `nack` has an effect. */
export type PulledDelivery = {
  readonly message: Message;
  readonly context: DeliveryContext;
  readonly slot: Slot;
  isSettled: boolean;
  /**
   * False once the client stops extending the ack deadline. Pub/Sub may then redeliver the message,
   * so it must not be acked.
   */
  isExtended: boolean;
  /** Aborts the handler's signal. */
  stop(reason: Error): void;
  ack(): void;
  nack(): void;
};

export type DeliveryParts = {
  createSlot(): Slot;
  slotSharingOf(slot: Slot, message: Message): SlotSharing;
  subscriptionName(): string;
  readonly clock: Clock;
  /** May be infinite. */
  readonly maxExtensionMs: number;
  /** How many deliveries are handled at once. */
  readonly concurrency: number;
  releasableSlotOf(delivery: PulledDelivery): ReleasableSlot;
  followerOf(message: Message): Message | undefined;
  /**
   * Called at most once, before the delivery is settled, if the maximum extension is reached or
   * Pub/Sub rejects an extension.
   */
  onLost(delivery: PulledDelivery, why: 'time' | 'refused', reason: Error): void;
  /** Called once, after the ack or nack was handed to the client. */
  onSettled(delivery: PulledDelivery, isAcked: boolean): void;
  /**
   * Called if Pub/Sub rejects the ack under exactly-once delivery. The message will be redelivered.
   */
  onAckFailed(delivery: PulledDelivery, error: unknown): void;
};

/**
 * Tracks a received delivery. The client stops extending its ack deadline `maxExtensionMs` after
 * receipt, or when Pub/Sub permanently rejects an extension, which happens only with exactly-once
 * delivery (`docs/internals/facts.md` A.7).
 */
export function pulledDelivery(received: PubsubMessage, parts: DeliveryParts): PulledDelivery {
  const { clock, maxExtensionMs, concurrency } = parts;
  let abort: AbortController | undefined;
  let stopped: Error | undefined;

  const lose = (why: 'time' | 'refused', text: string, options?: ErrorOptions) => {
    if (delivery.isSettled || !delivery.isExtended) return;
    delivery.isExtended = false;
    parts.onLost(delivery, why, new Error(text, options));
  };
  // The client records the receipt in wall-clock time and may buffer the delivery. From here on,
  // time is monotonic.
  const keptBackMs = Math.max(clock.nowMs() - received.received, 0);
  const receivedAtMs = clock.monotonicMs() - keptBackMs;
  const cancelTimer =
    maxExtensionMs < Number.POSITIVE_INFINITY
      ? clock.after(Math.max(maxExtensionMs - keptBackMs, 0), () =>
          lose(
            'time',
            `the ack deadline is no longer extended: ${maxExtensionMs} ms have passed since receipt`,
          ),
        )
      : undefined;
  onExtensionRefused(received, (cause) =>
    lose('refused', `Pub/Sub refused to extend the delivery: ${textOf(cause)}`, { cause }),
  );

  const settle = (isAcked: boolean) => {
    if (delivery.isSettled) return;
    delivery.isSettled = true;
    cancelTimer?.();
    if (isAcked) void sendAck().catch((error: unknown) => parts.onAckFailed(delivery, error));
    else received.nack();
    parts.onSettled(delivery, isAcked);
  };
  const sendAck = async () => {
    // Resolves at once without exactly-once delivery.
    const answer = await received.ackWithResponse();
    if (answer !== 'SUCCESS') throw new Error(`the client answered ${answer}`);
  };
  const message = messageOf(received, parts.subscriptionName());
  const slot = parts.createSlot();
  const delivery: PulledDelivery = {
    message,
    slot,
    context: lazyContext(
      () => {
        abort ??= new AbortController();
        if (stopped) abort.abort(stopped);
        return abort.signal;
      },
      {
        deliverySource: 'pull',
        deliveryOrdering: orderingOf(message),
        places: concurrency,
        heldMs: () => clock.monotonicMs() - receivedAtMs,
        slotSharing: parts.slotSharingOf(slot, message),
        aside: () => parts.releasableSlotOf(delivery),
        ...(message.orderingKey !== '' && { follower: () => parts.followerOf(message) }),
      },
    ),
    isSettled: false,
    isExtended: true,
    stop(reason) {
      stopped ??= reason;
      abort?.abort(stopped);
    },
    ack: () => settle(true),
    nack: () => settle(false),
  };
  return delivery;
}

function messageOf(received: PubsubMessage, subscription: string): Message {
  const publishTimeMs = received.publishTime.getTime();
  return {
    messageId: received.id,
    data: received.data,
    attributes: { ...received.attributes },
    orderingKey: received.orderingKey ?? '',
    publishTimeMs: publishTimeMs > 0 ? publishTimeMs : undefined,
    subscription,
    deliveryAttempt: received.deliveryAttempt || undefined,
  };
}

/** Time for the client to send its last batch: the ack delay plus the request. */
const flushMs = 2_000;

/** The client waits with one timer, and timers are limited to 24 days. */
export const longestDrainMs = 24 * 86_400_000;

/** How long a half-closed stream may take to end before it is cancelled. */
const halfCloseMs = 1_000;

export type ClosingClient = {
  /** Resolves once the messages in transit have arrived; absent if the streams were cancelled. */
  readonly streamsEnded: Promise<unknown> | undefined;
  /** Resolves once the client has closed; never rejects. */
  readonly closed: Promise<unknown>;
  /**
   * Waits until the acks are sent. A buffered delivery can keep the client open until its timeout;
   * that case is logged, not awaited.
   */
  acksSent(): Promise<void>;
};

/**
 * Closes the client's streams, but lets it extend and ack unsettled deliveries. By default the
 * client nacks messages in progress and drops later acks (`docs/internals/facts.md` A.4).
 * @param busyMs the time within which every delivery will be settled
 * @param isConnected if false, the streams are cancelled before they can receive a backlog
 */
export function closeClient(
  subscription: PulledSubscription,
  clock: Clock,
  log: Log,
  busyMs: number,
  isConnected = true,
): ClosingClient {
  // This replaces all options, which is safe because an open client no longer reads the others.
  subscription.setOptions({
    closeOptions: { behavior: 'WAIT', timeout: clientDuration(busyMs + flushMs) },
  });
  const ending = isConnected ? halfCloseStreams(subscription, clock) : undefined;
  const streamsEnded = ending && waitAtMost(clock, halfCloseMs, ending);
  const closed = streamsEnded?.then(() => subscription.close()) ?? subscription.close();
  return {
    streamsEnded,
    closed: closed.catch(() => {}),
    async acksSent() {
      await withTimeout(clock, flushMs, 'the closing client', closed, 'SERVICE_UNAVAILABLE').catch(
        logFailure(log, 'warn', 'client not closed yet', { subscription: subscription.name }),
      );
    },
  };
}

/** The options of a client that extends each delivery until it is settled. */
export const endlessExtension = {
  maxExtensionTime: clientDuration(Number.POSITIVE_INFINITY),
  // A client that closes itself would use the extension as its timeout.
  closeOptions: { timeout: clientDuration(flushMs) },
};

/**
 * For a closing client whose deliveries are all settled. It may still have messages that it never
 * emitted, and would keep those from other workers.
 */
export function stopExtending(subscription: PulledSubscription): void {
  subscription.setOptions({ maxExtensionTime: clientDuration(0) });
}

type ClientDuration = {
  readonly milliseconds: number;
  total(): number;
  totalOf(unit: 'minute'): number;
  subtract(other: { readonly milliseconds: number }): ClientDuration;
};

/**
 * A substitute for the client's `Duration` class. Importing the real class could load a second copy
 * of the caller's package, adding a third of a second to startup.
 */
function clientDuration(milliseconds: number): ClientDuration {
  return {
    milliseconds,
    total: () => milliseconds,
    totalOf: () => milliseconds / 60_000,
    subtract: (other) => clientDuration(milliseconds - other.milliseconds),
  };
}
