import { type DeliveryContext, nackRunningDuplicate } from '../core/delivery.ts';
import type { Clock } from '../core/ports.ts';
import { notStarted, outcomeOf } from '../execution/decide.ts';
import type { Outcome } from '../execution/job.ts';
import { type DedupDelivery, type DuplicateParts, duplicateOf, isSameNumber } from './verdicts.ts';

/**
 * Half of the shortest ack deadline. Pub/Sub pushes a hung message again after each deadline, and
 * every push that waits holds a slot.
 */
const pushWaitMs = 5_000;

/**
 * Waits for another run of the same key.
 * @returns `undefined` if the signal aborts first, or a push has waited too long
 */
export const waitForRun = <T>(
  clock: Clock,
  { signal, deliverySource }: DeliveryContext,
  run: Promise<T>,
): Promise<T | undefined> =>
  new Promise((resolve, reject) => {
    const leave = () => resolve(undefined);
    if (signal.aborted) return leave();
    const cancel = deliverySource === 'pull' ? undefined : clock.after(pushWaitMs, leave);
    signal.addEventListener('abort', leave, { once: true });
    const cleanUp = () => {
      cancel?.();
      signal.removeEventListener('abort', leave);
    };
    run.finally(cleanUp).then(resolve, reject);
  });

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
