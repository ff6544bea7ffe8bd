/**
 * `key`: the dedup key, if one was computed. `attempts`: how often a handler ran, if that is known.
 */
export type DeadLetter = {
  readonly kind: 'deadLetter';
  readonly reason: DeadLetterReason;
  readonly detail: string;
  readonly key?: string;
  readonly attempts?: number;
};

/** One of the toolkit's reasons, or the application's own, such as `no-customer`. */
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
  | 'refused'
  | (string & {});
