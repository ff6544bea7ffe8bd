import type { Journal } from '../core/journal.ts';
import { readyQueue } from '../core/ready-queue.ts';
import { msOf, type PubsubMessage } from './messages.ts';

/** Messages that a topic or a snapshot retains for seeks. */
export type MessageLog = {
  add(message: PubsubMessage): void;
  /** Deletes the messages published at or before `atMs`. */
  dropUntil(atMs: number): void;
  all(): readonly PubsubMessage[];
};

/** Starts with the owner's messages stored in the journal. */
export function createMessageLog(journal: Journal, owner: string): MessageLog {
  const kind = `pubsub/log of ${owner}`;
  const messages = readyQueue<PubsubMessage>();
  for (const [, message] of journal.load<PubsubMessage>(kind)) messages.push(message);
  return {
    add(message) {
      messages.push(message);
      // As strings, message ids sort in publish order. That includes the shorter ids of earlier
      // versions, which start with 10.
      journal.put(kind, message.messageId, message);
    },
    dropUntil(atMs) {
      for (
        let first = messages.peek();
        first && msOf(first.publishTime) <= atMs;
        first = messages.peek()
      ) {
        messages.take();
        journal.delete(kind, first.messageId);
      }
    },
    all: messages.all,
  };
}
