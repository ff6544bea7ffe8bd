import {
  attribute,
  filterAttributes,
  instantMsOf,
  type Message,
  redriveOf,
  type SequenceRef,
  validSequenceRefOf,
} from '../../core/message.ts';
import type { Cursor } from '../cursor.ts';

// The rules for a dead letter of another subscription that a redrive has published to the topic
// again, under a new sequence number or without one (protocol 6.5).

type Position = Pick<SequenceRef, 'epoch' | 'sequence'>;

function formerPositionOf({
  attributes,
  subscription,
}: Pick<Message, 'attributes' | 'subscription'>): Position | undefined {
  const former = attributes[attribute.formerSequence];
  if (former === undefined) return undefined;
  const [, epoch, sequence, source] = /^(\d+) (\d+) (.+)$/.exec(former) ?? [];
  return source === undefined || source === subscription
    ? undefined
    : { epoch: Number(epoch), sequence: Number(sequence) };
}

/**
 * Whether this consumer has passed the message's former sequence number, and may have no dedup record
 * of it: because the stream is compact, or because the record belongs to a round before a replay. A
 * consumer that has a record of every message leaves the decision to dedup.
 */
export function isRedrivenForOther(
  cursor: Cursor,
  message: Pick<Message, 'attributes' | 'subscription'>,
): boolean {
  const hasAllRecords = cursor.unrecorded === undefined && cursor.round === 0;
  const former = hasAllRecords ? undefined : formerPositionOf(message);
  if (!former) return false;
  const { epoch, sequence } = former;
  if (epoch !== cursor.epoch) return epoch === cursor.prevEpoch && sequence <= cursor.prevLast;
  return sequence >= cursor.start && sequence <= cursor.last && !cursor.skipped.includes(sequence);
}

export type Repositioned = { readonly message: Message; readonly ref: SequenceRef };

const formerAttributes: readonly string[] = [
  attribute.formerSequence,
  attribute.formerStream,
  attribute.formerSource,
];

/** The message at its former position, if it was redriven without a sequence number. */
export function atFormerPosition(message: Message): Repositioned | undefined {
  const stream = message.attributes[attribute.formerStream];
  const former = stream !== undefined && redriveOf(message) && formerPositionOf(message);
  if (!former) return undefined;
  const source = message.attributes[attribute.formerSource];
  const attributes = {
    ...filterAttributes(message.attributes, (name) => !formerAttributes.includes(name)),
    [attribute.stream]: stream,
    [attribute.epoch]: String(former.epoch),
    [attribute.sequence]: String(former.sequence),
    ...(source !== undefined && { [attribute.source]: source }),
  };
  const ref = validSequenceRefOf({ attributes });
  return ref && { message: { ...message, attributes }, ref };
}

/** Pub/Sub's default retention. No cursor expires that soon. */
const backlogMs = 7 * 86_400_000;

/**
 * Whether a consumer without a cursor in the stream may still receive the message's predecessors.
 * @param existedMs since when its subscription is known to exist
 */
export function mayAwaitStream(message: Message, existedMs: number | undefined, nowMs: number) {
  const publishedMs = instantMsOf(message.attributes[attribute.originTime]) ?? nowMs;
  const sinceMs = existedMs !== undefined && Number.isFinite(existedMs) ? existedMs : 0;
  return publishedMs >= Math.max(sinceMs, nowMs - backlogMs);
}
