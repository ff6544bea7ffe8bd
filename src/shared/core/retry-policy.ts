import { exponentialBackOff } from './back-off.ts';
import { failedDeadLetter, failureBehind, type Verdict, waitOf, withWait } from './delivery.ts';
import { waitFor } from './wait.ts';

export type RetryPolicy = {
  /** The maximum number of attempts, including the first. 0 means unlimited. */
  readonly attempts: number;
  readonly minMs: number;
  readonly maxMs: number;
};

/** Used when a message without a retry policy needs a back-off. */
export const defaultBackOff: RetryPolicy = { attempts: 0, minMs: 1_000, maxMs: 600_000 };

const jitter = 1.25;

/**
 * Exponential back-off: `minMs`, doubled after each failure, plus up to 25% jitter, within the policy's limits.
 * @param random from 0 to 1
 */
export function backOffAfter({ minMs, maxMs }: RetryPolicy, failures: number, random: number): number {
  // A policy that starts at 0 still grows.
  // Protection: the back-off doubles.
  const doubledMs = failures === 1 ? minMs : exponentialBackOff(failures - 1, Math.max(minMs, 1));
  const mostMs = Math.min(doubledMs * jitter, maxMs);
  const leastMs = Math.max(minMs, mostMs / jitter);
  return leastMs + (mostMs - leastMs) * random;
}

export const isFailure = (verdict: Verdict): boolean => verdict.kind === 'nack' && verdict.reason === 'failed';

/** Adds the back-off to a failure. A longer wait that the handler asked for stays. */
export const withBackOff = (policy: RetryPolicy | undefined, verdict: Verdict, attempt: number, random: number): Verdict =>
  policy && isFailure(verdict)
    ? withWait(verdict, waitFor(Math.max(backOffAfter(policy, attempt, random), waitOf(verdict)?.forMs ?? 0)))
    : verdict;

/** What a failure means outside of a stream: a back-off, or after the last attempt a dead letter. */
export function decideRetry(policy: RetryPolicy | undefined, verdict: Verdict, attempt: number, random: number): Verdict {
  // Protection: a message gets all of its attempts.
  const isLast = policy !== undefined && policy.attempts > 0 && attempt >= policy.attempts;
  if (isLast && isFailure(verdict)) return failedDeadLetter('attempts', `${attempt} attempts failed`, failureBehind(verdict));
  return withBackOff(policy, verdict, attempt, random);
}
