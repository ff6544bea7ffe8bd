import { withAbsoluteDueTime } from '../../core/due.ts';
import { forwardedAttributes } from '../../core/forwarded-messages.ts';
import { attribute, filterAttributes, type OutgoingMessage } from '../../core/message.ts';
import { unorderedDelay } from '../../delay/attributes.ts';
import { type DeadLetterInfo, deadLetterPolicyAttributes, ownTopicOf } from './parse.ts';

/**
 * Attributes to drop: why and where it was dead-lettered, its delay pass count, and the marker that
 * its due time counts from the publish time.
 */
const deadLetterAttributes = /^(ptk-dead-|CloudPubSubDeadLetter|ptk-delay-passes$|ptk-delay-from$)/;
const sequenceAttributes: readonly string[] = [
  attribute.stream,
  attribute.sequence,
  attribute.epoch,
  attribute.source,
];

/**
 * The message as it was before dead-lettering, with its original key and first publish time, so
 * that two redrives publish the same message.
 */
export function restoreMessage(info: DeadLetterInfo): OutgoingMessage {
  const { deadLetter, key, originId, firstPublishedMs } = info;
  const goesToTarget = ownTopicOf(info) !== undefined;
  const own = filterAttributes(
    forwardedAttributes(deadLetter.message.attributes),
    (name) => !deadLetterAttributes.test(name) && !(goesToTarget && name === attribute.target),
  );
  const known = {
    ...own,
    ...(key !== '' && { [attribute.key]: key }),
    [attribute.originId]: originId,
    ...(firstPublishedMs !== undefined && {
      [attribute.originTime]: new Date(firstPublishedMs).toISOString(),
    }),
  };
  const { orderingKey: _, ...unordered } = deadLetter.message;
  // The delay function would refuse it again.
  const message = info.detail.includes(unorderedDelay) ? unordered : deadLetter.message;
  return { ...message, attributes: withOriginalSchedule(known, info) };
}

/**
 * Holds the time at which a message with a `ptk-delay-id` was first published to its subscription,
 * and that subscription (**wire**). Needed because, once Pub/Sub dead-letters the message again,
 * Pub/Sub's own attribute holds the time of the last redrive.
 */
const redrivenAttribute = 'ptk-redriven';

/**
 * A delay counts from the first publication, and any later schedule or cancellation under the same
 * delay id takes precedence.
 */
function withOriginalSchedule(
  attributes: Record<string, string>,
  info: DeadLetterInfo,
): Record<string, string> {
  const { deadLetter, source, firstPublishedMs } = info;
  if (firstPublishedMs === undefined) return attributes;
  const due = withAbsoluteDueTime({ attributes, publishTimeMs: firstPublishedMs });
  if (!(attribute.delayId in attributes || attribute.cancel in attributes)) return due;
  const [recordedTime = '', recordedSource] = attributes[redrivenAttribute]?.split(' ') ?? [];
  const currentTime =
    deadLetter.message.attributes[deadLetterPolicyAttributes.publishTime] ??
    new Date(firstPublishedMs).toISOString();
  const publishTime = recordedSource === source ? recordedTime : currentTime;
  return {
    ...due,
    [redrivenAttribute]: `${publishTime} ${source}`,
    [deadLetterPolicyAttributes.subscription]: source,
    [deadLetterPolicyAttributes.publishTime]: publishTime,
  };
}

/** Whether a message is a dead letter. A redriven message may keep some of Pub/Sub's attributes. */
export const isDeadLetter = ({ attributes }: Pick<OutgoingMessage, 'attributes'>): boolean =>
  attribute.deadReason in attributes ||
  deadLetterPolicyAttributes[redrivenAttribute in attributes ? 'attempts' : 'subscription'] in
    attributes;

export const withoutSequence = (message: OutgoingMessage): OutgoingMessage => ({
  ...message,
  attributes: filterAttributes(message.attributes, (name) => !sequenceAttributes.includes(name)),
});

/** Why the dead letter holds no message that can be republished, if so. */
export function whyUnsendable({
  deadLetter,
  detail,
  isSequenceConsumed,
}: DeadLetterInfo): string | undefined {
  if (isSequenceConsumed && deadLetter.message.attributes[attribute.tombstone] !== undefined)
    return 'it is a tombstone for a sequence number, and holds no message';
  return detail.startsWith('cut, ') ? `it was truncated: ${detail}` : undefined;
}
