import { deadLetter, nack, type Verdict, verdictOfError } from '../../shared/core/delivery.ts';
import { dueOf } from '../../shared/core/due.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { Clock } from '../../shared/core/ports.ts';
import type { Consumer, Sink } from './layers.ts';

// A publisher in another language may set `ptk-deliver-at` or `ptk-delay-ms` on a topic that no delay function reads. Released messages have neither.
// Such a message cannot be delayed here: releasing it would deliver it to the topic's other subscriptions a second time.

/** A message that is due this soon waits in the process. This also covers a publisher whose clock is ahead. */
const longestWaitMs = 10_000;

/** How long until a message is due, or the verdict on one that cannot wait. */
function decideEarly(message: Message, nowMs: number, mayWaitMs: number): number | Verdict {
  const { attributes } = message;
  if (attributes[attribute.deliverAt] === undefined && attributes[attribute.delayMs] === undefined) return 0;
  // A dead letter keeps its attributes, and its subscribers need it immediately.
  if (attributes[attribute.deadReason] !== undefined || attributes.CloudPubSubDeadLetterSourceSubscription !== undefined) return 0;
  try {
    const dueAtMs = dueOf(message)?.dueAtMs ?? nowMs;
    if (dueAtMs - nowMs <= mayWaitMs) return Math.max(dueAtMs - nowMs, 0);
    const fix = 'publish it to the topic of the delay function or with deliverAt, or subscribe with deliverEarly: true';
    return deadLetter('refused', `the message is due at ${new Date(dueAtMs).toISOString()}, but nothing delayed it: ${fix}`);
  } catch (error) {
    return verdictOfError(error);
  }
}

/**
 * Runs before the layers, so that the key of a rejected message stays unused, and the message can be published again correctly. A message of a stream is
 * left to `refusingEarly`: its sequence number must be consumed.
 */
export function waitingUntilDue(clock: Clock, layers: Consumer): Consumer {
  const afterWait = async (waitMs: number, ...[message, context]: Parameters<Consumer>): Promise<Verdict> => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    // Timers may fire a millisecond early.
    const cancel = clock.after(waitMs + 1, wake);
    context.signal.addEventListener('abort', wake);
    await promise;
    cancel();
    context.signal.removeEventListener('abort', wake);
    return decideEarly(message, clock.nowMs(), 0) === 0 ? layers(message, context) : nack('early');
  };
  const handle: Consumer = (message, context) => {
    const early = decideEarly(message, clock.nowMs(), longestWaitMs);
    if (typeof early === 'number') return early === 0 ? layers(message, context) : afterWait(early, message, context);
    return message.attributes[attribute.stream] === undefined ? Promise.resolve(early) : layers(message, context);
  };
  return Object.assign(handle, layers);
}

/** Directly wraps the user's handler, which parked messages reach too. */
export const refusingEarly =
  (clock: Clock, sink: Sink): Sink =>
  (message, context) => {
    const early = decideEarly(message, clock.nowMs(), longestWaitMs);
    if (early === 0) return sink(message, context);
    return Promise.resolve(typeof early === 'number' ? nack('early', early) : early);
  };
