import type { CoveringReplay, OutOfOrder } from '../../core/diagnosis.ts';
import { tryParseJson } from '../../core/json.ts';
import { type Message, streamSourceOf } from '../../core/message.ts';
import { delayConsumer, shortName } from '../../core/names.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import { type DeadLetterInfo, isSubscription, sourceTimeIn } from '../redrive/parse.ts';
import { consumesSequence, type Reason } from '../redrive/reasons.ts';
import type { DeadLetterRecord, StoredMessage } from './store.ts';

// Whether the retry of a dead letter changes the order, and which replay keeps it.

type Letter = Pick<DeadLetterRecord, 'consumer' | 'subscription' | 'stream' | 'seq' | 'reason'> &
  Pick<Message, 'attributes' | 'orderingKey'> & {
    /** When its subscription's topic received it. */
    readonly publishedMs: number | undefined;
  };

/** The message never reached its subscription, or a redelivery becomes a dead letter again. */
const beyondReplay: readonly Reason[] = [
  'conflict',
  'oldEpoch',
  'sequenceReused',
  'tooOld',
  'tooLarge',
  'loop',
  'ledgerMissing',
  'payloadMissing',
];

export const wholeSecondOf = (atMs: number): number => Math.floor(atMs / 1_000) * 1_000;

/**
 * The cursor is not consulted: newer messages may still be in Pub/Sub, and overtake the retry. Only
 * a stream that waits for the dead letter's sequence number keeps its order.
 */
function outOfOrderOf(letter: Letter): OutOfOrder | undefined {
  const { consumer, subscription, stream, seq, reason, orderingKey, publishedMs } = letter;
  if (stream === '' ? !orderingKey : !consumesSequence(reason)) return undefined;
  // The delay function would refuse the ordering key again.
  if (stream === '' && consumer === delayConsumer) return {};
  if (subscription === '' || !publishedMs || beyondReplay.includes(reason)) return {};
  // A replay selects the messages of a stream by when they were numbered.
  const source = stream === '' ? undefined : streamSourceOf(letter);
  const fromMs = wholeSecondOf(Math.min(publishedMs, source ? stampMs(source.stamp) : publishedMs));
  const rewind = { consumer: consumer || subscription, stream, sequence: seq };
  return { replay: { subscription, fromMs, ...(stream !== '' && !source && { rewind }) } };
}

/** The parts of a stored message that `withOrderOfRetry` needs. */
type Envelope = Pick<StoredMessage, 'attributes' | 'orderingKey' | 'publishTimeMs'>;

/** Replaces the message of a stored dead letter with what its retry means for the order. */
export function withOrderOfRetry<Rest extends Omit<DeadLetterRecord, 'message'>>({
  message,
  ...record
}: Rest & { readonly message?: Envelope | null }) {
  const attributes: Message['attributes'] = Object(message && tryParseJson(message.attributes));
  // An imported dead letter has the publish time of its dead-letter topic.
  const publishedMs = (!record.imported && message?.publishTimeMs) || sourceTimeIn(attributes);
  const outOfOrder =
    message &&
    outOfOrderOf({ ...record, attributes, orderingKey: message.orderingKey, publishedMs });
  return { ...record, ...(outOfOrder && { outOfOrder }) };
}

/** The same for a dead letter on a topic, which `redrive` publishes again. */
export function orderOfRedrive(info: DeadLetterInfo): OutOfOrder | undefined {
  const { deadLetter, source, sequenceRef, reason, evidence, firstPublishedMs } = info;
  return outOfOrderOf({
    consumer: evidence?.consumer ?? '',
    subscription: isSubscription(source) ? shortName(source) : '',
    stream: sequenceRef?.stream ?? '',
    seq: sequenceRef?.sequence ?? 0,
    reason,
    attributes: deadLetter.message.attributes,
    orderingKey: deadLetter.message.orderingKey ?? '',
    publishedMs: firstPublishedMs,
  });
}

function joinedRewind(one: CoveringReplay['rewind'], other: CoveringReplay['rewind']) {
  if (!one || !other) return one ?? other;
  if (one === 'each-stream' || other === 'each-stream') return 'each-stream';
  if (one.stream !== other.stream || one.consumer !== other.consumer) return 'each-stream';
  return one.sequence <= other.sequence ? one : other;
}

/** Covers the dead letters of both, which belong to one subscription. */
export function joinedOrder(
  one: OutOfOrder | undefined,
  other: OutOfOrder | undefined,
): OutOfOrder | undefined {
  if (!one?.replay || !other?.replay) return one?.replay ? one : (other ?? one);
  const rewind = joinedRewind(one.replay.rewind, other.replay.rewind);
  const fromMs = Math.min(one.replay.fromMs, other.replay.fromMs);
  return { replay: { ...one.replay, fromMs, ...(rewind && { rewind }) } };
}

/** One entry for each subscription that can be replayed; a single entry if none can. */
export function ordersBySubscription(all: readonly (OutOfOrder | undefined)[]): OutOfOrder[] {
  const replayable = all.filter((one) => one?.replay);
  if (replayable.length === 0) return all.some(Boolean) ? [{}] : [];
  const groups = Map.groupBy(replayable, (one) => one?.replay?.subscription);
  return [...groups.values()].flatMap((some) => some.reduce(joinedOrder) ?? []);
}
