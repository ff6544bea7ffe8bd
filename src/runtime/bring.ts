import type { PubSub } from '@google-cloud/pubsub';
import { keyOrIdOf, type Message } from '../shared/core/message.ts';
import { forwarded } from '../shared/core/onward.ts';
import type { Publisher } from '../shared/core/ports.ts';

/**
 * Has a parked message delivered once more, for `createFifoCommands`. It goes to the topic that it came from: its consumer runs it at once, and others take
 * it for a copy.
 */
export const bringer =
  ({ pubsub, publisher }: { readonly pubsub: PubSub; readonly publisher: Publisher }) =>
  async (message: Message): Promise<void> => {
    const [{ topic }] = await pubsub.subscription(message.subscription).getMetadata();
    await publisher.publish(topic ?? '', [forwarded(message, keyOrIdOf(message))]);
  };
