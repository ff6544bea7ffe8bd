import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import type {
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../../src/shared/failures/redrive/subscription.ts';

/** A pulled dead letter is hidden from other pulls for this long. */
const heldMs = 60_000;

export type Letters = {
  readonly box: DeadLetterSubscription;
  add(message: OutgoingMessage): string;
  waiting(): number;
  /** Returns the unacked dead letters without delivering them. */
  peek(): readonly DeadLetterMessage[];
};

/** The subscription of dead letters, as `redrive` pulls it. */
export function createLetters(
  nowMs: () => number,
  topicOf: (subscription: string) => string,
): Letters {
  const letters = new Map<string, DeadLetterMessage>();
  const heldUntilMs = new Map<string, number>();
  let ids = 0;
  return {
    add(message) {
      const messageId = `letter-${++ids}`;
      letters.set(messageId, { ackId: messageId, messageId, message, publishTimeMs: nowMs() });
      return messageId;
    },
    waiting: () => letters.size,
    peek: () => [...letters.values()],
    box: {
      async pull(most) {
        const free = [...letters.values()]
          .filter(({ ackId }) => (heldUntilMs.get(ackId) ?? 0) <= nowMs())
          .slice(0, most);
        for (const { ackId } of free) heldUntilMs.set(ackId, nowMs() + heldMs);
        return free;
      },
      async ack(...acked) {
        for (const { ackId } of acked) letters.delete(ackId);
      },
      async release(held) {
        for (const { ackId } of held) heldUntilMs.delete(ackId);
      },
      topicOf: async (subscription) => topicOf(subscription),
    },
  };
}
