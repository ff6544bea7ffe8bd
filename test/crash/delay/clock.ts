import type { Clock } from '../../../src/shared/core/ports.ts';
import { startAtMs } from './plan.ts';

export type WorkerClock = Clock & {
  /** Moves monotonic time forward and runs the timeouts that are due by then. */
  advance(ms: number): void;
};

/**
 * The library's backoffs between retries are at most this long. Its timeouts and lease renewals are
 * longer here.
 */
const longestBackoffMs = 5_000;

/**
 * A clock that stands still, so that no lease or timeout of a worker ends because the machine is
 * slow. Backoffs take no time.
 */
export function workerClock(): WorkerClock {
  let elapsedMs = 0;
  const timeouts = new Set<{ readonly dueAtMs: number; readonly run: () => void }>();
  return {
    nowMs: () => startAtMs + elapsedMs,
    monotonicMs: () => elapsedMs,
    after(delayMs, run) {
      if (delayMs <= longestBackoffMs) {
        const immediate = setImmediate(run);
        return () => clearImmediate(immediate);
      }
      const timeout = { dueAtMs: elapsedMs + delayMs, run };
      timeouts.add(timeout);
      return () => void timeouts.delete(timeout);
    },
    advance(ms) {
      elapsedMs += ms;
      for (const timeout of [...timeouts])
        if (timeout.dueAtMs <= elapsedMs && timeouts.delete(timeout)) timeout.run();
    },
  };
}
