import type { PubsubMessage } from './messages.ts';

export type Delivery = {
  readonly ackId: string;
  readonly message: PubsubMessage;
  /** Counts from 1 if the subscription has a dead-letter policy; otherwise 0. */
  readonly deliveryAttempt: number;
  readonly bytes: number;
};

/** A receiver of deliveries: a StreamingPull, a waiting Pull, or the push sender. */
export type Consumer = {
  room(): { readonly messages: number; readonly bytes: number; readonly isIdle: boolean };
  leaseMs(): number;
  /** How many messages of one ordering key the consumer takes at once. */
  readonly keyBatch: number;
  deliver(deliveries: readonly Delivery[]): void;
  /** Called when a delivery to this receiver ends by an ack, a nack or its ack deadline. */
  settled(bytes: number): void;
  /** Called when a delivery to this receiver reaches its ack deadline. */
  expired?(): void;
};

/**
 * Distributes messages round-robin: calls `take` for each consumer in turn, until no consumer gets
 * any more.
 */
export function createConsumers(take: (consumer: Consumer) => readonly Delivery[]) {
  let consumers: readonly Consumer[] = [];
  let waking = false;

  const deliverAll = () => {
    waking = false;
    for (let progress = true; progress;) {
      progress = false;
      for (const consumer of consumers) {
        const deliveries = take(consumer);
        if (deliveries.length === 0) continue;
        progress = true;
        consumer.deliver(deliveries);
      }
      // Rotate which receiver goes first, but only after a round that delivered something. The
      // final round is always empty, so rotating then too would skip every second receiver.
      const [first, ...rest] = consumers;
      if (first && progress) consumers = [...rest, first];
    }
  };
  const wake = () => {
    if (waking || consumers.length === 0) return;
    waking = true;
    queueMicrotask(deliverAll);
  };
  return {
    /**
     * Starts delivering to a consumer. Returns a function that detaches the consumer without ending
     * its leases.
     */
    attach(consumer: Consumer): () => void {
      consumers = [...consumers, consumer];
      wake();
      return () => {
        consumers = consumers.filter((one) => one !== consumer);
      };
    },
    isAttached: (consumer: Consumer): boolean => consumers.includes(consumer),
    /**
     * Schedules the delivery of ready messages. Call it when messages arrive or a receiver has
     * room.
     */
    wake,
  };
}
