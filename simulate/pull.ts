import { EventEmitter } from 'node:events';
import type { PulledSubscription } from '../src/shared/core/pubsub-client.ts';
import type { Broker, Receiver } from './broker.ts';
import type { Machine } from './machine.ts';
import { maxExtensionMs } from './shop.ts';

/**
 * A subscription of Google's client, as `startPull` uses it. It extends the ack deadline of each
 * delivery while its machine runs.
 */
export function streamingPull(
  broker: Broker,
  name: string,
  machine: Machine,
  reasonFor: (messageId: string) => string | undefined,
): PulledSubscription {
  const events = new EventEmitter();
  let streams = 0;
  const receiverOf = (stream: number): Receiver => ({
    machine,
    extendsForMs: maxExtensionMs,
    receive(
      { messageId, data, attributes, orderingKey, publishTimeMs = 0, deliveryAttempt },
      answer,
    ) {
      // What was in transit on a closed stream does not arrive on the next stream.
      if (stream !== streams) return;
      events.emit('message', {
        id: messageId,
        data: Buffer.from(data),
        attributes,
        orderingKey,
        deliveryAttempt,
        publishTime: new Date(publishTimeMs),
        received: machine.system.clock.nowMs(),
        async ackWithResponse() {
          answer('ack', reasonFor(messageId));
          return 'SUCCESS';
        },
        nack: () => answer('nack', reasonFor(messageId)),
      });
    },
  });
  let detach: (() => void) | undefined;
  const open = () => {
    detach ??= broker.attach(name, receiverOf(++streams));
  };
  return {
    name,
    open,
    on(event, listener) {
      events.on(event, listener as () => void);
      if (event === 'message') open();
    },
    off: (event, listener) => events.off(event, listener as () => void),
    setOptions() {},
    async close() {
      detach?.();
      detach = undefined;
    },
  };
}
