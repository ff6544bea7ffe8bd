import {
  type Context,
  deadLetter,
  nack,
  nackWithWait,
  type Verdict,
  verdictOfError,
} from '../../shared/core/delivery.ts';
import { dueOf } from '../../shared/core/due.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { Clock, Log } from '../../shared/core/ports.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';

// A publisher in another language may set `ptk-deliver-at` or `ptk-delay-ms` on a topic that no
// delay function reads. Released messages have neither. A function stores such a message like a
// retry. A subscriber waits briefly, and otherwise makes a dead letter that names the fix.

/**
 * A message that is due this soon waits in the process. This also covers a publisher whose clock is
 * ahead.
 */
const longestWaitMs = 10_000;

/** @throws MALFORMED_MESSAGE */
function dueTimeOf(message: Message): number | undefined {
  const { attributes } = message;
  // A dead letter keeps its attributes, and its subscribers need it immediately.
  const isDeadLetter =
    attributes[attribute.deadReason] !== undefined ||
    attributes.CloudPubSubDeadLetterSourceSubscription !== undefined;
  return isDeadLetter ? undefined : dueOf(message)?.dueAtMs;
}

/** How long until a message is due, or the verdict on one that cannot wait. */
function decideEarly(message: Message, nowMs: number, mayWaitMs: number): number | Verdict {
  try {
    const dueAtMs = dueTimeOf(message) ?? nowMs;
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

/** When to look again at a message that is not due; `undefined` to deliver the message now. */
export type HoldUntil = (message: Message, dueAtMs: number) => Promise<number | undefined>;

/**
 * Defers a message that is not due as `retry({ at })` does, so the message uses no attempt and keeps
 * its place in its stream or ordering key.
 */
export async function retryIfEarly(
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  message: Message,
  holdUntil: HoldUntil,
): Promise<Verdict | undefined> {
  try {
    const dueAtMs = dueTimeOf(message) ?? 0;
    const untilMs = dueAtMs > clock.nowMs() ? await holdUntil(message, dueAtMs) : undefined;
    if (untilMs === undefined) return undefined;
    if (attribute.delayId in message.attributes)
      warnOnce(
        log,
        `${attribute.delayId} has no effect here; to cancel or replace a message, publish the message to the delay function's topic`,
      );
    return nackWithWait({ forMs: 0, untilMs });
  } catch (error) {
    return verdictOfError(error);
  }
}
