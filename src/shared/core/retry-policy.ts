import { exponentialBackOff } from './back-off.ts';
import type { Verdict } from './delivery.ts';

export type BackOff = { readonly minMs: number; readonly maxMs: number };

export type RetryPolicy = BackOff & {
  /** The maximum number of attempts, including the first. 0 means unlimited. */
  readonly attempts: number;
};

/** Its attempts last about twelve hours. */
export const defaultRetry: RetryPolicy = { attempts: 25, minMs: 1_000, maxMs: 3_600_000 };

/** For a wait that is not the back-off of a retry policy. */
export const defaultBackOff: BackOff = { minMs: 1_000, maxMs: 600_000 };

const jitter = 1.25;

/**
 * Exponential back-off: `minMs`, doubled after each failure, plus up to 25% jitter, within the
 * policy's limits.
 * @param random from 0 to 1
 */
export function backOffAfter({ minMs, maxMs }: BackOff, failures: number, random: number): number {
  // A policy that starts at 0 still grows.
  // Protection: the back-off doubles.
  const doubledMs = failures === 1 ? minMs : exponentialBackOff(failures - 1, Math.max(minMs, 1));
  const mostMs = Math.min(doubledMs * jitter, maxMs);
  const leastMs = Math.max(minMs, mostMs / jitter);
  return leastMs + (mostMs - leastMs) * random;
}

export const isFailure = (verdict: Verdict): boolean =>
  verdict.kind === 'nack' && verdict.reason === 'failed';
