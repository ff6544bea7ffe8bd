import type { Item } from './items.ts';
import { msOf } from './messages.ts';

/**
 * A dead letter's attributes, including those that name its source (`docs/internals/facts.md` A.5).
 */
export function deadLetterAttributes(
  { message, failures }: Item,
  subscription: string,
): Record<string, string> {
  const [, project = '', , id = ''] = subscription.split('/');
  return {
    ...message.attributes,
    CloudPubSubDeadLetterSourceDeliveryCount: String(failures),
    CloudPubSubDeadLetterSourceSubscription: id,
    CloudPubSubDeadLetterSourceSubscriptionProject: project,
    CloudPubSubDeadLetterSourceTopicPublishTime: new Date(msOf(message.publishTime)).toISOString(),
  };
}
