import { checkParts } from '../shared/core/guards.ts';
import { attribute } from '../shared/core/message.ts';
import type { Publisher, System } from '../shared/core/ports.ts';
import { type Draft, stamped, type WithBody } from '../shared/core/publishing.ts';

/**
 * Creates a function that publishes to one topic. `dedup` treats copies as one message, whether
 * they come from the client's retries or from your own retries with the same `key`.
 * @example
 * const publish = createPublisher({ publisher: pubsubPublisher(new PubSub(keepalive)), topic: 'orders', system });
 * await publish({ key: 'order-17', json: { id: 17 } });
 */
export function createPublisher(parts: {
  publisher: Publisher;
  topic: string;
  system: System;
}): (draft: WithBody<Draft>) => Promise<{ messageId: string; key: string }> {
  checkParts('createPublisher', parts, { publisher: 'publisher', system: 'system' });
  return async (draft) => {
    const message = stamped(draft, parts.system);
    const [messageId = ''] = await parts.publisher.publish(parts.topic, [message]);
    return { messageId, key: message.attributes[attribute.key] ?? '' };
  };
}
