import {
  type DeliveryContext,
  nackRunningDuplicate,
  type ReleasableSlot,
} from '../core/delivery.ts';
import type { Clock } from '../core/ports.ts';
import { notStarted, outcomeOf } from '../execution/decide.ts';
import type { Outcome } from '../execution/job.ts';
import { type DedupDelivery, type DuplicateParts, duplicateOf, isSameNumber } from './verdicts.ts';

/**
 * Half of the shortest ack deadline. Pub/Sub pushes a hung message again after each deadline, and
 * every push that waits holds a slot.
 */
const pushWaitMs = 5_000;

/** A pulled duplicate waits in its slot for this long. Most runs end sooner. */
const slotWaitMs = 1_000;

/**
 * Waits for another run of the same key.
 * @returns `undefined` if the signal aborts first, or a push has waited too long
 */
export async function waitForRun<T>(
  clock: Clock,
  context: DeliveryContext,
  run: Promise<T>,
): Promise<T | undefined> {
  const { signal } = context;
  if (signal.aborted) return undefined;
  const { promise: left, resolve } = Promise.withResolvers<undefined>();
  const giveUp = () => resolve(undefined);
  let released: ReleasableSlot | undefined;
  const releaseSlot = () => {
    // A stream decides about the slots of its messages itself.
    const slot = context.deliveryOrdering === 'stream' ? undefined : context.aside?.();
    if (!slot || context.hasNoSlot) return;
    if (slot.hasRoom()) released = slot;
    else cancel = clock.after(slotWaitMs, releaseSlot);
    released?.leave();
  };
  let cancel =
    context.deliverySource === 'pull'
      ? clock.after(slotWaitMs, releaseSlot)
      : clock.after(pushWaitMs, giveUp);
  signal.addEventListener('abort', giveUp);
  const ended = await Promise.race([run, left]).finally(() => {
    cancel();
    signal.removeEventListener('abort', giveUp);
  });
  if (!released) return ended;
  await released.back();
  return signal.aborted ? undefined : ended;
}

/**
 * Settles a delivery by the run that this process already has for its key.
 * @returns `undefined` if the store must decide
 */
export async function joinRun(
  parts: DuplicateParts,
  clock: Clock,
  first: { readonly delivery: DedupDelivery; readonly outcome: Promise<Outcome> },
  delivery: DedupDelivery,
): Promise<Outcome | undefined> {
  const { claim } = first.delivery;
  if (
    claim.fingerprint !== delivery.claim.fingerprint ||
    !isSameNumber(claim.seqRef, delivery.claim.seqRef)
  )
    return undefined;
  const ended = await waitForRun(clock, delivery.context, first.outcome);
  if (!ended) return outcomeOf(nackRunningDuplicate());
  const { verdict } = ended;
  // In a stream, this delivery has taken over the first run's lease, which already counted an
  // attempt.
  if (verdict.reason === 'failed' && delivery.context.deliveryOrdering === 'stream')
    return notStarted;
  // Protection: a duplicate is not acked if the run that it joined failed.
  if (verdict.kind !== 'ack') return outcomeOf(verdict);
  // A discard or a cancelled replay ends only its own copies of a message, and no later publish.
  if (first.delivery.isWithdrawn) return undefined;
  // Only the record has the result to replay.
  if (parts.replay) return undefined;
  return outcomeOf(
    await duplicateOf(parts, { ...claim, result: null, firstSeenAtMs: claim.seenAtMs }, delivery),
  );
}
