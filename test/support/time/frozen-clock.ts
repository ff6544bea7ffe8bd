import type { Clock } from '../../../src/shared/core/ports.ts';

/**
 * A clock that goes on while the process is frozen: no timer runs meanwhile, and what came in is
 * read before any does.
 */
export function freezingClock(clock: Clock): Clock & { freeze(forMs: number): void } {
  let frozenMs = 0;
  return {
    nowMs: () => clock.nowMs() + frozenMs,
    monotonicMs: () => clock.monotonicMs() + frozenMs,
    after: (delayMs, run) => clock.after(delayMs, run),
    freeze(forMs) {
      frozenMs += forMs;
    },
  };
}
