import { attribute, type Message } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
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

/** The redeliveries that a key expects after a nack. */
type Expected = {
  /** The nacked messages, in order. */
  readonly ids: readonly string[];
  /** How many of them have been redelivered. */
  readonly redelivered: number;
  /** The first late delivery that was nacked in its turn. */
  readonly nextId?: string;
};

/** A key whose message was nacked, with the unexpected deliveries that have arrived since. */
type Failed = Expected & { readonly late: PulledDelivery[]; cancel(): void };

const idsOf = (deliveries: readonly PulledDelivery[]): string[] =>
  deliveries.map(({ message }) => message.messageId);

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
  let isClosed = false;

  const nackAll = (deliveries: readonly PulledDelivery[]) => {
    for (const delivery of deliveries) delivery.nack();
  };
  /**
   * An unexpected delivery may belong to the old batch, which can still be in transit on another
   * stream, and must not overtake a nacked message. It may also be new, if another worker handled
   * those messages. It is therefore nacked only once, when the next expected message arrives or
   * after the timeout; immediate nacks would use up its delivery attempts.
   */
  const expectAgain = (key: string, { ids: given, ...progress }: Expected) => {
    const ids = [...new Set([...given, ...idsOf(forget(key))])];
    if (isClosed || progress.redelivered === ids.length) return;
    startTimeout(key, { ...progress, ids }, []);
  };
  /** Replaces the key's timer. Each nacked message restarts the timeout at most once. */
  const startTimeout = (key: string, expected: Expected, late: PulledDelivery[]) => {
    failed.get(key)?.cancel();
    const cancel = clock.after(inTransitMs, () => {
      const ids = idsOf(forget(key));
      const [nextId] = ids;
      const { redelivered } = expected;
      if (nextId) expectAgain(key, { redelivered, ids: [...expected.ids, ...ids], nextId });
    });
    failed.set(key, { ...expected, late, cancel });
  };
  /** Notes the arrival of a delivery. @returns the list that holds it, if it is unexpected */
  const lateListOf = (key: string, id: string): PulledDelivery[] | undefined => {
    const state = failed.get(key);
    if (!state) return undefined;
    const { ids, redelivered, nextId, late } = state;
    // Between redelivered messages, an unknown message may belong before the expected one.
    const isNext =
      id === ids[redelivered] &&
      (redelivered === 0 || idsOf(late).every((one) => ids.includes(one)));
    if (isNext) expectAgain(key, { ids, redelivered: redelivered + 1 });
    // What arrives ahead of `nextId` may be an earlier message of the same batch.
    else if (id === nextId && late.length === 0) forget(key);
    else if (!ids.slice(0, redelivered).includes(id)) {
      // The rest of a redelivered batch must arrive before its start is nacked again.
      if (late.length > 0 && ids.includes(id) && !idsOf(late).includes(id))
        startTimeout(key, state, late);
      return late;
    }
    return undefined;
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
      // Protection: a message waits for the one before it in its ordering key.
      const behind = lateListOf(key, delivery.message.messageId) ?? queues.get(key);
      if (behind) behind.push(delivery);
      else {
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
        admit(next);
        return;
      }
      queues.delete(key);
      nackAll(queue);
      // A next delivery that is settled already was lost while it waited.
      const nacked = idsOf(isAcked ? queue : [delivery, ...queue]);
      const { ids = [], redelivered } = failed.get(key) ?? {};
      const again = { ids: [...nacked, ...ids.slice(redelivered)], redelivered: 0 };
      // Protection: no late delivery overtakes a nacked one of its ordering key.
      if (nacked.length > 0) expectAgain(key, again);
    },
    /** The message that waits directly behind the head of a queue. */
    followerOf: (head: Message): Message | undefined => queues.get(queueKeyOf(head))?.[1]?.message,
    /** Ends the timers. Each queue ends with its head. */
    close(): void {
      isClosed = true;
      for (const key of [...failed.keys()]) forget(key);
    },
  };
}
