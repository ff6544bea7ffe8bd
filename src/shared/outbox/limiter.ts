import { errorCodeOf } from '../core/errors.ts';
import type { Clock } from '../core/ports.ts';

type Waiting = PromiseWithResolvers<void> & { readonly sinceMs: number };

/**
 * Runs at most `most` calls of a store at a time, in the order in which they came. A call's own
 * timeout starts only when it runs.
 *
 * If a call fails and none has succeeded for `timeoutMs`, the store is down. Then the calls that
 * have waited as long fail with the same error, instead of timing out one batch after the other.
 */
export function createLimiter(clock: Pick<Clock, 'monotonicMs'>, most: number, timeoutMs: number) {
  const waiting: Waiting[] = [];
  let running = 0;
  let succeededAtMs = Number.NEGATIVE_INFINITY;

  const failOverdue = (error: unknown): void => {
    const overdueMs = clock.monotonicMs() - timeoutMs;
    if (succeededAtMs > overdueMs) return;
    const recent = waiting.findIndex(({ sinceMs }) => sinceMs > overdueMs);
    for (const { reject } of waiting.splice(0, recent === -1 ? waiting.length : recent))
      reject(error);
  };

  return async <T>(call: () => Promise<T>): Promise<T> => {
    if (running < most) running += 1;
    else {
      const turn = { ...Promise.withResolvers<void>(), sinceMs: clock.monotonicMs() };
      waiting.push(turn);
      await turn.promise;
    }
    try {
      const result = await call();
      succeededAtMs = clock.monotonicMs();
      return result;
    } catch (error) {
      if (errorCodeOf(error) === 'STORE_UNAVAILABLE') failOverdue(error);
      throw error;
    } finally {
      const next = waiting.shift();
      if (next) next.resolve();
      else running -= 1;
    }
  };
}
