import { isRefusingStatus, isSinkFailure } from '../../core/sink-failure.ts';
import type { DeadLetterQuery, DeadLetterRecord } from './store.ts';

// An HTTP sink throws a `ToolkitError` with the code `REFUSED` or `SERVICE_UNAVAILABLE`, which
// versions up to 0.4.0 stored. Its failure is now stored as a `SinkError` with a code such as
// `HTTP_503`. A user's filter matches either form.

type Failed = Pick<DeadLetterRecord, 'reason' | 'failure'>;

/** A query for the store, and which of its results belong to the filter. Without `accepts`, all do. */
export type Search = {
  readonly query: DeadLetterQuery;
  readonly accepts?: (letter: Failed) => boolean;
};

/** The searches that together find each dead letter of a user's filter once. */
export function searchesFor(filter: DeadLetterQuery): readonly Search[] {
  const { errorName, errorCode, ...rest } = filter;
  const namesThrownError =
    errorCode === undefined
      ? errorName === 'ToolkitError'
      : ['REFUSED', 'SERVICE_UNAVAILABLE'].includes(errorCode) &&
        (errorName ?? 'ToolkitError') === 'ToolkitError';
  if (!namesThrownError) return [{ query: filter }];
  const accepts = (letter: Failed) => {
    const code = thrownCodeOf(letter);
    return code !== undefined && code === (errorCode ?? code);
  };
  // These come first: a retry that fails again moves a dead letter from the other search to this one.
  return [{ query: { ...rest, errorName: 'SinkError' }, accepts }, { query: filter }];
}

/**
 * The status alone does not show a refusal, because a response with `Retry-After` is retried. Nor
 * does the reason, which the duplicate of any dead letter may change to `refused`.
 */
function thrownCodeOf({ reason, failure }: Failed): 'REFUSED' | 'SERVICE_UNAVAILABLE' | undefined {
  if (!failure || !isSinkFailure(failure)) return undefined;
  const status = Number(failure.code.replace('HTTP_', ''));
  return reason === 'refused' && isRefusingStatus(status) ? 'REFUSED' : 'SERVICE_UNAVAILABLE';
}
