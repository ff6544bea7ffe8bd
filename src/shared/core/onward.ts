import { verdictOfError } from './delivery.ts';
import { textOf } from './errors.ts';
import { attribute, fittingKey, keyOrIdOf, type Message, type OutgoingMessage, type SequenceRef, sequenceRefOf } from './message.ts';
import { checkedAttributes, refuseUnpublishable } from './message-limits.ts';
import type { Log, Publisher } from './ports.ts';
import { onwardTraceAttributes } from './trace-context.ts';

/** At the end of the key of what runs in place of another message (protocol 0.13). */
const inPlace = /~[\da-f]{16}$/;

/**
 * The key that was stamped first stays; only what runs in place of another message must not be taken for that one by whoever comes next either.
 * @param key by which its effects are known
 */
export function keyOnward(stamped: string, key: string): string {
  const [mark = ''] = inPlace.exec(key) ?? [];
  return stamped.endsWith(mark) ? stamped : fittingKey(`${stamped}${mark}`);
}

/** The dedup key of a message, from the key by which its effects are known. */
export function keyBehind(message: Message, effectKey: string | undefined): string {
  if (effectKey === undefined) return keyOrIdOf(message);
  return inPlace.test(effectKey) && effectKey !== keyOrIdOf(message) ? effectKey.replace(inPlace, '') : effectKey;
}

/** What the Pub/Sub client and the service write about one publish try and the schema of one topic. */
const ofOnePublish = 'googclient_';

/** A received message's attributes as it is published again with: the trace goes on, and what was true of the last publish alone does not. */
export function onwardAttributes(attributes: Message['attributes']): Record<string, string> {
  const onward: Record<string, string> = { ...onwardTraceAttributes(attributes) };
  for (const [name, value] of Object.entries(attributes))
    if (!name.startsWith(ofOnePublish) && name !== attribute.numberedOnce && name !== attribute.formerSequence) onward[name] = value;
  return onward;
}

/** The message for its next hop: key and origin are stamped once and then stay. */
export function forwarded(message: Message, key: string, extra: Readonly<Record<string, string>> = {}): OutgoingMessage {
  const { attributes } = message;
  const origin: Record<string, string> = { [attribute.originId]: message.messageId };
  const stamped = attributes[attribute.key] ?? key;
  const stamp: Record<string, string> = { [attribute.key]: keyOnward(stamped, key) };
  if (message.publishTimeMs !== undefined) {
    const published = new Date(message.publishTimeMs).toISOString();
    origin[attribute.originTime] = published;
    if (stamp[attribute.key] !== stamped) stamp[attribute.acceptedAt] = published;
  }
  return {
    data: message.data,
    attributes: { ...origin, ...onwardAttributes(attributes), ...stamp, ...extra },
    ...(message.orderingKey !== '' && { orderingKey: message.orderingKey }),
  };
}

/** The attributes that a publisher gave a message, without those of the toolkit and of Google. */
export const userAttributesOf = (attributes: Message['attributes']): Message['attributes'] =>
  Object.fromEntries(Object.entries(attributes).filter(([name]) => !/^(ptk-|goog)/i.test(name)));

/** A tombstone has its message's attributes, so that it passes the same filters; unless Pub/Sub would refuse it with them. */
function withUserAttributes(ours: Message['attributes'], ofMessage: unknown): Message['attributes'] {
  try {
    const attributes = { ...userAttributesOf(checkedAttributes(ofMessage)), ...ours };
    refuseUnpublishable({ attributes });
    return attributes;
  } catch {
    return ours;
  }
}

/**
 * A tombstone takes the place of a number in its stream when the message that had it ends here (protocol 0.12): without it the consumer of the
 * stream would wait for that number for ever.
 */
export function tombstoneOf(message: Message, key: string, reason: string): OutgoingMessage {
  const { attributes, orderingKey } = forwarded(message, key, { [attribute.tombstone]: reason });
  const ours = Object.fromEntries(Object.entries(attributes).filter(([name]) => name.startsWith('ptk-')));
  return { data: new Uint8Array(), attributes: withUserAttributes(ours, attributes), ...(orderingKey !== undefined && { orderingKey }) };
}

/** The tombstone that a received message leaves; `undefined` for one without a number, or with one that nobody can read. */
export function tombstoneLeft(message: Message, reason: string, key = keyOrIdOf(message)): OutgoingMessage | undefined {
  try {
    return sequenceRefOf(message) && tombstoneOf(message, key, reason);
  } catch {
    return undefined;
  }
}

/** The tombstone of a number whose message is not at hand, or was never published. */
export const tombstoneFor = (
  key: string,
  { stream, epoch, sequence }: SequenceRef,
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
      [attribute.tombstone]: reason,
    },
    ofMessage,
  ),
});

/**
 * Publishes a tombstone. A topic with a schema refuses every one, however often it is tried: that is logged, and the number stays missing until a
 * sweep of its consumer passes over it.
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
    log.error({ topic, stream, seq, reason: textOf(error) }, 'a number was not given back to its stream');
  }
}
