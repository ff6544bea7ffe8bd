import type { DeadLetterReason } from '../core/delivery.ts';

/** Why a message is a dead letter. `deliveries`: Pub/Sub gave it up, by the policy of its subscription. `unknown`: nothing says. */
export type Reason = DeadLetterReason | 'deliveries' | 'unknown';

/**
 * Whether the number of a message that died so is over for its stream: counted, passed over, or taken by a tombstone. Else its stream may wait for it,
 * and it is sent again as it was; a consumer that has passed it says so.
 */
const isNumberOver: Readonly<Record<Reason, boolean>> = {
  malformed: true,
  conflict: true,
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

export const reasons = Object.keys(isNumberOver) as readonly Reason[];
export const isReason = (text: string): text is Reason => Object.hasOwn(isNumberOver, text);
export const endsNumber = (reason: Reason): boolean => isNumberOver[reason];
