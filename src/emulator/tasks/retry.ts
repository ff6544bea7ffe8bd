export type RetryPolicy = {
  /** Includes the first attempt; -1 for no limit. */
  readonly maxAttempts: number;
  /** Measured from the first attempt; 0 for no limit. */
  readonly maxRetryMs: number;
  readonly minBackoffMs: number;
  readonly maxBackoffMs: number;
  readonly maxDoublings: number;
};

/** An overloaded target's request to back off. `retryAfterMs` is 0 without a Retry-After header. */
export type Overload = { readonly retryAfterMs: number };

export type FailedTask = {
  readonly attempts: number;
  readonly createdAtMs: number;
  readonly firstAttemptAtMs: number;
  readonly nowMs: number;
  readonly overload?: Overload | undefined;
};

/** Cloud Tasks keeps no task longer than this. */
const taskLifeMs = 31 * 86_400_000;

/**
 * Caps the exponent. Any positive back-off has reached its maximum by then, and a back-off of 0 is
 * not multiplied by Infinity.
 */
const maxExponent = 1_000;

/**
 * The delay before a retry (the first is 1). It doubles `maxDoublings` times, and then grows
 * linearly up to `maxBackoffMs`.
 */
export function backoffMs(
  retry: number,
  { minBackoffMs, maxBackoffMs, maxDoublings }: RetryPolicy,
): number {
  const doublings = Math.min(retry - 1, maxDoublings, maxExponent);
  const steps = Math.max(retry - maxDoublings, 1);
  return Math.min(minBackoffMs * 2 ** doublings * steps, maxBackoffMs);
}

/**
 * Decides whether to retry a task after a failed attempt. Retries end when both the attempts and
 * the retry duration are used up, or at the task's maximum age.
 */
export function decideRetry(
  task: FailedTask,
  policy: RetryPolicy,
): { kind: 'retry'; waitMs: number } | { kind: 'exhausted' } {
  const attemptsUsed = policy.maxAttempts !== -1 && task.attempts >= policy.maxAttempts;
  const timeUsed =
    policy.maxRetryMs === 0 || task.nowMs - task.firstAttemptAtMs >= policy.maxRetryMs;
  const waitMs = waitAfter(task, policy);
  if ((attemptsUsed && timeUsed) || task.nowMs + waitMs - task.createdAtMs >= taskLifeMs)
    return { kind: 'exhausted' };
  return { kind: 'retry', waitMs };
}

/**
 * The delay before the next attempt. After an overload, the service uses a "higher" back-off, and
 * documents no curve. The emulator uses the next back-off step or Retry-After, whichever is longer,
 * up to `maxBackoffMs`.
 */
function waitAfter({ attempts, overload }: FailedTask, policy: RetryPolicy): number {
  if (!overload) return backoffMs(attempts, policy);
  return Math.min(
    Math.max(backoffMs(attempts + 1, policy), overload.retryAfterMs),
    policy.maxBackoffMs,
  );
}
