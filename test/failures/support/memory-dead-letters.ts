import type { Publisher } from '../../../src/shared/core/ports.ts';
import type {
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../../src/shared/failures/redrive/subscription.ts';

/**
 * An in-memory dead-letter topic and its subscription, which keeps each message until it is acked.
 */
export type MemoryLetters = DeadLetterSubscription & {
  readonly topic: Publisher;
  kept(): readonly DeadLetterMessage[];
  /** The number of dead letters that the latest release returned to the subscription. */
  released(): number;
};

export function memoryLetters(): MemoryLetters {
  const letters = new Map<string, DeadLetterMessage>();
  const pulled = new Set<string>();
  let released = 0;
  let ids = 0;
  return {
    topic: {
      publish: async (_topic, messages) =>
        messages.map((message) => {
          const messageId = `letter-${++ids}`;
          letters.set(messageId, { ackId: messageId, messageId, message });
          return messageId;
        }),
    },
    kept: () => [...letters.values()],
    released: () => released,
    async pull(most) {
      const free = [...letters.values()]
        .filter(({ messageId }) => !pulled.has(messageId))
        .slice(0, most);
      for (const { messageId } of free) pulled.add(messageId);
      return free;
    },
    async ack(...handles) {
      for (const { messageId } of handles) letters.delete(messageId);
    },
    async release(given) {
      released = given.length;
      for (const { messageId } of given) pulled.delete(messageId);
    },
    topicOf: async (subscription) => subscription.replace('subscriptions/test', 'topics/source'),
  };
}
