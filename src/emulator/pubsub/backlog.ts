import type { Fault, FaultKind } from '../core/faults.ts';
import type { CallParts } from '../core/grpc.ts';
import type { Part } from '../core/paging.ts';
import { type Consumer, createConsumers, type Delivery } from './delivery.ts';
import { recentAckIds } from './exactly-once.ts';
import type { History } from './history.ts';
import { createItems, type Item, type Lease } from './items.ts';
import { createLeases } from './leases.ts';
import { byPublishing, type PubsubMessage } from './messages.ts';
import { createQueue } from './queue.ts';
import { backoffMs, type SubscriptionSettings } from './settings.ts';

/** An unacked message, for inspection. */
export type BacklogMessage = {
  readonly message: PubsubMessage;
  /** The number of deliveries since the emulator started. */
  readonly deliveryAttempts: number;
  readonly lease: { readonly ackId: string; readonly untilMs: number } | undefined;
};

/**
 * How many of a subscription's deliveries are unanswered, and whether more messages are ready.
 * Messages that wait for a retry back-off count as neither.
 */
export type Flow = {
  readonly hasReady: boolean;
  /** How many deliveries a connected consumer has not answered yet. */
  readonly unanswered: number;
  /** The highest message id among the unanswered deliveries; 0 if there is none. */
  readonly newestId: number;
};

/** The messages of one subscription, with their delivery state. */
export type Backlog = ReturnType<typeof createBacklog>;

export type BacklogParts = CallParts & {
  readonly history: History;
  readonly nextAckId: () => string;
  readonly settings: () => SubscriptionSettings;
  readonly retentionMs: () => number;
  /**
   * Publishes to the dead-letter topic. Returns false if that topic is missing; the message then
   * stays in the backlog.
   */
  readonly forwardDead: (item: Item) => boolean;
};

/**
 * The most messages that one stream or pull gets before the next has its turn, to spread the load.
 */
const maxMessagesPerTurn = 100;

