import type { Item } from './items.ts';
import { msOf, type PubsubMessage } from './messages.ts';

/**
 * A dead letter, with attributes that name its source (`docs/internals/facts.md` A.5).
 */
export function deadLetterOf({ message, failures }: Item, subscription: string): PubsubMessage {
  const [, project = '', , id = ''] = subscription.split('/');
  const attributes = {
    ...message.attributes,
    CloudPubSubDeadLetterSourceDeliveryCount: String(failures),
    CloudPubSubDeadLetterSourceSubscription: id,
    CloudPubSubDeadLetterSourceSubscriptionProject: project,
    CloudPubSubDeadLetterSourceTopicPublishTime: new Date(msOf(message.publishTime)).toISOString(),
  };
  return { ...message, attributes };
}
