import { byPosition } from '../../shared/failures/dead-letters/decide.ts';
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
 * @param prepare called when a dead letter is pulled, which may be long before its visit
 * @returns the number of nacked dead letters
 */
export async function forEachDeadLetter<Prepared>(
  selection: RedriveSelection,
  isSettled: (pulled: Pulled, prepared: Prepared | undefined) => Promise<boolean>,
  prepare?: (pulled: Pulled) => Promise<Prepared>,
): Promise<number> {
  const { deadLetters, limit } = selection;
  const unacked = new Map<string, AckHandle>();
  let visited = 0;
  try {
    for await (const { prepared, ...pulled } of inOrder(
      pullSelected(selection, unacked),
      prepare,
    )) {
      const { deadLetter } = pulled.info;
      if (await isSettled(pulled, prepared)) {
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

/** The memory for dead letters that wait to be sorted, and what one takes besides its body. */
const [maxBufferedBytes, overheadBytes] = [2 ** 28, 2_048];

/** `undefined` if the dead letter has no order, or keeps a sequence number that orders it. */
function placeOf(info: DeadLetterInfo) {
  const { isSequenceConsumed, reason, sequenceRef, deadLetter, firstPublishedMs = 0 } = info;
  if (sequenceRef) {
    // A duplicate from Pub/Sub's dead-letter policy can get a new sequence number too.
    const needsOrder = isSequenceConsumed || reason === 'unknown' || reason === 'deliveries';
    const { stream: queue, epoch, sequence } = sequenceRef;
    return needsOrder ? { queue, position: [epoch, sequence] } : undefined;
  }
  const { message, publishTimeMs = 0 } = deadLetter;
  const position = [0, 0, firstPublishedMs, publishTimeMs, numberInId(info.originId)];
  return message.orderingKey ? { queue: message.orderingKey, position } : undefined;
}

const numberInId = (id: string): number => Number(id.replace(/\D/g, '').slice(-15));

type Place = NonNullable<ReturnType<typeof placeOf>>;

const byPlace = (a: Place, b: Place): number =>
  a.queue === b.queue ? byPosition(a, b) : a.queue < b.queue ? -1 : 1;

/**
 * Yields the messages of streams and ordering keys last, in their order. Dead letters arrive in any
 * order, and run in the order yielded. A replay must begin at the first diverted message.
 */
async function* inOrder<Prepared>(
  all: AsyncIterable<Pulled>,
  prepare?: (pulled: Pulled) => Promise<Prepared>,
): AsyncGenerator<Pulled & { readonly prepared: Prepared | undefined }> {
  const buffered = [];
  let bytes = 0;
  for await (const pulled of all) {
    const item = { ...pulled, prepared: await prepare?.(pulled) };
    const place = placeOf(item.info);
    if (place) {
      buffered.push({ ...item, ...place });
      bytes += item.info.deadLetter.message.data.length + overheadBytes;
    } else yield item;
    if (bytes < maxBufferedBytes) continue;
    bytes = 0;
    yield* buffered.splice(0).sort(byPlace);
  }
  yield* buffered.sort(byPlace);
}
