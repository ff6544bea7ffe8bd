import { basename, dirname } from 'node:path';
import { attribute, type Message, type OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import type { SubscriptionMetadata } from '../../../src/shared/core/pubsub-client.ts';
import type { Machine } from '../engine/machine.ts';
import type { Dice } from '../engine/random.ts';
import type { VirtualTime } from '../engine/virtual-time.ts';
import { createFlowControl } from './pubsub-flow-control.ts';
import { createOrderedDelivery } from './pubsub-ordering.ts';

export type Answer = (kind: 'ack' | 'nack', reason: string | undefined) => void;

/** A streaming pull or a push endpoint on one machine. */
export type Receiver = {
  readonly machine: Machine;
  /** For how long a pull extends the ack deadline of a delivery. */
  readonly extendsForMs?: number;
  /** The most unacked messages that the receiver gets from a subscription with `hasFlowControl`. */
  readonly maxMessages?: number | undefined;
  /** After this time the broker sends the receiver nothing more, and calls `onEnd`. */
  readonly lifetimeMs?: number | undefined;
  onEnd?(): void;
  /** Called when a message leaves the broker. */
  onSend?(): void;
  /** Whether a message has arrived, but nothing has read it or extends its ack deadline. */
  isUnread?(message: Message): boolean;
  receive(message: Message, answer: Answer): void;
};

export type BrokerTrouble = {
  /** The probability that a message is delivered twice at the same time. */
  readonly duplicate: number;
  /** The probability that a delivery arrives seconds later than others. */
  readonly detour: number;
  /** The probability that an ack, a nack or a deadline extension does not reach the broker. */
  readonly lostAck: number;
};

/** One delivery of a message. */
export interface Delivery {
  readonly key: string;
  readonly machine: Machine;
  readonly beganAtMs: number;
  /** Absent while the broker waits for an ack or nack. */
  end?: {
    readonly kind: 'ack' | 'nack' | 'expiry';
    readonly atMs: number;
    readonly isUnread?: boolean;
  };
}

export interface DoublingBackOff {
  readonly minMs: number;
  readonly maxMs: number;
}

export type BrokerParts = {
  readonly time: VirtualTime;
  readonly dice: Dice;
  readonly trouble: () => BrokerTrouble;
  /** During an outage no ack deadline is extended. */
  readonly isDown: () => boolean;
  /** Called for each ack that reaches the broker. */
  readonly onAck: (subscription: string, key: string, reason: string | undefined) => void;
  readonly tell: (text: () => string) => void;
};

export type Subscription = {
  readonly topic: string;
  readonly name: string;
  readonly isPush: boolean;
  readonly pushEndpoint?: string;
  /** A delivery that is neither answered nor extended within this time is repeated. */
  readonly ackDeadlineMs: number;
  readonly filter?: (attributes: OutgoingMessage['attributes']) => boolean;
  /**
   * The extra delay before a message's first delivery. With an infinite delay, it is never
   * delivered.
   */
  readonly lateMsOf?: (message: OutgoingMessage) => number;
  /** The filter expression that a subscriber sees in the subscription's metadata. */
  readonly filterText?: string;
  /** Pub/Sub counts deliveries only under a dead-letter policy. */
  readonly hidesAttempts?: boolean;
  /** Whether the subscription has message ordering. */
  readonly isOrdered?: boolean;
  /** Whether the subscription delivers the oldest messages first, within each receiver's limit. */
  readonly hasFlowControl?: boolean;
  /** Whether the subscription's metadata show no retry policy. */
  readonly hasNoPolicy?: boolean;
  /** The minimum back-off of the subscription's retry policy. */
  readonly minBackOffMs?: number | undefined;
  /** The messages of one batch of an ordering key may arrive this far apart. */
  readonly longestGapMs?: number | undefined;
  /** A retry policy whose back-off doubles with each failed delivery, as in the emulator. */
  readonly doublingBackOff?: DoublingBackOff | undefined;
  /** The dead-letter policy removes a message after this many deliveries. */
  readonly maxDeliveryAttempts?: number | undefined;
  /** Called with each message that the policy removes, and the number of its deliveries. */
  readonly onForward?: (published: Published, deliveries: number) => void;
  readonly retainsAcked?: boolean;
  /** A seek brings back no message that was published before this time. */
  readonly retainedFromMs?: number;
};

/** After this many deliveries, a nacked message has a longer back-off. */
const quickAttempts = 6;
const longestBackOffMs = 60_000;

const minBackOffMsOf = ({ hasNoPolicy, minBackOffMs, doublingBackOff }: Subscription): number =>
  doublingBackOff?.minMs ?? (hasNoPolicy || minBackOffMs === undefined ? 100 : minBackOffMs);

export type Broker = {
  readonly publisher: Publisher;
  subscribe(subscription: Subscription): void;
  /** Deletes a subscription with its backlog. */
  unsubscribe(subscription: string): void;
  metadataOf(subscription: string): SubscriptionMetadata;
  /**
   * Adds a receiver to a subscription, for as long as the receiver's machine is alive.
   * @param replaces an ended receiver. The new one takes its place in the order, so that the end of
   * a stream does not change which machines get later messages
   * @returns a function that detaches the receiver
   */
  attach(subscription: string, receiver: Receiver, replaces?: Receiver): () => void;
  /** The times at which the broker has ended a stream. */
  readonly streamEndsMs: readonly number[];
  /** Delivers the messages from this time on again, and acks the earlier ones. */
  seek(subscription: string, fromMs?: number): void;
  /** The messages that a subscription has yet to deliver, or whose ack it awaits. */
  backlogOf(subscription: string): readonly Published[];
  /**
   * The publish time of the oldest message in the backlog, or the current time if there is none.
   */
  backlogStartMs(subscription: string): number;
  /** The messages that a dead-letter policy has removed. */
  readonly forwarded: readonly Published[];
  /** Every delivery, ordered by start time. */
  readonly deliveries: readonly Delivery[];
  keyOf(stream: string, seq: number): string;
  waiting(): number;
  /** Whether a machine receives the messages of any subscription. */
  deliversTo(machine: Machine): boolean;
  /** Every published message, in publish order. */
  readonly log: readonly Published[];
};

export type Published = {
  readonly topic: string;
  readonly outgoing: OutgoingMessage;
  readonly messageId: string;
  readonly publishTimeMs: number;
  /** The subscriptions that received the message. */
  readonly takenBy: Set<string>;
};

/** A message in one subscription. */
export type Taken = {
  readonly subscription: Subscription;
  readonly published: Published;
  attempts: number;
  isAcked: boolean;
};

/**
 * Topics and subscriptions that deliver at least once: in any order, unless a subscription has
 * message ordering.
 */
export function createBroker({ time, dice, trouble, isDown, onAck, tell }: BrokerParts): Broker {
  let subscriptions: Subscription[] = [];
  const log: Published[] = [];
  let attached: { readonly subscription: string; readonly receiver: Receiver }[] = [];
  const ended = new Set<Receiver>();
  const streamEndsMs: number[] = [];
  const forwarded: Published[] = [];
  const deliveries: Delivery[] = [];
  const unacked = new Set<Taken>();
  const unackedIn = (name: string) => [...unacked].filter((one) => one.subscription.name === name);
  const remove = (taken: Taken): void => {
    taken.isAcked = true;
    unacked.delete(taken);
  };

  const receiversOf = ({ name }: Subscription): Receiver[] =>
    attached
      .filter((one) => one.subscription === name && one.receiver.machine.isAlive())
      .map(({ receiver }) => receiver)
      .filter((receiver) => !ended.has(receiver));
  const receiverOf = (subscription: Subscription): Receiver | undefined => {
    const alive = receiversOf(subscription);
    return alive[dice.below(alive.length)];
  };

  /**
   * Starts the ack deadline of one delivery.
   * @returns a function that hands the delivery to the receiver, on the receiver's machine
   */
  const lease = (
    taken: Taken,
    receiver: Receiver,
    next: (isAcked: boolean) => void,
  ): (() => void) => {
    const { subscription } = taken;
    const onEnd = (isAcked: boolean) => {
      const { maxDeliveryAttempts = Number.POSITIVE_INFINITY } = subscription;
      if (isAcked || taken.isAcked || taken.attempts < maxDeliveryAttempts) return next(isAcked);
      tell(() => `the dead-letter policy removes ${key}`);
      forwarded.push(taken.published);
      subscription.onForward?.(taken.published, taken.attempts);
      remove(taken);
      next(true);
    };
    const { outgoing, messageId, publishTimeMs } = taken.published;
    const key = outgoing.attributes[attribute.key] ?? '';
    const { machine, extendsForMs = 0 } = receiver;
    taken.attempts += 1;
    const delivery: Delivery = { key, machine, beganAtMs: time.nowMs() };
    deliveries.push(delivery);
    receiver.onSend?.();
    const message: Message = {
      deliveryAttempt: subscription.hidesAttempts ? undefined : taken.attempts,
      subscription: subscription.name,
      messageId,
      publishTimeMs,
      data: outgoing.data,
      attributes: { ...outgoing.attributes },
      orderingKey: outgoing.orderingKey ?? '',
    };
    const extendedUntilMs = time.nowMs() + extendsForMs;
    let isExpired = false;
    const atDeadline = () => {
      const isUnread = receiver.isUnread?.(message) ?? false;
      const isExtending =
        !isUnread && time.nowMs() < extendedUntilMs && machine.isRunning() && !isDown();
      isExpired = !isExtending || dice.strikes('extension lost', trouble().lostAck);
      if (isExpired) delivery.end = { kind: 'expiry', atMs: time.nowMs(), isUnread };
      if (isExpired) onEnd(false);
      else cancel = time.at(time.nowMs() + subscription.ackDeadlineMs, atDeadline);
    };
    let cancel = time.at(time.nowMs() + subscription.ackDeadlineMs, atDeadline);
    const answer: Answer = (kind, reason) => {
      if (!machine.isAlive()) return;
      const route = extendsForMs > 0 ? 'pull' : 'push';
      tell(
        () =>
          `${machine.name}: ${key} from ${basename(subscription.name)} by ${route} ends with ${kind} (${reason})`,
      );
      cancel();
      delivery.end ??= { kind, atMs: time.nowMs() };
      // If the ack or nack is lost, the client also stops extending the deadline, so the delivery
      // expires.
      const isLost = dice.strikes('ack lost', trouble().lostAck);
      if (isLost && !isExpired)
        time.at(time.nowMs() + subscription.ackDeadlineMs, () => onEnd(false));
      if (isLost) return;
      // An expired delivery has already been repeated, but its ack may still count.
      if (kind === 'ack' && !taken.isAcked) {
        remove(taken);
        onAck(subscription.name, key, reason);
      }
      if (!isExpired) onEnd(kind === 'ack');
    };
    return () => receiver.receive(message, answer);
  };

  const backOffMs = ({ attempts, subscription }: Taken) => {
    const { doublingBackOff: doubling, hasNoPolicy } = subscription;
    if (doubling) return Math.min(doubling.minMs * 2 ** (attempts - 1), doubling.maxMs);
    const spreadMs = attempts > quickAttempts ? longestBackOffMs : hasNoPolicy ? 100 : 5_000;
    return minBackOffMsOf(subscription) + dice.below(spreadMs);
  };
  const onItsWayMs = () =>
    dice.strikes('detour', trouble().detour) ? dice.below(20_000) : dice.below(50);
  const isDuplicated = () => dice.strikes('duplicate', trouble().duplicate);

  const deliver = (taken: Taken, afterMs: number): void =>
    void time.at(time.nowMs() + afterMs, () => {
      if (taken.isAcked) return;
      const receiver = receiverOf(taken.subscription);
      if (!receiver) return deliver(taken, 1_000);
      receiver.machine.here(
        lease(taken, receiver, (isAcked) => isAcked || deliver(taken, backOffMs(taken))),
      );
    });

  const deliverInOrder = createOrderedDelivery({
    time,
    dice,
    receiverOf,
    lease,
    backOffMs,
    onItsWayMs,
    isDuplicated,
    takeBack(taken) {
      unacked.add(taken);
      taken.isAcked = false;
    },
  });

  const flowControl = createFlowControl({ time, dice, receiversOf, lease, backOffMs });

  const take = (subscription: Subscription, published: Published) => {
    const { topic, outgoing, takenBy } = published;
    if (topic !== subscription.topic || subscription.filter?.(outgoing.attributes) === false)
      return;
    const lateMs = subscription.lateMsOf?.(outgoing) ?? 0;
    if (lateMs === Number.POSITIVE_INFINITY) return;
    const taken: Taken = { subscription, published, attempts: 0, isAcked: false };
    unacked.add(taken);
    takenBy.add(subscription.name);
    if (subscription.isOrdered && outgoing.orderingKey) return deliverInOrder(taken);
    if (subscription.hasFlowControl)
      return lateMs > 0
        ? void time.at(time.nowMs() + lateMs, () => flowControl.add(taken))
        : flowControl.add(taken);
    deliver(taken, lateMs + onItsWayMs());
    if (isDuplicated()) deliver(taken, lateMs + onItsWayMs());
  };

  return {
    publisher: {
      publish: async (topic, messages) =>
        messages.map((outgoing) => {
          const published = {
            topic,
            outgoing,
            messageId: String(log.length + 1),
            publishTimeMs: time.nowMs(),
            takenBy: new Set<string>(),
          };
          log.push(published);
          for (const subscription of subscriptions) take(subscription, published);
          return published.messageId;
        }),
    },
    seek(name, fromMs = 0) {
      tell(() => `an operator seeks ${basename(name)} to ${fromMs || 'its beginning'}`);
      for (const taken of unackedIn(name))
        if (taken.published.publishTimeMs < fromMs) remove(taken);
      for (const subscription of subscriptions)
        if (subscription.name === name)
          for (const published of log)
            if (published.publishTimeMs >= Math.max(fromMs, subscription.retainedFromMs ?? 0))
              take(subscription, published);
    },
    keyOf: (stream, seq) =>
      log
        .map(({ outgoing }) => outgoing.attributes)
        .find(
          (one) => one[attribute.stream] === stream && one[attribute.sequence] === String(seq),
        )?.[attribute.key] ?? '',
    subscribe: (subscription) => void subscriptions.push(subscription),
    unsubscribe(name) {
      tell(() => `an operator deletes ${basename(name)}`);
      for (const taken of unackedIn(name)) remove(taken);
      subscriptions = subscriptions.filter((one) => one.name !== name);
    },
    metadataOf(name) {
      const found = subscriptions.find((subscription) => subscription.name === name);
      if (!found) throw Object.assign(new Error(`5 NOT_FOUND: ${name}`), { code: 5 });
      return {
        topic: found.topic,
        filter: found.filterText ?? '',
        ackDeadlineSeconds: found.ackDeadlineMs / 1_000,
        retryPolicy: found.hasNoPolicy
          ? null
          : {
              minimumBackoff: {
                seconds: Math.floor(minBackOffMsOf(found) / 1_000),
                nanos: (minBackOffMsOf(found) % 1_000) * 1e6,
              },
              maximumBackoff: {
                seconds: (found.doublingBackOff?.maxMs ?? longestBackOffMs) / 1_000,
              },
            },
        ...(found.retainsAcked && { retainAckedMessages: true }),
        ...(found.maxDeliveryAttempts !== undefined && {
          deadLetterPolicy: {
            deadLetterTopic: `${dirname(found.topic)}/dead`,
            maxDeliveryAttempts: found.maxDeliveryAttempts,
          },
        }),
        enableMessageOrdering: found.isOrdered ?? false,
        pushConfig: found.isPush
          ? { pushEndpoint: found.pushEndpoint ?? 'https://function.invalid' }
          : {},
      };
    },
    attach(subscription, receiver, replaces) {
      const added = { subscription, receiver };
      const alive = attached.filter((one) => one.receiver.machine.isAlive());
      const place = alive.findIndex((one) => one.receiver === replaces);
      attached = place === -1 ? [...alive, added] : alive.with(place, added);
      const { machine, lifetimeMs } = receiver;
      const end = () => {
        if (!machine.isAlive()) return;
        tell(() => `Pub/Sub ends a stream of ${machine.name} from ${basename(subscription)}`);
        ended.add(receiver);
        streamEndsMs.push(time.nowMs());
        receiver.onEnd?.();
      };
      const cancelEnd = lifetimeMs === undefined ? undefined : time.after(lifetimeMs, end);
      flowControl.send();
      return () => {
        cancelEnd?.();
        attached = attached.filter((one) => one !== added);
      };
    },
    streamEndsMs,
    backlogOf: (name) => unackedIn(name).map(({ published }) => published),
    backlogStartMs: (name) =>
      Math.min(time.nowMs(), ...unackedIn(name).map(({ published }) => published.publishTimeMs)),
    forwarded,
    deliveries,
    waiting: () => unacked.size,
    deliversTo: (machine) => attached.some(({ receiver }) => receiver.machine === machine),
    log,
  };
}
