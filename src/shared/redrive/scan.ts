import type { SequenceRef } from '../core/message.ts';
import { type DeadLetterInfo, parseDeadLetter } from './parse.ts';
import type { AckHandle, DeadLetterSubscription } from './subscription.ts';

/** A dead letter and the number of the pull that returned it. */
export type Pulled = { readonly info: DeadLetterInfo; readonly pull: number };

/** Selects the dead letters to visit. */
export type Selection = {
  readonly deadLetters: DeadLetterSubscription;
  /** Ids of dead letters or of their original messages; empty selects all. */
  readonly messageIds: ReadonlySet<string>;
  /** A further filter; by default all match. */
  readonly isChosen?: (info: DeadLetterInfo) => boolean;
  readonly limit: number;
};

/**
 * Visits each selected dead letter once, acks the settled dead letters and nacks all others, also after an error.
 * @returns the number of nacked dead letters
 */
export async function forEachDeadLetter(selection: Selection, isSettled: (pulled: Pulled) => Promise<boolean>): Promise<number> {
  const { deadLetters, limit } = selection;
  const unacked = new Map<string, AckHandle>();
  let visited = 0;
  try {
    for await (const pulled of inOrder(selected(selection, pullUntilEmpty(deadLetters, unacked)))) {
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

async function* selected({ messageIds, isChosen = () => true }: Selection, all: AsyncIterable<Pulled>): AsyncGenerator<Pulled> {
  for await (const pulled of all) {
    const { deadLetter, originId } = pulled.info;
    const isNamed = messageIds.size === 0 || messageIds.has(deadLetter.messageId) || messageIds.has(originId);
    if (isNamed && isChosen(pulled.info)) yield pulled;
  }
}

const batchSize = 50;

/** Yields each dead letter once, and keeps its latest ack id in `unacked`. */
async function* pullUntilEmpty(deadLetters: DeadLetterSubscription, unacked: Map<string, AckHandle>): AsyncGenerator<Pulled> {
  const seen = new Set<string>();
  for (let pull = 1; ; pull++) {
    const pulled = await deadLetters.pull(batchSize);
    const fresh = pulled.filter(({ messageId }) => !seen.has(messageId));
    for (const deadLetter of pulled) {
      // Redelivered after an ack: the ack was lost, and repeating it is harmless.
      if (seen.has(deadLetter.messageId) && !unacked.has(deadLetter.messageId)) await deadLetters.ack(deadLetter);
      else unacked.set(deadLetter.messageId, { ackId: deadLetter.ackId, messageId: deadLetter.messageId });
      seen.add(deadLetter.messageId);
    }
    if (fresh.length === 0) return;
    for (const deadLetter of fresh) yield { info: parseDeadLetter(deadLetter), pull };
  }
}

/** The most dead letters, with their bodies, that are buffered for sorting. */
const maxBuffered = 1_000;

/** Yields dead letters that need a new sequence number last, sorted by their old sequence numbers, because pulls are unordered. */
async function* inOrder(all: AsyncIterable<Pulled>): AsyncGenerator<Pulled> {
  const buffered: Sequenced[] = [];
  for await (const pulled of all) {
    const { sequenceRef, isSequenceConsumed } = pulled.info;
    if (sequenceRef && isSequenceConsumed) buffered.push({ ...pulled, sequenceRef });
    else yield pulled;
    if (buffered.length === maxBuffered) yield* buffered.splice(0).sort(bySequence);
  }
  yield* buffered.sort(bySequence);
}

type Sequenced = Pulled & { readonly sequenceRef: SequenceRef };

function bySequence({ sequenceRef: a }: Sequenced, { sequenceRef: b }: Sequenced): number {
  if (a.stream !== b.stream) return a.stream < b.stream ? -1 : 1;
  return a.epoch - b.epoch || a.sequence - b.sequence;
}
