import type { Store } from '../../shared/backends/store/store.ts';
import { errorCodeOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { subscriptionName } from '../../shared/core/names.ts';
import type { System } from '../../shared/core/ports.ts';
import { refuseUnreadable, settledGet } from '../../shared/core/records.ts';
import { consumerScope } from '../../shared/dedup/run.ts';
import type { OwnerFacts } from '../diagnosis/decide-unowned.ts';
import { isOwnConsumer } from '../names/read-consumers.ts';
import { obstaclesOf, subscriptionsOfConsumer } from './decide-retired.ts';
import { partsFor } from './pass.ts';

export type ConsumerParts = Omit<OwnerFacts, 'record'> & {
  /** Whether a subscription is known not to exist. */
  isDeleted(subscription: string): Promise<boolean>;
};

type Parts = ConsumerParts & {
  readonly store: Pick<Store<unknown>, 'consumers'>;
  readonly system: System;
};

/**
 * The subscriptions that a consumer is known to have had, and what shows that it is still in use.
 * A subscription that could not be looked up is in `unread`, and counts as existing.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function readConsumerUse(parts: Parts, consumer: string) {
  const reading = partsFor(parts.system, parts.store.consumers);
  const { record } = (await settledGet(reading, consumerScope(consumer))) ?? {};
  if (record) refuseUnreadable(record, 'the record of the consumer');
  const facts = { ...parts, record };
  const subscriptions = subscriptionsOfConsumer(consumer, facts);
  // A consumer of the low-level API records nothing, and is usually named after its subscription.
  const isGuessed = subscriptions.length === 0 && subscriptionName.test(consumer);
  const asked = isGuessed ? [fullSubscriptionName(consumer, parts.projectId)] : subscriptions;
  const existing: string[] = [];
  const unread: string[] = [];
  for (const name of asked) {
    const isDeleted = await parts.isDeleted(name).catch(() => void unread.push(name));
    if (!isDeleted) existing.push(name);
  }
  return { subscriptions, unread, obstacles: obstaclesOf(consumer, facts, existing) };
}

/** The consumers whose subscriptions are all known to be deleted. @throws STORE_UNAVAILABLE */
export async function retiredAmong(parts: Parts, consumers: readonly string[]): Promise<string[]> {
  const isRetired = async (consumer: string): Promise<boolean> => {
    try {
      const { subscriptions, obstacles } = await readConsumerUse(parts, consumer);
      return subscriptions.length > 0 && obstacles.every(({ kind }) => kind === 'worker');
    } catch (error) {
      if (errorCodeOf(error) === 'STORE_UNAVAILABLE') throw error;
      return false;
    }
  };
  const asked = [...new Set(consumers)].filter((consumer) => !isOwnConsumer(consumer));
  const answers = await Promise.all(asked.map(isRetired));
  return asked.filter((_, index) => answers[index]);
}
