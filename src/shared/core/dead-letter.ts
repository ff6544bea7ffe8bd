/** `key`: the dedup key, where one was made. */
export type DeadLetter = { readonly kind: 'deadLetter'; readonly reason: DeadLetterReason; readonly detail: string; readonly key?: string };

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
