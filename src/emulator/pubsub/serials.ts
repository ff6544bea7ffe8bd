import { invalidArgument } from '../core/grpc.ts';
import type { Journal } from '../core/journal.ts';

/** Generates ids that do not repeat, even after a restart. */
export type Serials = { nextMessageId(): string; nextAckId(): string };

/**
 * Message ids count up from the real time in microseconds, also in manual time. A subscriber's
 * database may outlive the emulator's state, and would treat a repeated id as a duplicate.
 */
const firstMessageId = (): number => Date.now() * 1_000;

/** Rejects malformed ack ids. Expired ids are accepted. */
export function checkMade(field: string, ackIds: readonly string[]): void {
  const other = ackIds.find((ackId) => !/^\d+-\d+$/.test(ackId));
  if (other !== undefined)
    throw invalidArgument(
      `${field} holds "${other}", which is not an ack id issued by this service`,
    );
}

type Counts = { starts: number; messages: number };

export function createSerials(journal: Journal): Serials {
  const kind = 'pubsub/serials';
  const [saved] = journal.load<Counts>(kind);
  const counts: Counts = saved?.[1] ?? { starts: 0, messages: 0 };
  counts.messages = Math.max(counts.messages, firstMessageId());
  let acks = 0;
  // Count this start of the emulator. Ack ids include the count, so that an ack id from before a
  // restart matches no new delivery.
  counts.starts += 1;
  journal.put(kind, 'counts', counts);
  return {
    nextMessageId() {
      counts.messages += 1;
      journal.put(kind, 'counts', counts);
      return String(counts.messages);
    },
    nextAckId: () => `${counts.starts}-${++acks}`,
  };
}