export function createBacklog(parts: BacklogParts) {
  const { time, faults, journal, history, nextAckId, settings, retentionMs, forwardDead } = parts;
  const { name, enableMessageOrdering } = settings();
  const site = { resource: name };
  /**
   * Recently acked ids. Under exactly-once delivery, a client repeats an ack whose response was
   * lost, and the repeat must succeed.
   */
  const acked = recentAckIds();

  const rollFault = (kind: FaultKind, { messageId }: PubsubMessage): Fault | undefined => {
    const fault = faults.roll(kind, site);
    if (fault) history.note(kind, messageId, name);
    return fault;
  };
  const remove = (item: Item) => {
    if (item.lease) leases.end(item.lease);
    items.remove(item);
    for (const over of queue.dropped(item)) items.release(over);
  };
  const putBack = (item: Item, delayMs: number) => {
    const { back, over } = queue.returned(item, delayMs);
    for (const again of back) {
      if (again.lease) leases.end(again.lease);
      if (again.acked) items.revived(again);
    }
    for (const one of over) items.release(one);
  };
  const finish = (item: Item) => {
    items.acked(item);
    // With ordering, an acked message is normally kept in case an earlier message of its key is
    // redelivered. Exactly-once delivery never redelivers an acked message, so drop it at once.
    const over = settings().enableExactlyOnceDelivery
      ? [item, ...queue.dropped(item)]
      : queue.acked(item);
    for (const one of over) items.release(one);
  };
  const expire = (item: Item) => {
    if (!item.acked) history.note('dropped', item.message.messageId, name);
    remove(item);
  };
  const fail = (lease: Lease, how: 'nacked' | 'expired') => {
    const { item } = lease;
    const { messageId } = item.message;
    history.note(how, messageId, name);
    leases.end(lease);
    if (how === 'expired') lease.consumer.expired?.();
    items.failed(item);
    const { deadLetterPolicy, retryPolicy } = settings();
    const isDead =
      deadLetterPolicy !== null && item.failures >= deadLetterPolicy.maxDeliveryAttempts;
    if (isDead && forwardDead(item)) {
      history.note('dead', messageId, name);
      remove(item);
    } else putBack(item, backoffMs(retryPolicy, item.failures));
    consumers.wake();
  };

  const takeFor = (consumer: Consumer): Item[] => {
    const room = consumer.room();
    const most = Math.min(room.messages, maxMessagesPerTurn);
    const taken: Item[] = [];
    let bytes = 0;
    const admit = (item: Item) => {
      // A client with no outstanding messages gets one message even if that exceeds its byte limit.
      const alone = room.isIdle && taken.length === 0;
      if (taken.length >= most || (bytes + item.bytes > room.bytes && !alone)) return false;
      taken.push(item);
      bytes += item.bytes;
      return true;
    };
    if (most > 0) queue.offer(consumer.keyBatch, admit);
    return taken;
  };
  const startDelivery = (item: Item, consumer: Consumer): Delivery => {
    const { ackId } = leases.start(nextAckId(), item, consumer);
    item.deliveries += 1;
    history.note('delivered', item.message.messageId, name);
    return {
      ackId,
      message: item.message,
      deliveryAttempt: settings().deadLetterPolicy ? item.failures + 1 : 0,
      bytes: item.bytes,
    };
  };

  const consumers = createConsumers((consumer) =>
    takeFor(consumer).map((item) => startDelivery(item, consumer)),
  );
  const leases = createLeases(time, (lease) => fail(lease, 'expired'));
  const queue = createQueue({ time, isOrdered: enableMessageOrdering, wake: consumers.wake });
  const retainsAcked = () => settings().retainAckedMessages;
  const items = createItems({ time, journal, name, retentionMs, retainsAcked, expire });
  for (const item of items.unacked()) queue.push(item);

  const isAbandoned = ({ consumer, isAckDropped }: Lease) =>
    isAckDropped || !consumers.isAttached(consumer);
  const clear = () => {
    for (const lease of leases.all()) leases.end(lease);
    queue.clear();
    items.clear();
  };
  return {
    ...consumers,
    add(message: PubsubMessage): void {
      const isDuplicate = !settings().enableExactlyOnceDelivery && rollFault('duplicate', message);
      for (let copy = 0; copy < (isDuplicate ? 2 : 1); copy++) {
        const isFree = !enableMessageOrdering || message.orderingKey === '';
        const wait =
          rollFault('delay', message) ?? (isFree ? rollFault('reorder', message) : undefined);
        queue.push(items.add(message), wait?.delayMs);
      }
      consumers.wake();
    },
    /** Acks a delivery. Returns false, and changes nothing, for a stale or unknown ack id. */
    acknowledge(ackId: string): boolean {
      const lease = leases.find(ackId);
      if (!lease) return acked.has(ackId);
      const { item } = lease;
      if (rollFault('drop-ack', item.message)) {
        lease.isAckDropped = true;
        return true;
      }
      if (rollFault('refuse-ack', item.message)) {
        fail(lease, 'expired');
        return false;
      }
      history.note('acked', item.message.messageId, name);
      const { enableExactlyOnceDelivery } = settings();
      leases.end(lease);
      if (enableExactlyOnceDelivery) acked.add(ackId);
      if (
        !enableExactlyOnceDelivery &&
        !item.replayed &&
        rollFault('redeliver-after-ack', item.message)
      ) {
        item.replayed = true;
        putBack(item, 0);
      } else finish(item);
      consumers.wake();
      return true;
    },
    /**
     * Sets the ack deadline to `ms` from now; 0 is a nack. Returns false, and changes nothing, for
     * a stale or unknown ack id.
     */
    modifyDeadline(ackId: string, ms: number): boolean {
      const lease = leases.find(ackId);
      if (!lease) return false;
      if (ms === 0) fail(lease, 'nacked');
      else leases.extend(lease, ms);
      return true;
    },
    /**
     * Resets the backlog for a seek. `more` adds the messages that a topic or snapshot has
     * retained. Of all these messages, exactly those that pass `isWanted` become unacked and
     * available. All outstanding deliveries end.
     */
    seek(isWanted: (message: PubsubMessage) => boolean, more: readonly PubsubMessage[]): void {
      const isRetained = retainsAcked();
      const held = new Map(
        items
          .all()
          .filter((item) => !item.acked || isRetained)
          .map((item) => [item.message.messageId, item]),
      );
      const messages = new Map(
        [...more, ...[...held.values()].map(({ message }) => message)].map((one) => [
          one.messageId,
          one,
        ]),
      );
      clear();
      for (const message of [...messages.values()].sort(byPublishing)) {
        const before = held.get(message.messageId);
        if (isWanted(message))
          queue.push(items.add(message, { failures: before?.acked ? 0 : (before?.failures ?? 0) }));
        else if (isRetained && before) items.add(message, { acked: true });
      }
      consumers.wake();
    },
    unacked: () => items.unacked().map(({ message }) => message),
    /**
     * One page of unacked messages. Duplicates of a message stay on one page, which may then exceed
     * the limit.
     */
    messages(part: Part<string> = {}): readonly BacklogMessage[] {
      const { after = '0', limit = Number.POSITIVE_INFINITY } = part;
      const rest = items
        .unacked()
        .filter(({ message }) => Number(message.messageId) > Number(after));
      const end = rest.findIndex(
        ({ message }, index) =>
          index >= limit && message.messageId !== rest[index - 1]?.message.messageId,
      );
      return rest.slice(0, end < 0 ? rest.length : end).map(({ message, deliveries, lease }) => ({
        message,
        deliveryAttempts: deliveries,
        lease: lease && { ackId: lease.ackId, untilMs: lease.untilMs },
      }));
    },
    size: items.size,
    flow(): Flow {
      const open = leases.all().filter((lease) => !isAbandoned(lease));
      const newestId = open.reduce(
        (newest, { item }) => Math.max(newest, Number(item.message.messageId)),
        0,
      );
      return { hasReady: queue.hasReady(), unanswered: open.length, newestId };
    },
    /** Whether the ack deadline of any delivery is still running. */
    hasLeases: () => leases.all().length > 0,
    /**
     * Ends all back-offs and injected delays, and expires the leases that no consumer will answer.
     * @returns whether there were any
     */
    expedite(): boolean {
      const abandoned = leases.all().filter(isAbandoned);
      // Expiring a delivery also ends the later deliveries of its ordering key, so skip those.
      for (const lease of abandoned) if (leases.find(lease.ackId) === lease) fail(lease, 'expired');
      return queue.endWaits() || abandoned.length > 0;
    },
    /** Applies changed subscription or topic settings. */
    follow() {
      items.follow();
      consumers.wake();
    },
    /** Deletes all messages, and ends their leases. */
    clear,
    /** Cancels the timers and ends the leases, without deleting messages. */
    close() {
      for (const lease of leases.all()) leases.end(lease);
      queue.clear();
      items.close();
    },
  };
}
