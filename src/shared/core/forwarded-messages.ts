import { verdictOfError } from './delivery.ts';
import { attempted, textOf } from './errors.ts';
import {
  asFirstPublished,
  attribute,
  type FirstPublication,
  filterAttributes,
  fittingKey,
  formatPublication,
  keyOrIdOf,
  type Message,
  type OutgoingMessage,
  redriveOf,
  type SequenceRef,
  sequenceRefOf,
} from './message.ts';
import { checkedAttributes, refuseUnpublishable, withAttributesThatFit } from './message-limits.ts';
import type { Log, Publisher } from './ports.ts';
import { forwardedTraceAttributes } from './trace-context.ts';

/** The key suffix of a message that replaces another message (protocol 0.13). */
const inPlace = /~[\da-f]{16}$/;

/**
 * Keeps the originally stamped key. A replacement message also keeps its suffix, so that downstream
 * consumers do not mistake it for the message it replaced.
 * @param key the idempotency key
 */
export function forwardedKeyOf(stamped: string, key: string): string {
  const [mark = ''] = inPlace.exec(key) ?? [];
  return stamped.endsWith(mark) ? stamped : fittingKey(`${stamped}${mark}`);
}

/**
 * Google's attributes describe a single publish attempt or a topic's schema, and Pub/Sub rejects
 * every other name with this prefix.
 */
const reservedName = /^goog/i;

/** These hold only on the topic that the message was published to. */
const ofOneTopic: readonly string[] = [
  attribute.numberedOnce,
  attribute.formerId,
  attribute.formerSequence,
  attribute.formerStream,
  attribute.formerSource,
  attribute.divertedBy,
];

/**
 * The attributes for republishing a received message. Keeps the trace context and drops attributes
 * specific to the last publish.
 */
export function forwardedAttributes(attributes: Message['attributes']): Record<string, string> {
  const onward: Record<string, string> = { ...forwardedTraceAttributes(attributes) };
  for (const [name, value] of Object.entries(attributes))
    if (!reservedName.test(name) && !ofOneTopic.includes(name)) onward[name] = value;
  return onward;
}

/**
 * Prepares a message for its next hop. Its key and origin are set on the first hop and then kept.
 */
export function forwarded(
  message: Message,
  key: string,
  extra: Readonly<Record<string, string>> = {},
): OutgoingMessage {
  const { attributes } = asFirstPublished(message);
  const origin: Record<string, string> = { [attribute.originId]: message.messageId };
  const stamped = attributes[attribute.key] ?? key;
  const stamp: Record<string, string> = { [attribute.key]: forwardedKeyOf(stamped, key) };
  if (message.publishTimeMs !== undefined) {
    const published = new Date(message.publishTimeMs).toISOString();
    origin[attribute.originTime] = published;
    if (stamp[attribute.key] !== stamped) stamp[attribute.acceptedAt] = published;
  }
  return {
    data: message.data,
    attributes: { ...origin, ...forwardedAttributes(attributes), ...stamp, ...extra },
    ...(message.orderingKey !== '' && { orderingKey: message.orderingKey }),
  };
}

/** What a redrive assumes about a dead letter without `ptk-dead-id`. */
export const impliedPublicationOf = (
  attributes: Message['attributes'],
  source: string,
  originId: string,
): FirstPublication => ({
  messageId: originId,
  hasKey: ![undefined, `${source}/${originId}`].includes(attributes[attribute.key]),
});

/**
 * The attribute `ptk-dead-id` for a dead letter, if its other attributes do not show how its message
 * was first published.
 * @param letter the result of `forwarded`
 */
export function deadIdOf(message: Message, letter: OutgoingMessage): Message['attributes'] {
  const { attributes, messageId, subscription, publishTimeMs } = message;
  const redriven = redriveOf(message)?.first;
  // The dead letter of a release has the id of its task, which no subscriber has seen.
  if (!redriven && publishTimeMs === undefined) return {};
  const first = formatPublication(redriven ?? { messageId, hasKey: attribute.key in attributes });
  const originId = letter.attributes[attribute.originId] ?? messageId;
  const implied = formatPublication(
    impliedPublicationOf(letter.attributes, subscription, originId),
  );
  return first === implied || !subscription.includes('/subscriptions/')
    ? {}
    : { [attribute.deadId]: first };
}

/**
 * Like `forwarded`, for a consumer that keeps streams in order. Pub/Sub keeps that order only under
 * an ordering key, so a message without its own key gets the name of its stream.
 */
export function forwardedInOrder(message: Message, key: string): OutgoingMessage {
  const orderingKey = message.orderingKey || (message.attributes[attribute.stream] ?? '');
  return forwarded({ ...message, orderingKey }, key);
}

