import { isReadable } from '../../shared/core/records.ts';
import type { LetterStoreParts } from '../../shared/failures/dead-letters/parts.ts';
import type {
  AckHandle,
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../shared/failures/redrive/subscription.ts';
import { batchesOf } from '../redrive/scan.ts';
import { findRecord } from './redriven.ts';

const batchSize = 100;

/**
 * Acks the topic copies of dead letters that were handled, discarded or republished. A record is
 * written before its copy is published and read after the copy is pulled, so the copy of a new
 * failure never meets an outdated `closed`.
 *
 * The scan ends with the first batch that has another message, because the backlog cannot become
 * empty then, and other tools cannot see the messages that the scan holds.
 * @param forMs no further batch is pulled after this time
 * @returns the number of acked copies
 * @throws STORE_UNAVAILABLE, or an error of the subscription
 */
export async function ackResolvedCopies(
  parts: LetterStoreParts,
  subscription: DeadLetterSubscription,
  forMs: number,
): Promise<number> {
  const { clock } = parts.system;
  const untilMs = clock.monotonicMs() + forMs;
  const ifResolved = async (copy: DeadLetterMessage) => {
    const { record } = (await findRecord(parts, copy)) ?? {};
    return record && isReadable(record) && record.state === 'closed' ? [copy] : [];
  };
  const unacked = new Map<string, AckHandle>();
  let count = 0;
  try {
    for await (const batch of batchesOf(subscription, unacked, batchSize)) {
      const resolved = (await Promise.all(batch.map(ifResolved))).flat();
      await subscription.ack(...resolved);
      for (const { messageId } of resolved) unacked.delete(messageId);
      count += resolved.length;
      if (unacked.size > 0 || clock.monotonicMs() >= untilMs) break;
    }
    return count;
  } finally {
    // If the nack fails, Pub/Sub redelivers after the ack deadline.
    await subscription.release([...unacked.values()]).catch(() => {});
  }
}
