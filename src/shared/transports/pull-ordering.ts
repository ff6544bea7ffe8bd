import { attribute, type Message } from '../core/message.ts';
import type { Clock } from '../core/ports.ts';
import type { PulledDelivery } from './pull-client.ts';

/** How long after a nack the later messages of the same batch may still be in transit. */
export const inTransitMs = 3_000;

/**
 * The key under which a message waits for earlier ones; empty if it has none, or if its stream
 * gives it the same order.
 */
export const queueKeyOf = ({
  orderingKey,
  attributes,
}: Pick<Message, 'orderingKey' | 'attributes'>): string =>
  orderingKey === attributes[attribute.stream] ? '' : orderingKey;

/**
 * A key whose message was nacked, with the deliveries that have arrived since. `nextId`: the first
 * late delivery that was nacked in its turn.
 */
type Failed = {
  readonly messageId: string;
  readonly nextId: string | undefined;
  readonly late: PulledDelivery[];
  cancel(): void;
};

/**
 * A queue for each ordering key. Pub/Sub sends a batch of one key at once, and the client hands all
 * of it over.
 *
 * Only the head of a queue is handled, and its ack admits the next delivery. After its nack Pub/Sub
 * sends it again with all later messages, so the rest of the queue is nacked too. That happens only
 * once the head has ended: until then no other worker may get the key.
 *
 * @param admit called with each delivery whose turn has come; it may nack it at once
 */
export function createKeyQueues(clock: Clock, admit: (delivery: PulledDelivery) => void) {
  const queues = new Map<string, PulledDelivery[]>();
  const failed = new Map<string, Failed>();
  const waiting = { size: 0 };
  let isClosed = false;

  const nackAll = (deliveries: readonly PulledDelivery[]) => {
    waiting.size -= deliveries.length;
    for (const delivery of deliveries) delivery.nack();
  };
  /**
   * Another delivery that arrives now may belong to the old batch and must not overtake the failed
   * message. It may also be new, if another worker handled that message. It is therefore nacked
   * only once, after the timeout; immediate nacks would use up its delivery attempts.
   */
  const fail = (key: string, { messageId }: Pick<Message, 'messageId'>, nextId?: string) => {
    if (isClosed) return;
    const cancel = clock.after(inTransitMs, () => {
      const [first] = forget(key);
      if (first) fail(key, { messageId }, first.message.messageId);
    });
    failed.set(key, { messageId, nextId, late: [], cancel });
  };
  /** @returns the late deliveries, which it has nacked */
  const forget = (key: string): readonly PulledDelivery[] => {
    const { late = [], cancel } = failed.get(key) ?? {};
    failed.delete(key);
    cancel?.();
    nackAll(late);
    return late;
  };

  return {
    add(delivery: PulledDelivery): void {
      const key = queueKeyOf(delivery.message);
      const { messageId, nextId, late } = failed.get(key) ?? {};
      const { messageId: id } = delivery.message;
      // What arrives ahead of `nextId` may be an earlier message of the same batch.
      if (id === messageId || (id === nextId && late?.length === 0)) forget(key);
      // Protection: a message waits for the one before it in its ordering key.
      const behind = failed.get(key)?.late ?? queues.get(key);
      if (behind) {
        behind.push(delivery);
        waiting.size += 1;
      } else {
        if (key !== '') queues.set(key, [delivery]);
        admit(delivery);
      }
    },
    /** To be called after every ack and nack. */
    settled(delivery: PulledDelivery, isAcked: boolean): void {
      const key = queueKeyOf(delivery.message);
      const queue = queues.get(key);
      if (queue?.[0] !== delivery) return;
      queue.shift();
      const [next] = queue;
      // Protection: no message overtakes a nacked one of its ordering key.
      if (isAcked && next && !next.isSettled) {
        waiting.size -= 1;
        admit(next);
        return;
      }
      queues.delete(key);
      nackAll(queue);
      // A next delivery that is settled already was lost while it waited.
      const nacked = isAcked ? next : delivery;
      // Protection: no late delivery overtakes a nacked one of its ordering key.
      if (nacked) fail(key, nacked.message);
    },
    /** How many deliveries wait behind another message. */
    waiting,
    /** Ends the timers. Each queue ends with its head. */
    close(): void {
      isClosed = true;
      for (const key of [...failed.keys()]) forget(key);
    },
  };
}
