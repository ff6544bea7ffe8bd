import type { SequenceRef } from '../../shared/core/message.ts';
import { type DeadLetterInfo, parseDeadLetter } from '../../shared/failures/redrive/parse.ts';
import type {
  AckHandle,
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../shared/failures/redrive/subscription.ts';

/** A dead letter and the number of the pull that returned it. */
export type Pulled = { readonly info: DeadLetterInfo; readonly pull: number };

/** Selects the dead letters to visit. */
export type RedriveSelection = {
  readonly deadLetters: DeadLetterSubscription;
  /** Ids of dead letters or of their original messages; empty selects all. */
  readonly messageIds: ReadonlySet<string>;
  /** A further filter; by default all match. */
  readonly isChosen?: (info: DeadLetterInfo) => boolean;
  readonly limit: number;
};

/**
 * Visits each selected dead letter once, acks the settled dead letters and nacks all others, also
 * after an error.
 * @returns the number of nacked dead letters
 */
export async function forEachDeadLetter(
  selection: RedriveSelection,
  isSettled: (pulled: Pulled) => Promise<boolean>,
): Promise<number> {
  const { deadLetters, limit } = selection;
  const unacked = new Map<string, AckHandle>();
  let visited = 0;
  try {
    for await (const pulled of inStreamOrder(pullSelected(selection, unacked))) {
      const { deadLetter } = pulled.info;
      if (await isSettled(pulled)) {
        await deadLetters.ack(unacked.get(deadLetter.messageId) ?? deadLetter);
        unacked.delete(deadLetter.messageId);
      }
      visited += 1;
      if (visited === limit) break;
    }
  } finally {
    // If the nack fails, Pub/Sub redelivers after the ack deadline.
    await deadLetters.release([...unacked.values()]).catch(() => {});
  }
  return unacked.size;
}

const batchSize = 50;

async function* pullSelected(
  { deadLetters, messageIds, isChosen = () => true }: RedriveSelection,
  unacked: Map<string, AckHandle>,
): AsyncGenerator<Pulled> {
  let pull = 0;
  for await (const batch of batchesOf(deadLetters, unacked, batchSize)) {
    pull += 1;
    for (const deadLetter of batch) {
      const info = parseDeadLetter(deadLetter);
      const isNamed = messageIds.has(deadLetter.messageId) || messageIds.has(info.originId);
      if ((messageIds.size === 0 || isNamed) && isChosen(info)) yield { info, pull };
    }
  }
}

/**
 * Yields each dead letter once, and keeps its latest ack id in `unacked`. The caller deletes from
 * there what it acks.
 */
export async function* batchesOf(
  deadLetters: DeadLetterSubscription,
  unacked: Map<string, AckHandle>,
  size: number,
): AsyncGenerator<readonly DeadLetterMessage[]> {
  const seen = new Set<string>();
  // Dead letters are redelivered when their lease expires, and new ones may be queued behind them.
  for (let repeats = 0; repeats <= seen.size;) {
    const pulled = await deadLetters.pull(size);
    if (pulled.length === 0) return;
    const fresh: DeadLetterMessage[] = [];
    for (const deadLetter of pulled) {
      const { ackId, messageId } = deadLetter;
      if (!seen.has(messageId)) fresh.push(deadLetter);
      // Redelivered after an ack: the ack was lost, and repeating it is harmless.
      if (seen.has(messageId) && !unacked.has(messageId)) await deadLetters.ack(deadLetter);
      else unacked.set(messageId, { ackId, messageId });
      seen.add(messageId);
    }
    repeats = fresh.length === 0 ? repeats + pulled.length : 0;
    if (fresh.length > 0) yield fresh;
  }
}

/** The most dead letters, with their bodies, that are buffered for sorting. */
const maxBuffered = 1_000;

/**
 * Yields stream messages last, in sequence order. Dead letters arrive in any order, and get their
 * new sequence numbers in the order yielded. A replay must begin at the first diverted message.
 */
async function* inStreamOrder(all: AsyncIterable<Pulled>): AsyncGenerator<Pulled> {
  const buffered: (Pulled & SequenceRef)[] = [];
  for await (const item of all) {
    const { isSequenceConsumed, reason, sequenceRef } = item.info;
    // A duplicate from Pub/Sub's dead-letter policy can get a new sequence number too.
    const needsOrder = isSequenceConsumed || reason === 'unknown' || reason === 'deliveries';
    const place = needsOrder && sequenceRef;
    if (place) buffered.push({ ...item, ...place });
    else yield item;
    if (buffered.length === maxBuffered) yield* buffered.splice(0).sort(bySequence);
  }
  yield* buffered.sort(bySequence);
}

function bySequence(a: SequenceRef, b: SequenceRef): number {
  if (a.stream !== b.stream) return a.stream < b.stream ? -1 : 1;
  return a.epoch - b.epoch || a.sequence - b.sequence;
}
