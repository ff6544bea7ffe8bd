import type { Clock } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';

/**
 * The clock of one cell in one worker. Its leases and store timeouts end only when the test moves
 * it.
 */
export type CellClock = Clock & {
  /** Moves the clock and fires the timers that are due. */
  advance(ms: number): void;
  /** Moves the clock and fires no timer, as a thawed process sees it before its timers have run. */
  jump(ms: number): void;
};

/**
 * The toolkit's back-off pauses are at most this long. Leases, renewals and store timeouts are
 * longer.
 */
const longestBackOffMs = 10_000;
/** A back-off only spaces out attempts, so it ends by itself, after this much real time at most. */
const realBackOffMs = 100;

export function cellClock(): CellClock {
  const timers = new Set<{ readonly dueAtMs: number; readonly run: () => void }>();
  let elapsedMs = 0;
  return {
    nowMs: () => system.clock.nowMs() + elapsedMs,
    monotonicMs: () => elapsedMs,
    after(delayMs, run) {
      if (delayMs <= longestBackOffMs)
        return system.clock.after(Math.min(delayMs, realBackOffMs), run);
      const timer = { dueAtMs: elapsedMs + delayMs, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    advance(ms) {
      elapsedMs += ms;
      const due = [...timers]
        .filter(({ dueAtMs }) => dueAtMs <= elapsedMs)
        .sort((left, right) => left.dueAtMs - right.dueAtMs);
      for (const timer of due) if (timers.delete(timer)) timer.run();
    },
    jump(ms) {
      elapsedMs += ms;
    },
  };
}
