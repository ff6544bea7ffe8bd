import { deadIdOf, forwarded } from '../../core/forwarded-messages.ts';
import {
  attribute,
  deadAttempts,
  deadRecord,
  fingerprintOf,
  hash,
  type Message,
} from '../../core/message.ts';
import { asDelivered, deadLetterPolicyAttributes, parseDeadLetter } from '../redrive/parse.ts';
import { restoreMessage } from '../redrive/restore.ts';
import type { DeadLetterMessage } from '../redrive/subscription.ts';
import type { Loaded } from './messages.ts';
import type { DeadLetterRecord } from './store.ts';

/** Maps between stored dead letters and their copies on a dead-letter topic. */

/**
 * The value of `ptk-dead-record` (**wire**). It includes the source, because a forwarded dead
 * letter may keep its attributes.
 */
export const copyMarkOf = (id: string, source: string): string =>
  `${id} ${hash(source).slice(0, 8)}`;

/** Up to 0.7.0 the toolkit also wrote Pub/Sub's attributes, and marked them (**wire**). */
function isForwardedByPubSub(attributes: Message['attributes']): boolean {
  const { attempts, subscription, publishTime } = deadLetterPolicyAttributes;
  const mark = `${attributes[subscription]} ${attributes[publishTime] ?? ''}`;
  return attempts in attributes && attributes['ptk-dead-policy'] !== mark;
}

/** The id of the stored dead letter that a topic message is marked as a copy of, if any. */
export function recordIdOfCopy(attributes: Message['attributes']): string | undefined {
  const [mark = '', source = ''] = [attributes[deadRecord], attributes[attribute.deadSource]];
  const [id] = /^[\da-f]{32}/.exec(mark) ?? [];
  // If Pub/Sub's dead-letter policy forwarded the message, it failed again after it was marked.
  return id !== undefined && mark === copyMarkOf(id, source) && !isForwardedByPubSub(attributes)
    ? id
    : undefined;
}

/**
 * The same for every delivery of a dead letter from a topic (**wire**). A message that is
 * dead-lettered again gets a new id.
 */
export const importIdOf = ({ messageId, publishTimeMs = 0, message }: DeadLetterMessage): string =>
  hash(JSON.stringify(['import', messageId, publishTimeMs, fingerprintOf(message)])).slice(0, 32);

/**
 * Distinguishes successive failures of a stored message. An imported dead letter keeps the message
 * id from its topic.
 */
export const onceIdOf = (id: string, { imported, message, deadAtMs }: DeadLetterRecord): string =>
  imported && message?.publishTimeMs === deadAtMs ? message.messageId : `${id} ${deadAtMs}`;

/** A stored dead letter as `redrive` would find it on a topic. It has no ack id. */
export function asTopicLetter(
  id: string,
  record: DeadLetterRecord,
  { message, isWhole }: Loaded,
): DeadLetterMessage {
  const { reason, detail, attempts, imported } = record;
  const letter = imported ? message : forwarded(message, record.key);
  const { data, attributes, orderingKey } = letter;
  const known = {
    ...(!imported && deadIdOf(message, letter)),
    [attribute.deadReason]: reason,
    [attribute.deadDetail]: isWhole ? detail : `cut, as its body is no longer stored; ${detail}`,
    [attribute.deadSource]: message.subscription,
    ...(attempts > 0 && { [deadAttempts]: String(attempts) }),
  };
  return {
    ackId: '',
    messageId: imported ? message.messageId : id,
    onceId: onceIdOf(id, record),
    publishTimeMs: record.deadAtMs,
    message: { data, attributes: { ...attributes, ...known }, ...(orderingKey && { orderingKey }) },
  };
}

/**
 * A stored dead letter's message as its handler receives it. For an import, the dead-letter
 * attributes are removed.
 */
export function asOriginal(record: DeadLetterRecord, message: Message): Message {
  if (!record.imported) return message;
  const info = parseDeadLetter(asTopicLetter('', record, { message, isWhole: true }));
  const delivered = asDelivered(
    { ...info.deadLetter, message: restoreMessage(info) },
    info.source,
    info.originId,
  );
  return { ...delivered, publishTimeMs: info.firstPublishedMs };
}
