import type { Clock } from '../../../src/shared/core/ports.ts';

/**
 * In the toolkit, shorter timers are pauses between attempts. Timers of this length or more are
 * timeouts and lease renewals.
 */
export const shortestTimeoutMs = 5_000;

/**
 * A clock whose pauses end in the next turn of the event loop, so that code can retry while manual
 * time stands still.
 */
export const withoutPauses = (clock: Clock): Clock => ({
  nowMs: () => clock.nowMs(),
  monotonicMs: () => clock.monotonicMs(),
  after(delayMs, run) {
    if (delayMs >= shortestTimeoutMs) return clock.after(delayMs, run);
    const turn = setImmediate(run);
    return () => clearImmediate(turn);
  },
});

/**
 * A clock that counts its pending timers, so that a test can wait for code to set or cancel one
 * before it advances manual time.
 */
export function countingTimers(clock: Clock): Clock & { pendingTimers(): number } {
  const pending = new Set<() => void>();
  return {
    nowMs: () => clock.nowMs(),
    monotonicMs: () => clock.monotonicMs(),
    after(delayMs, run) {
      const cancel = clock.after(delayMs, () => {
        pending.delete(cancel);
        run();
      });
      pending.add(cancel);
      return () => {
        pending.delete(cancel);
        cancel();
      };
    },
    pendingTimers: () => pending.size,
  };
}
