import { verdictOf } from '../core/delivery.ts';

type Result = PromiseSettledResult<unknown>;

const isUnsuccessful = (value: unknown): boolean => verdictOf(value).kind !== 'ack';

/** Unwraps an element that the handler got from `Promise.allSettled`. */
function unwrapped(result: Result): Result {
  const element = result.status === 'fulfilled' ? Object(result.value) : {};
  const member =
    element.status === 'fulfilled' ? 'value' : element.status === 'rejected' ? 'reason' : undefined;
  // An application's own `{ status: 'rejected', reason: 'no funds' }` is data.
  const isSettled =
    member &&
    Object.keys(element).length === 2 &&
    member in element &&
    typeof element.reason !== 'string';
  return isSettled ? element : result;
}

const returnedIn = (result: Result): unknown =>
  result.status === 'fulfilled' ? result.value : undefined;

/**
 * Matches the array that a batch handler returned to its messages.
 * @param elements the elements of the array, after any promises among them have settled
 * @param batch the messages in the order of the batch
 * @param passed the array that the handler received, which it may have sorted or emptied
 * @returns one result for each message of `batch`; `undefined` if every message succeeded
 * @throws Error if the verdicts cannot be matched, so that the batch is split
 */
export function matchVerdicts<M>(
  elements: readonly Result[],
  batch: readonly M[],
  passed: readonly M[],
): Result[] | undefined {
  const results = elements.map(unwrapped);
  // Settled results that are not one for each message are about other work, whose errors the
  // handler has caught.
  const rejection = (results.length === batch.length ? results : elements).find(
    (result) => result.status === 'rejected',
  );
  const values = results.flatMap(returnedIn);
  if (!rejection && !values.some(isUnsuccessful)) return undefined;
  if (batch.length === 1 && values.length === 1)
    return [rejection ?? { status: 'fulfilled', value: values[0] }];
  const byMessage = new Map(passed.map((message, index) => [message, results[index]]));
  const matched = batch.flatMap((message) => byMessage.get(message) ?? []);
  const isNested = results
    .map(returnedIn)
    .some((value) => Array.isArray(value) && value.some(isUnsuccessful));
  if (!isNested && results.length === batch.length && matched.length === batch.length)
    return matched;
  if (rejection) throw rejection.reason;
  throw new Error(
    `the batch handler returned ${values.length} results for ${batch.length} messages; return one verdict, or a flat array with one element for each message`,
  );
}
