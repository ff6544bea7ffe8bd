import { verdictOf } from '../core/delivery.ts';
import type { Result } from '../core/result.ts';

/** The result of a batch call whose messages have different results, in the order of the batch. */
export class PerMessage {
  readonly results: readonly Result[];
  constructor(results: readonly Result[]) {
    this.results = results;
  }
}

/** The results of the single messages, or `undefined` if one result applies to the whole batch. */
export const perMessageIn = (result: Result | undefined): readonly Result[] | undefined =>
  result?.status === 'fulfilled' && result.value instanceof PerMessage ? result.value.results : undefined;

const isUnsuccessful = (value: unknown): boolean => verdictOf(value).kind !== 'ack';

/** Unwraps an element of `Promise.allSettled`. */
const settledValueOf = (element: unknown): unknown => (Object(element).status === 'fulfilled' ? Object(element).value : element);

/**
 * Matches the array that a batch handler returned to its messages.
 * @param batch the messages in the order of the batch
 * @param passed the array that the handler received, which it may have sorted or emptied
 * @returns one value for each message of `batch`; `undefined` if every message succeeded
 * @throws Error if the verdicts cannot be matched, so that the batch is split
 */
export function matchVerdicts<M>(returned: readonly unknown[], batch: readonly M[], passed: readonly M[]): unknown[] | undefined {
  const values = returned.map(settledValueOf);
  if (!values.flat().some(isUnsuccessful)) return undefined;
  if (batch.length === 1 && values.flat().length === 1) return values.flat();
  const byMessage = new Map(passed.map((message, index) => [message, values[index]]));
  const isNested = values.some((value) => Array.isArray(value) && value.some(isUnsuccessful));
  if (isNested || values.length !== batch.length || !batch.every((message) => byMessage.has(message)))
    throw new Error(
      `the batch handler returned ${values.flat().length} results for ${batch.length} messages; return one verdict, or a flat array with one element for each message`,
    );
  return batch.map((message) => byMessage.get(message));
}
