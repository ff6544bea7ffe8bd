import { Duplex } from 'node:stream';
import { PubSub } from '@google-cloud/pubsub';
import { type CallProperties, InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import { pubsubSettings } from '../../../src/shared/backends/google/broker.ts';
import type { Deployment } from '../case.ts';
import { grpcWithSteps } from './clients.ts';
import type { Steps } from './steps.ts';
import { beginTransfer } from './time.ts';

// Ack deadlines expire by the test's manual clock, but deliveries and acks travel in real time.
// This client marks its worker as busy while they travel, so that the clock does not advance.

/**
 * Sends acks without batching them, because a worker would seem idle while its client collects
 * acks. The toolkit's subscribers use this class too.
 */
class PubSubWithoutAckDelay extends PubSub {
  override subscription(...args: Parameters<PubSub['subscription']>) {
    const subscription = super.subscription(...args);
    const setOptions = subscription.setOptions.bind(subscription);
    subscription.setOptions = (options) =>
      setOptions({ ...options, batching: { maxMilliseconds: 0 } });
    return subscription;
  }
}

export function openPubSub({ id, latency }: Deployment, steps: Steps) {
  const streams = new Set<Duplex>();

  /**
   * Tracks the pull, ack and deadline requests that are in transit. Each such request, even a
   * keepalive, gets exactly one response without messages.
   */
  function trackTransfers({
    call,
    methodDefinition,
  }: CallProperties<unknown, unknown>): Interceptor[] {
    if (!/StreamingPull|Acknowledge|ModifyAckDeadline/.test(methodDefinition.path)) return [];
    const stream = call instanceof Duplex ? call : undefined;
    // The client pauses a stream at its flow control limit.
    const isSuspended = () => steps.isStopped() || stream?.isPaused() === true;
    const transfers: (() => void)[] = [];
    let hasEnded = false;
    const end = () => {
      hasEnded = true;
      if (stream) streams.delete(stream);
      for (const endTransfer of transfers.splice(0)) endTransfer();
    };
    const interceptor: Interceptor = (options, nextCall) =>
      new InterceptingCall(nextCall(options), {
        start: (metadata, _, start) =>
          start(metadata, {
            onReceiveMessage(message, next) {
              if (!message?.receivedMessages?.length) transfers.shift()?.();
              next(message);
            },
            onReceiveStatus(status, next) {
              end();
              next(status);
            },
          }),
        cancel(next) {
          end();
          next();
        },
        sendMessage(message, next) {
          if (!hasEnded) {
            if (stream) streams.add(stream);
            transfers.push(beginTransfer(isSuspended));
          }
          next(message);
        },
      });
    return [interceptor];
  }

  return {
    pubsub: new PubSubWithoutAckDelay({
      ...pubsubSettings(id, process.env.PUBSUB_EMULATOR_HOST),
      ...grpcWithSteps(steps, latency, trackTransfers),
    }),
    /** Sends keepalives, whose responses arrive after every delivery that is in transit. */
    expectDeliveries(): void {
      if (steps.isStopped()) return;
      for (const stream of streams) if (stream.writable) stream.write({});
    },
  };
}
