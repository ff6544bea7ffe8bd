import { coordinationIds, type LeaseFields, unheldAfter } from '../../core/coordination.ts';
import {
  attribute,
  filterAttributes,
  keyOrIdOf,
  type Message,
  type OutgoingMessage,
  senderOf,
  streamSourceOf,
} from '../../core/message.ts';
import { withoutOccurrenceTime } from '../../core/occurrence.ts';
import { keyUnderSender } from '../../dedup/senders.ts';

// Pub/Sub may still have a message that an operator has erased or discarded. A removal mark tells
// its redelivery from a new message with the same key or stream (protocol 12.6).

/** Which of the messages under a mark's id are removed (**wire**). */
export type Removed = {
  /** Those that were published before this time. */
  readonly beforeMs: number;
  /** Later messages that the database already knew of. */
  readonly messageIds: readonly string[];
  /** The same for streams without dedup records: the stamps that cursors had reached. */
  readonly stamps?: readonly {
    readonly stream: string;
    readonly origin: string;
    readonly stamp: number;
  }[];
  /** The message's sequence number belongs to another message, so no tombstone may take it. */
  readonly sharesNumber?: boolean;
};

export type RemovalMark = LeaseFields & Partial<Removed>;

/** How far a clock may differ from Pub/Sub's, without a new message counting as erased. */
export const publishClockMarginMs = 1_000;

/** Keeps a mark well below the size limit of a document. */
const maxListed = 2_000;

/** A key that `send` derived is deduplicated under its sender if another sender owns it. */
const sender = /^[^/]+@[^/]+\/(?=.*>\d+$)/s;

/** The values of `erase --key` that select a key. */
export const erasableKeysOf = (key: string): string[] => [
  key,
  withoutOccurrenceTime(key),
  key.replace(sender, ''),
];

/**
 * The ids of the marks that `erase` may have written for a message.
 * @param ruleKey its key under the consumer's key rule
 */
export function erasureMarkIdsOf(message: Message, ruleKey: string | undefined): string[] {
  const key = keyOrIdOf(message);
  const sentBy = senderOf(message, key);
  const keys = [key, ruleKey ?? key, sentBy ? keyUnderSender(sentBy, key) : key].flatMap(
    erasableKeysOf,
  );
  const streams = [message.attributes[attribute.stream] || [], message.orderingKey || []].flat();
  return [
    ...new Set([
      ...keys.map((one) => coordinationIds.removalMark('key', one)),
      ...streams.map((one) => coordinationIds.removalMark('stream', one)),
    ]),
  ];
}

/**
 * The time that marks are compared with. What a replayed handler sends is not a new publish, so it
 * counts from before the message that the handler received.
 */
export const markedTimeOf = ({
  attributes,
  publishTimeMs = Number.POSITIVE_INFINITY,
}: Message): number =>
  Math.min(publishTimeMs, (Number(attributes[attribute.replayed]) || Number.POSITIVE_INFINITY) - 1);

/** The mark of a discarded key. Only a replayed `send` reads it, because its data may have changed. */
export const resendMarkIdOf = (
  subscription: string,
  { attributes }: Pick<Message, 'attributes'>,
): string =>
  coordinationIds.removalMark(
    'resend',
    JSON.stringify([subscription, attributes[attribute.key], attributes[attribute.sender]]),
  );

/** @param limitMs a message from this time on is removed only if the mark lists it */
export function isRemovedBy(
  { beforeMs = 0, messageIds = [], stamps = [] }: RemovalMark,
  message: Message,
  limitMs = beforeMs,
): boolean {
  const { messageId, attributes } = message;
  // Protection: a message that is published after a removal runs.
  const isEarlier = markedTimeOf(message) < Math.min(beforeMs, limitMs);
  if (isEarlier || (messageId !== '' && messageIds.includes(messageId))) return true;
  const source = streamSourceOf(message);
  return stamps.some(
    ({ stream, origin, stamp }) =>
      stream === attributes[attribute.stream] && origin === source?.origin && source.stamp <= stamp,
  );
}

/** A mark only grows, so commands can be repeated and can run concurrently. */
export const withRemoved = (
  mark: RemovalMark | undefined,
  more: Removed,
  opId: string,
): RemovalMark => ({
  ...unheldAfter(mark, opId),
  beforeMs: Math.max(mark?.beforeMs ?? 0, more.beforeMs),
  messageIds: [...new Set([...(mark?.messageIds ?? []), ...more.messageIds])].slice(-maxListed),
  stamps: [...(mark?.stamps ?? []), ...(more.stamps ?? [])].slice(-maxListed / 10),
  sharesNumber: Boolean(mark?.sharesNumber || more.sharesNumber),
});

/** The value of `ptk-tombstone`. */
export const erasedReason = 'erased';

const ofPosition: readonly string[] = [
  attribute.key,
  attribute.stream,
  attribute.epoch,
  attribute.sequence,
  attribute.source,
  attribute.originTime,
  attribute.delayCount,
];

/** Takes a message's place in its stream, and has nothing of its content. */
export const bareTombstoneOf = (attributes: Message['attributes']): OutgoingMessage => ({
  data: new Uint8Array(),
  attributes: {
    ...filterAttributes(attributes, (name) => ofPosition.includes(name)),
    [attribute.tombstone]: erasedReason,
  },
});
