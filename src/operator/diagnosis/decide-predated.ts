import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { MessageFacts, SubscriptionAge } from './facts.ts';

/**
 * A time by which the message had reached its topic: both records are written after the publish.
 * @returns `undefined` if that is not recorded, or if the message may be published again
 */
export function publishedByMs({
  entry,
  delay,
}: Pick<MessageFacts, 'entry' | 'delay'>): number | undefined {
  if (entry?.keepBody) return undefined;
  if (delay) return delay.state === 'fired' ? delay.writtenAtMs : undefined;
  return entry?.state === 'published' && entry.dueAtMs === undefined
    ? entry.writtenAtMs
    : undefined;
}

/**
 * Whether an undelivered message is older than every known subscription of its topic. Pub/Sub does
 * not report when a subscription was created, so only one that a worker created is certainly newer.
 */
export function predatedOf(facts: MessageFacts): Diagnosis['predates'] {
  const { topicSubscriptions: all } = facts;
  const publishedMs = publishedByMs(facts);
  if (!all || publishedMs === undefined) return undefined;
  const isCreatedLater = ({ absentMs }: SubscriptionAge) => publishedMs <= absentMs;
  const isUsedLater = ({ absentMs, existedMs }: SubscriptionAge) =>
    absentMs === 0 && publishedMs < existedMs;
  if (!all.every((one) => isCreatedLater(one) || isUsedLater(one))) return undefined;
  return {
    evidence:
      all.length === 0 ? 'none-known' : all.every(isCreatedLater) ? 'created-later' : 'used-later',
    subscriptions: [...new Set(all.map(({ name }) => name))],
  };
}
