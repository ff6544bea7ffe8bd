import {
  deadLetter,
  isRunningDuplicate,
  nack,
  nackWithWait,
  type Verdict,
  waitOf,
} from '../core/delivery.ts';
import { isFailure } from '../core/retry-policy.ts';
import { waitFor } from '../core/wait.ts';
import { nearExpiryDetail } from './decide-retry.ts';
import type { RetryPlan } from './retry-plan.ts';

/**
 * What happens to a message. `finish` performs the action.
 *
 * | Kind         | The message is then                                    |
 * |--------------|--------------------------------------------------------|
 * | `ack`        | done                                                   |
 * | `nack`       | redelivered by Pub/Sub                                 |
 * | `store`      | a stored retry, until it is due                        |
 * | `park`       | parked in its stream, until its turn or retry          |
 * | `block`      | parked in its stream, which waits for an operator      |
 * | `deadLetter` | a dead letter                                          |
 */
export type Action = {
  readonly kind: 'ack' | 'nack' | 'store' | 'park' | 'block' | 'deadLetter';
  /** The verdict of the delivery, unless the message is saved elsewhere. */
  readonly verdict: Verdict;
  /** Only a copy is saved, so the verdict applies anyway. */
  readonly isCopy?: boolean;
  /** The nack that a stored retry records; absent if there is no database for its ordering key. */
  readonly retry?: Verdict;
};

/** The next message of a stream, as the run that holds the stream sees it. */
type StreamHead = {
  readonly heldBy: 'run';
  readonly hasFailed: boolean;
  readonly blocks?: boolean;
  /** Set if the stream's back-off follows this attempt. */
  readonly attempt?: number;
};

/** A delivery that is about to leave the stream engine. */
type StreamDelivery = {
  readonly heldBy: 'stream';
  readonly isExpiring: boolean;
  /** The message has not started, only because its worker stops or has no slot for it. */
  readonly isHandedOver: boolean | undefined;
};

/** A delivery that is about to go back to Pub/Sub. */
type BrokerDelivery = {
  readonly heldBy: 'subscription';
  /** Whether the subscription deletes the message before its next delivery. */
  readonly isExpiring: boolean;
  /** The same might happen, because the retention is unknown. */
  readonly mayExpire?: boolean;
  readonly isPushed?: boolean;
  readonly isInStream?: boolean;
  /** Whether Pub/Sub withholds later messages of its ordering key. */
  readonly isKeyOrdered?: boolean;
  /** The stored queue of its ordering key. `last` is set if messages are waiting there. */
  readonly queue?: { readonly last?: unknown } | undefined;
  /** Whether a nack could let the dead-letter policy take a message that got no slot. */
  readonly mustAvoidNack?: boolean;
  /** Whether a pulled message must wait so long for the lease of another run that it is stored. */
  readonly waitsForLease?: boolean;
  /** Whether the dead-letter policy counts each nack of a message that its stream cannot park. */
  readonly isChargedForWaiting?: boolean;
  /** Whether a pause for all workers may have left stored messages, whatever the plan says. */
  readonly wasPaused?: boolean;
};

/**
 * Decides the final action for a verdict. The innermost holder of a message asks first: the run of
 * its stream, the stream engine, and then its subscription. A nack goes on to the next holder.
 */
export function decideAction(
  plan: RetryPlan,
  verdict: Verdict,
  message: StreamHead | StreamDelivery | BrokerDelivery,
): Action {
  const isHead = message.heldBy === 'run';
  if (isHead && message.blocks) return { kind: 'block', verdict: nack('blocked') };
  if (verdict.kind !== 'nack') return { kind: verdict.kind, verdict };
  if (isHead) return decideParking(plan, verdict, message);
  // A nack would leave a gap in the stream: for good if Pub/Sub deletes the message, or else for the
  // subscription's back-off.
  if (message.heldBy === 'stream')
    return { kind: message.isExpiring || message.isHandedOver ? 'park' : 'nack', verdict };

  const unsaved = message.isExpiring
    ? deadLetter('attempts', nearExpiryDetail(verdict.reason))
    : verdict;
  const storage = decideStorage(plan, verdict, message);
  return { kind: storage ? 'store' : unsaved.kind, verdict: unsaved, ...storage };
}

function decideParking(
  plan: RetryPlan,
  verdict: Verdict,
  { hasFailed, attempt }: StreamHead,
): Action {
  const backOffMs =
    hasFailed && plan.stores === 'all' && attempt && plan.streamBackOffMs?.(attempt);
  const wait = waitOf(verdict) ?? (backOffMs && waitFor(backOffMs));
  if (wait) return { kind: 'park', verdict: nackWithWait(wait) };
  // With a parked copy, an operator can run a failed message at once. Sweeps must then keep its
  // back-off, which takes a timer and the subscription's retry policy.
  const isCopy = hasFailed && plan.stores !== 'nothing' && plan.redelivery !== 'unknown';
  return { kind: isCopy ? 'park' : 'nack', verdict, isCopy };
}

/** @returns `undefined` if the nacked message is left to Pub/Sub */
function decideStorage(
  plan: RetryPlan,
  retry: Verdict,
  delivery: BrokerDelivery,
): Pick<Action, 'retry' | 'isCopy'> | undefined {
  const { isPushed, isInStream, isKeyOrdered, queue } = delivery;
  // Protection: a pause uses no delivery attempts.
  if (delivery.mustAvoidNack && !isFailure(retry))
    return { retry: waitOf(retry) ? retry : nackWithWait(waitFor(0)) };

  const needsQueue = isKeyOrdered && !isInStream;
  const isLeftToPubSub =
    plan.stores === 'nothing' || (needsQueue && plan.keyOrderKeptBy === 'pubsub');
  if (isLeftToPubSub && !(queue?.last && delivery.wasPaused)) return undefined;

  const lacksQueue = needsQueue && !queue;
  if (waitOf(retry) || queue?.last) return lacksQueue ? {} : { retry };
  const storesDuplicates = plan.stores === 'all' || delivery.waitsForLease;
  if (storesDuplicates && isRunningDuplicate(retry) && !lacksQueue) return { retry };
  // A message that is too large to park would use up its delivery attempts, or block a predecessor
  // behind it in its ordering key.
  const mustNotWait = delivery.isChargedForWaiting || (isPushed && isKeyOrdered);
  if (mustNotWait && isInStream && ['early', 'blocked'].includes(retry.reason)) return { retry };
  // A failed message is also stored if Pub/Sub might delete it instead of redelivering it.
  if (!isFailure(retry) || !delivery.mayExpire || delivery.isExpiring) return undefined;
  // The nack stays if the stored retry may wait for a tick, or if only Pub/Sub keeps the order.
  return { retry, isCopy: Boolean(isPushed || isInStream || lacksQueue) };
}