/** The message for a diversion topic. It names its consumer, whose cursor a redrive must check. */
export const diverted = (message: Message, consumer: string): OutgoingMessage =>
  withAttributesThatFit(forwardedInOrder(message, keyOrIdOf(message)), {
    [attribute.divertedBy]: `${message.subscription} ${consumer}`,
  });

/** `undefined` if the message was not diverted. A diverted message may lack the attribute too. */
export function diverterOf({ attributes }: Pick<Message, 'attributes'>) {
  const [, subscription = '', consumer] =
    /^(\S*) (.+)$/s.exec(attributes[attribute.divertedBy] ?? '') ?? [];
  return consumer === undefined ? undefined : { subscription, consumer };
}

/** The attributes that a publisher gave a message, without those of the toolkit and of Google. */
export const userAttributesOf = (attributes: Message['attributes']): Message['attributes'] =>
  filterAttributes(attributes, (name) => !/^(ptk-|goog)/i.test(name));

/**
 * A tombstone copies its message's attributes to pass the same filters, unless they would exceed
 * Pub/Sub's limits.
 */
function withUserAttributes(
  ours: Message['attributes'],
  ofMessage: unknown,
): Message['attributes'] {
  try {
    const attributes = { ...userAttributesOf(checkedAttributes(ofMessage)), ...ours };
    refuseUnpublishable({ attributes });
    return attributes;
  } catch {
    return ours;
  }
}

/**
 * Creates the tombstone that fills the sequence number of a message that is not forwarded (protocol
 * 0.12). Without it, the stream's consumer would wait forever.
 */
export function tombstoneOf(message: Message, key: string, reason: string): OutgoingMessage {
  const { attributes, ...rest } = forwarded(message, key, { [attribute.tombstone]: reason });
  const ours = filterAttributes(attributes, (name) => name.startsWith('ptk-'));
  return { ...rest, data: new Uint8Array(), attributes: withUserAttributes(ours, attributes) };
}

/**
 * The tombstone for a received message, or `undefined` if its sequence number is missing or
 * invalid.
 */
export function tombstoneOfReceived(
  message: Message,
  reason: string,
  key = keyOrIdOf(message),
): OutgoingMessage | undefined {
  return attempted(() => sequenceRefOf(message) && tombstoneOf(message, key, reason));
}

/** A sequence number with the `ptk-source` of its message, which its tombstone needs too. */
export type SourcedSequence = SequenceRef & { readonly source?: string };

export function withSource(ref: SequenceRef, attributes: unknown): SourcedSequence {
  const source: unknown = Object(attributes)[attribute.source];
  return typeof source === 'string' ? { ...ref, source } : ref;
}

/** @throws MALFORMED_MESSAGE */
export function sourcedSequenceOf(message: Pick<Message, 'attributes'>): SourcedSequence | null {
  const ref = sequenceRefOf(message);
  return ref ? withSource(ref, message.attributes) : null;
}

/** The tombstone for a sequence number whose message is unavailable or was never published. */
export const tombstoneFor = (
  key: string,
  { stream, epoch, sequence, source }: SourcedSequence,
  reason: string,
  ofMessage?: Message['attributes'],
): OutgoingMessage => ({
  data: new Uint8Array(),
  attributes: withUserAttributes(
    {
      [attribute.key]: key,
      [attribute.stream]: stream,
      [attribute.epoch]: String(epoch),
      [attribute.sequence]: String(sequence),
      ...(source !== undefined && { [attribute.source]: source }),
      [attribute.tombstone]: reason,
    },
    ofMessage,
  ),
});

/**
 * Publishes a tombstone. A topic with a schema always rejects tombstones. The rejection is logged,
 * and the sequence number stays missing until the consumer's sweep skips it.
 * @throws SERVICE_UNAVAILABLE
 */
export async function publishTombstone(
  { publisher, log }: { readonly publisher: Publisher; readonly log: Log },
  topic: string,
  tombstone: OutgoingMessage,
): Promise<void> {
  try {
    await publisher.publish(topic, [tombstone]);
  } catch (error) {
    if (verdictOfError(error).kind !== 'deadLetter') throw error;
    const { [attribute.stream]: stream, [attribute.sequence]: seq } = tombstone.attributes;
    log.error(
      { topic, stream, seq, reason: textOf(error) },
      'a number was not given back to its stream',
    );
  }
}

/** The warning of the outbox or subscriber that drops a changed message from a replayed handler. */
export const droppedResend =
  'message from a replayed handler dropped, because its key was already sent; to send a correction, give it a new key';
