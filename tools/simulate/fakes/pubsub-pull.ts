import { EventEmitter } from 'node:events';
import type { PulledSubscription } from '../../../src/shared/core/pubsub-client.ts';
import type { Machine } from '../engine/machine.ts';
import { maxExtensionMs } from '../toolkit/settings.ts';
import type { Broker, Receiver } from './pubsub.ts';
import { createAckBatches } from './pubsub-acks.ts';

/** Longer than a message is in transit to its machine. */
const halfCloseMs = 12;
/** The client's default for `batching.maxMilliseconds`. */
const defaultAckDelayMs = 100;

/**
 * A subscription of Google's client, as `startPull` uses it. It extends the ack deadline of each
 * delivery while its machine runs.
 * @param flowControl the client's default limit on unacked messages; without it there is no limit,
 * and acks arrive at once
 */
export function streamingPull(
  broker: Broker,
  name: string,
  machine: Machine,
  reasonFor: (messageId: string) => string | undefined,
  flowControl?: number,
): PulledSubscription {
  const events = new EventEmitter();
  let streams = 0;
  let maxMessages = flowControl;
  let ackDelayMs = defaultAckDelayMs;
  const acks = flowControl ? createAckBatches(machine, () => ackDelayMs) : undefined;
  const receiverOf = (stream: number): Receiver => ({
    machine,
    extendsForMs: maxExtensionMs,
    maxMessages,
    receive(
      { messageId, data, attributes, orderingKey, publishTimeMs = 0, deliveryAttempt },
      answer,
    ) {
      // What was in transit on a closed stream does not arrive on the next stream.
      if (stream !== streams) return;
      const later = acks?.expect();
      const send = (kind: 'ack' | 'nack') => {
        const reason = reasonFor(messageId);
        if (later) later(() => answer(kind, reason));
        else answer(kind, reason);
      };
      events.emit('message', {
        id: messageId,
        data: Buffer.from(data),
        attributes,
        orderingKey,
        deliveryAttempt,
        publishTime: new Date(publishTimeMs),
        received: machine.system.clock.nowMs(),
        async ackWithResponse() {
          send('ack');
          return 'SUCCESS';
        },
        nack: () => send('nack'),
      });
    },
  });
  let detach: (() => void) | undefined;
  /** The client's private list of gRPC streams, through which the toolkit half-closes them. */
  const trackers: { readonly stream: EventEmitter }[] = [];
  /** `connect` resumes on a new object. Here this one is reused, so its next stream outlives a close. */
  let halfClosed: number | undefined;
  const open = () => {
    if (detach && halfClosed !== streams) return;
    trackers.length = 0;
    detach = broker.attach(name, receiverOf(++streams));
    const stream = Object.assign(new EventEmitter(), {
      read: () => null,
      end() {
        detach?.();
        halfClosed = streams;
        machine.system.clock.after(halfCloseMs, () => stream.emit('status'));
      },
    });
    trackers.push({ stream });
  };
  const limits = flowControl && { maxMessages: flowControl, maxBytes: 100_000_000 };
  const internals = { _subscriber: { ...limits, _stream: { _streams: trackers } } };
  return {
    ...internals,
    name,
    open,
    on(event, listener) {
      events.on(event, listener as () => void);
      if (event === 'message') open();
    },
    off: (event, listener) => events.off(event, listener as () => void),
    setOptions(options) {
      maxMessages = Object(options).flowControl?.maxMessages ?? maxMessages;
      ackDelayMs = Object(options).batching?.maxMilliseconds ?? ackDelayMs;
    },
    async close() {
      const isReopened = halfClosed !== undefined && halfClosed < streams;
      halfClosed = undefined;
      if (isReopened) return;
      detach?.();
      detach = undefined;
      trackers.length = 0;
      if (acks) await acks.allSent();
    },
  };
}
