import type { Clock } from '../../../src/shared/core/ports.ts';

/**
 * A clock that simulates a frozen process. `freeze` advances the time without firing timers, so the
 * process handles pending input before any timer runs.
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
