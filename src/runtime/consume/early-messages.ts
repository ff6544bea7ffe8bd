import {
  type Context,
  deadLetter,
  nack,
  type Verdict,
  verdictOfError,
} from '../../shared/core/delivery.ts';
import { dueOf } from '../../shared/core/due.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { Clock } from '../../shared/core/ports.ts';

// A publisher in another language may set `ptk-deliver-at` or `ptk-delay-ms` on a topic that no
// delay function reads. Released messages have neither. Such a message cannot be delayed here:
// releasing it would deliver it to the topic's other subscriptions a second time.

/**
 * A message that is due this soon waits in the process. This also covers a publisher whose clock is
 * ahead.
 */
const longestWaitMs = 10_000;

/** How long until a message is due, or the verdict on one that cannot wait. */
function decideEarly(message: Message, nowMs: number, mayWaitMs: number): number | Verdict {
  const { attributes } = message;
  // A dead letter keeps its attributes, and its subscribers need it immediately.
  if (
    attributes[attribute.deadReason] !== undefined ||
    attributes.CloudPubSubDeadLetterSourceSubscription !== undefined
  )
    return 0;
  try {
    const dueAtMs = dueOf(message)?.dueAtMs ?? nowMs;
    if (dueAtMs - nowMs <= mayWaitMs) return Math.max(dueAtMs - nowMs, 0);
    const fix =
      'publish it to the topic of the delay function or with deliverAt, or subscribe with deliverEarly: true';
    return deadLetter(
      'refused',
      `the message is due at ${new Date(dueAtMs).toISOString()}, but nothing delayed it: ${fix}`,
    );
  } catch (error) {
    return verdictOfError(error);
  }
}

/**
 * Waits until a message is due. It runs before the claim, so that the key of a rejected message
 * stays unused, and the message can be published again correctly. A message of a stream is left to
 * `refusalIfEarly`, because its sequence number must be consumed.
 * @returns the verdict on a message that cannot wait
 */
export async function waitUntilDue(
  clock: Clock,
  message: Message,
  { signal }: Context,
): Promise<Verdict | undefined> {
  const early = decideEarly(message, clock.nowMs(), longestWaitMs);
  if (typeof early !== 'number') return attribute.stream in message.attributes ? undefined : early;
  if (early === 0) return undefined;
  const { promise, resolve } = Promise.withResolvers<void>();
  const wake = () => resolve();
  // Timers may fire a millisecond early.
  const cancel = clock.after(early + 1, wake);
  signal.addEventListener('abort', wake);
  await promise;
  cancel();
  signal.removeEventListener('abort', wake);
  return decideEarly(message, clock.nowMs(), 0) === 0 ? undefined : nack('early');
}

/** The check directly before the handler, which parked messages reach too. */
export function refusalIfEarly(clock: Clock, message: Message): Verdict | undefined {
  const early = decideEarly(message, clock.nowMs(), longestWaitMs);
  return typeof early !== 'number' ? early : early > 0 ? nack('early', early) : undefined;
}
