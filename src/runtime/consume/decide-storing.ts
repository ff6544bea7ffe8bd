import { attribute, type Message } from '../../shared/core/message.ts';
import type { RetryPlan } from '../../shared/execution/retry-plan.ts';
import type { KnownSubscription } from '../context/resources.ts';

// When a message that has not run is stored instead of nacked, to save its delivery attempts.

export interface StoringFacts {
  readonly plan: RetryPlan;
  readonly known: KnownSubscription | undefined;
  readonly hasDatabase: boolean;
  /** False for a function without `SUBSCRIPTION`, which could not find a stored message again. */
  readonly hasName: boolean;
  readonly isPushed: boolean;
  /** Whether a message of a stream can be parked without losing its order. Absent without streams. */
  readonly mayPark: ((message: Message) => boolean) | undefined;
}

/** The lowest limit that Pub/Sub accepts for a dead-letter policy. */
const fewestDeliveryAttempts = 5;

export const mostDeliveriesOf = ({ known }: Pick<StoringFacts, 'known'>): number =>
  known?.facts.maxDeliveryAttempts ?? fewestDeliveryAttempts;

/** Whether a nack may let the dead-letter policy take the message. */
export const isLastDelivery = (
  facts: Pick<StoringFacts, 'known'>,
  { deliveryAttempt = 0 }: Message,
): boolean => deliveryAttempt >= mostDeliveriesOf(facts);

/** See `SubscriptionConsumer`. */
export function mayStore(facts: StoringFacts, message: Message): boolean {
  const { plan, hasDatabase, hasName, mayPark } = facts;
  if (plan.stores === 'nothing' || !hasDatabase || !hasName) return false;
  if (mayPark && attribute.stream in message.attributes) return mayPark(message);
  return plan.keyOrderKeptBy === 'store' || message.orderingKey === '';
}

/** See `SubscriptionConsumer`. */
export const mustStore = (facts: StoringFacts, message: Message): boolean =>
  // Protection: a push that keeps finding no slot is stored.
  mayStore(facts, message) && (message.deliveryAttempt ?? 0) > mostDeliveriesOf(facts) / 2;

/** See `SubscriptionConsumer`. */
export function mustAvoidNack(
  facts: StoringFacts,
  worker: { isPausedForAll(): boolean; isClosing(): boolean },
  message: Message,
): boolean {
  if (!facts.hasName) return false;
  const isLast = isLastDelivery(facts, message);
  if (!worker.isPausedForAll())
    return isLast && worker.isClosing() && facts.plan.stores !== 'nothing';
  // A pull gets a message once as a pause begins, but pushes continue throughout.
  return facts.isPushed
    ? (message.deliveryAttempt ?? 0) > 0 || facts.known?.deadLetterTopic !== undefined
    : isLast;
}
