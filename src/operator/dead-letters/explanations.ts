import type { DeadLetterGroup } from '../../shared/failures/dead-letters/causes.ts';
import { closingOf } from '../../shared/failures/dead-letters/decide.ts';
import {
  isKnownReason,
  type KnownReason,
  type Reason,
} from '../../shared/failures/redrive/reasons.ts';

const sentences: Readonly<Record<KnownReason, string>> = {
  attempts: 'The message failed on every attempt that it was allowed.',
  malformed:
    'The message has an invalid body or attribute, or an instruction that cannot be followed.',
  conflict: 'Another message with the same key and different content was handled first.',
  abandoned:
    'A handler with external effects was interrupted, so it is unknown whether its effect happened.',
  refused: 'The message was rejected by its handler or sink, a topic or the database.',
  skipped: 'Its sequence number was skipped, so the stream went on without the message.',
  beforeStart:
    'Its sequence number is lower than the one at which the consumer started the stream.',
  oldEpoch:
    'The stream has moved on to a newer epoch than the one in which the message was numbered.',
  sequenceReused: 'Another message with the same sequence number was handled first.',
  tooOld: 'The message is too old to tell whether it was applied before.',
  tooLarge: 'The message is too large to be stored or published.',
  loop: 'The message passed through delay functions too often, so its topics probably form a loop.',
  ledgerMissing: 'A delayed message became due, but its record was not in the database.',
  payloadMissing: 'The body of the message is no longer in the database.',
  deliveries:
    "Pub/Sub's dead-letter policy forwarded the message after the subscription's maximum delivery attempts.",
  unknown: 'The message was found on a dead-letter topic without a reason.',
};

/** Why a message is a dead letter, in one sentence. Every tool prints these. */
export const reasonSentence = (reason: Reason): string =>
  isKnownReason(reason)
    ? sentences[reason]
    : 'The handler gave up on the message with this reason.';

/**
 * Accompanies every suggestion to import, because an unregistered subscription may still have a
 * reader.
 */
export const importWarning =
  'Each dead letter is stored in the database and then acked. Another program that pulls this subscription no longer gets them: give it a separate subscription.';

/** What a group's error does not show, because lists omit its text. Empty if there is nothing. */
export const textNoteOf = ({
  isSplitByText,
  hasMixedTexts,
}: Pick<DeadLetterGroup, 'isSplitByText' | 'hasMixedTexts'>): string =>
  [
    isSplitByText && 'another group has this error with another text',
    hasMixedTexts && 'the error’s text differs within this group',
  ]
    .filter(Boolean)
    .join('; ');

const closingTexts = {
  handled: 'handled',
  discarded: 'discarded',
  redriven: 'published again',
  erased: 'erased',
} as const;

/** How a closed dead letter has ended, to follow "it was". */
export function closingTextOf(letter: Parameters<typeof closingOf>[0]): string {
  const how = closingOf(letter);
  return how ? closingTexts[how] : 'retried or discarded';
}
