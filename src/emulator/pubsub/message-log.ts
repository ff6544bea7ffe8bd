import type { Journal } from '../core/journal.ts';
import { readyQueue } from '../core/ready-queue.ts';
import { msOf, type PubsubMessage } from './messages.ts';

/** Messages that a topic or a snapshot retains for seeks. */
export type MessageLog = ReturnType<typeof createMessageLog>;

/** Creates the message log of a topic or snapshot, and loads its messages from the data folder. */
export function createMessageLog(journal: Journal, owner: string) {
  const kind = `pubsub/log of ${owner}`;
  const messages = readyQueue<PubsubMessage>();
  for (const [, message] of journal.load<PubsubMessage>(kind)) messages.push(message);
  return {
    add(message: PubsubMessage): void {
      messages.push(message);
      // Saved records are loaded in key order, and message ids sort in publish order even as
      // strings. A saved folder may also have shorter ids, which start with 10.
      journal.put(kind, message.messageId, message);
    },
    /** Deletes the messages published at or before `atMs`. */
    dropUntil(atMs: number): void {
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
