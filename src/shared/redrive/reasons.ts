import type { DeadLetterReason } from '../core/delivery.ts';

/** Why a message was dead-lettered. `deliveries`: by the subscription's dead-letter policy. `unknown`: no known reason is recorded. */
export type Reason = DeadLetterReason | 'deliveries' | 'unknown';

/**
 * Whether the stream has moved past the sequence number of a message dead-lettered for this reason: counted, skipped or replaced by a tombstone. If not, the
 * stream may still wait for the message, so it is republished unchanged; a consumer that has already moved past it reports that.
 */
const sequenceConsumedBy: Readonly<Record<Reason, boolean>> = {
  malformed: true,
  conflict: true,
  // Protection: a redrive renumbers a message that used up its attempts.
  attempts: true,
  abandoned: true,
  oldEpoch: true,
  skipped: true,
  sequenceReused: true,
  beforeStart: true,
  tooOld: true,
  tooLarge: true,
  ledgerMissing: true,
  payloadMissing: true,
  refused: true,
  loop: false,
  deliveries: false,
  unknown: false,
};

export const reasons = Object.keys(sequenceConsumedBy) as readonly Reason[];
export const isReason = (text: string): text is Reason => Object.hasOwn(sequenceConsumedBy, text);
export const consumesSequence = (reason: Reason): boolean => sequenceConsumedBy[reason];
