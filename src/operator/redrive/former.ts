import { attribute, formatFormerId, type OutgoingMessage } from '../../shared/core/message.ts';
import { withAttributesThatFit } from '../../shared/core/message-limits.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';

// Every subscription of a topic receives a redriven message. The attributes `ptk-former-*` let the
// other consumers recognize the message that they have already received (protocol 0.13).

/** Names the id of the first publication, from which other consumers may have derived their keys. */
export const withFormerId = (
  message: OutgoingMessage,
  { publication, source }: DeadLetterInfo,
): OutgoingMessage =>
  publication
    ? withAttributesThatFit(message, {
        [attribute.formerId]: formatFormerId(message, publication, source),
      })
    : message;

const formerSequenceOf = ({ sequenceRef, source }: DeadLetterInfo) =>
  sequenceRef && {
    [attribute.formerSequence]: `${sequenceRef.epoch} ${sequenceRef.sequence} ${source}`,
  };

/**
 * For a message that gets a new sequence number. Other subscribers of a compact stream have no dedup
 * record of the message, and would run it again. Delayed messages always get a record.
 */
export function withFormerSequence(
  message: OutgoingMessage,
  info: DeadLetterInfo,
): OutgoingMessage {
  const former = formerSequenceOf(info);
  return former && !(attribute.deliverAt in message.attributes)
    ? withAttributesThatFit(message, former)
    : message;
}

/**
 * For a message that loses its sequence number. A subscriber that has not reached the message would
 * otherwise run it before its predecessors.
 */
export function withFormerPosition(
  message: OutgoingMessage,
  info: DeadLetterInfo,
): OutgoingMessage {
  if (!info.sequenceRef) return message;
  const source = info.deadLetter.message.attributes[attribute.source];
  return withAttributesThatFit(message, {
    ...formerSequenceOf(info),
    [attribute.formerStream]: info.sequenceRef.stream,
    ...(source !== undefined && { [attribute.formerSource]: source }),
  });
}
