/** `key`: the dedup key, where one was made. `attempts`: how often it was tried, where no dedup record or cursor counts that. */
export type DeadLetter = {
  readonly kind: 'deadLetter';
  readonly reason: DeadLetterReason;
  readonly detail: string;
  readonly key?: string;
  readonly attempts?: number;
};

export type DeadLetterReason =
  | 'malformed'
  | 'conflict'
  | 'attempts'
  | 'abandoned'
  | 'oldEpoch'
  | 'skipped'
  | 'sequenceReused'
  | 'beforeStart'
  | 'tooOld'
  | 'tooLarge'
  | 'loop'
  | 'ledgerMissing'
  | 'payloadMissing'
  | 'refused';
