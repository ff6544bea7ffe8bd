import { nack, type Verdict } from '../../core/delivery.ts';
import { waitFor } from '../../core/wait.ts';
import { waitsInPubSub } from '../../execution/retry-plan.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import type { PendingDelivery } from '../stream-item.ts';
import { retriesByRedelivery } from './claim.ts';
import type { GroupEnd } from './group.ts';

/**
 * The delivery on whose behalf a stream runs. Parked messages are acked, so only the guard's
 * redelivery resumes the stream after a crash. The guard stays unacked until no work is left.
 */
export type Guard = {
  readonly delivery: PendingDelivery;
  /** The verdict on the guard's own message. */
  readonly verdict: Verdict;
};

/** The verdict on a delivery whose message has not run. */
export const notRun = nack('inProgress');

/** After a commit, settles the former guard and the completed deliveries, except the new guard. */
export function passGuard(former: Guard, { passed, guard: delivery }: GroupEnd): Guard {
  const verdicts = new Map([[former.delivery, former.verdict]]);
  for (const { item, verdict } of passed) if (item.delivery) verdicts.set(item.delivery, verdict);
  for (const [done, verdict] of verdicts) if (done !== delivery) done.settle(verdict);
  return { delivery, verdict: verdicts.get(delivery) ?? notRun };
}

/**
 * The verdict of a guard whose stream must continue later at a parked message. The guard's
 * redelivery does that, unless nacks would make Pub/Sub dead-letter the guard: then the stream's
 * timer does. Without ticks a timer never rings, so the guard first uses half of its deliveries.
 */
export async function continueLater(
  layer: FifoLayer,
  { delivery, verdict }: Guard,
  nacked: Verdict,
  inMs = 0,
): Promise<Verdict> {
  const { wake, plan } = layer;
  const { deliveryAttempt } = delivery;
  if (deliveryAttempt === undefined || !wake) return nacked;
  if (retriesByRedelivery(layer) && waitsInPubSub(plan, 0, deliveryAttempt)) return nacked;
  return (await wake(delivery.position.stream, waitFor(inMs))) === false ? nacked : verdict;
}

/**
 * The verdict of a guard whose parked head must wait for memory, or for the retries' share of the
 * slots. Only a sweep waits for that: a push would keep its own memory and request meanwhile. A nack
 * would slow the whole subscription, so it is the last resort.
 */
export async function leaveToSweep(
  { wake, store, clock }: FifoLayer,
  { delivery, verdict }: Guard,
  head: StreamPosition,
): Promise<Verdict> {
  const isSweep = delivery.position.seq === 0;
  if (isSweep) return verdict;
  if (wake) return (await wake(head.stream, waitFor(0))) === false ? notRun : verdict;
  if (delivery.deliveryAttempt === undefined) return notRun;
  await store.postpone(head, clock.nowMs());
  return verdict;
}
