import type { Dice } from '../engine/random.ts';
import type { VirtualTime } from '../engine/virtual-time.ts';
import type { Receiver, Subscription, Taken } from './pubsub.ts';

export type OrderedParts = {
  readonly time: VirtualTime;
  readonly dice: Dice;
  receiverOf(subscription: Subscription): Receiver | undefined;
  /**
   * Starts the ack deadline of a delivery. `onEnd` is called after the ack, nack or expiry.
   * @returns a function that hands the delivery to the receiver
   */
  lease(taken: Taken, receiver: Receiver, onEnd: (isAcked: boolean) => void): () => void;
  /** Undoes the ack of a message, so that it is delivered again. */
  takeBack(taken: Taken): void;
  backOffMs(taken: Taken): number;
  onItsWayMs(): number;
  isDuplicated(): boolean;
};

/**
 * The messages of one ordering key, starting with the first message that must still be delivered.
 */
type Key = { readonly messages: Taken[]; isOutstanding: boolean };

const largestBatch = 4;
const defaultGapMs = 400;

/**
 * Delivers by ordering key as Pub/Sub does (docs/internals/facts.md, A.6). A key has one
 * outstanding batch, which goes to any receiver and arrives in order. A push has one message. When
 * a message is redelivered, so are all later messages of its key, even if they were acked.
 *
 * @returns a function that adds a message
 */
export function createOrderedDelivery(parts: OrderedParts): (taken: Taken) => void {
  const { time, dice } = parts;
  const keys = new Map<string, Key>();

  const handOver = (
    receiver: Receiver,
    gapMs: number,
    [first, ...rest]: readonly (() => void)[],
  ): void => {
    if (!first) return;
    first();
    if (dice.isBelow(0.7)) handOver(receiver, gapMs, rest);
    else
      time.at(time.nowMs() + dice.below(gapMs), () =>
        receiver.machine.here(() => handOver(receiver, gapMs, rest)),
      );
  };

  const afterBatch = (key: Key, batch: readonly Taken[]): void => {
    const again = batch.findIndex((taken) => !taken.isAcked || parts.isDuplicated());
    key.messages.splice(0, again === -1 ? batch.length : again);
    for (const taken of key.messages) parts.takeBack(taken);
    const [first] = key.messages;
    if (first) send(key, again === -1 ? parts.onItsWayMs() : parts.backOffMs(first));
    else key.isOutstanding = false;
  };

  const send = (key: Key, afterMs: number): void => {
    key.isOutstanding = true;
    time.at(time.nowMs() + afterMs, () => {
      const batch = key.messages.slice(
        0,
        key.messages[0]?.subscription.isPush ? 1 : 1 + dice.below(largestBatch),
      );
      const receiver = batch[0] && parts.receiverOf(batch[0].subscription);
      if (!receiver) return send(key, 1_000);
      const gapMs = batch[0]?.subscription.longestGapMs ?? defaultGapMs;
      let open = batch.length;
      const deliveries = batch.map((taken) =>
        parts.lease(taken, receiver, () => --open === 0 && afterBatch(key, batch)),
      );
      receiver.machine.here(() => handOver(receiver, gapMs, deliveries));
    });
  };

  return (taken) => {
    const name = `${taken.subscription.name} ${taken.published.outgoing.orderingKey}`;
    const key = keys.get(name) ?? { messages: [], isOutstanding: false };
    keys.set(name, key);
    key.messages.push(taken);
    if (!key.isOutstanding) send(key, parts.onItsWayMs());
  };
}
