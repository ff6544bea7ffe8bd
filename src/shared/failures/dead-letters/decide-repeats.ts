import type { Reason } from '../redrive/reasons.ts';
import type { CauseRange } from './causes.ts';
import type { DeadLetterSelection } from './filter.ts';

/**
 * The reasons for which a retry overrules deduplication. The retry of any other dead letter is a
 * duplicate if its message has been handled.
 */
const repeats = new Map<Reason, string>([
  [
    'conflict',
    'A conflict runs in addition to the message that was handled under its key, with another idempotency key.',
  ],
  ['abandoned', 'If the interrupted run had its effect, a retry repeats it.'],
  ['tooOld', 'If the document has already applied the event, a retry applies it again.'],
]);

/** How the retry of a dead letter can repeat an effect; `undefined` if it cannot. */
export const repeatOf = (reason: Reason): string | undefined => repeats.get(reason);

/**
 * Whether a retry leaves the selected dead letters of a reason alone. An id, a group and a reason
 * all name the operator's choice, and so did the earlier request of a retry.
 */
export const isLeftByRetry = (of: DeadLetterSelection | CauseRange, reason: Reason): boolean =>
  repeats.has(reason) &&
  'query' in of &&
  of.id === undefined &&
  of.query.reason === undefined &&
  of.query.state === 'dead';

export const whyLeftByRetry = (reason: Reason): string =>
  `its retry can repeat an effect; select it by its id, or by the reason ${reason}`;
