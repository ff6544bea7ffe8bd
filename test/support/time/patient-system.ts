import { onTestFinished } from 'vitest';
import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import type { Clock, System } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';
import { hangMs } from './until.ts';

const realClock: Clock = { ...system.clock };
/**
 * The toolkit's pauses between retries are shorter than this, and its default timeouts are at least
 * this long.
 */
const shortestTimeoutMs = 2_000;
const stretchedFrom =
  (fromMs: number): Clock['after'] =>
  (delayMs, run, options) =>
    realClock.after(delayMs < fromMs ? delayMs : Math.max(delayMs, hangMs), run, options);

/**
 * Wraps a system so that timers of at least `fromMs`, which are timeouts, expire only in a hang.
 * Shorter timers run in real time. The current time still comes from `base`.
 */
export const patient = (base: System, fromMs = shortestTimeoutMs): System => ({
  ...base,
  clock: {
    nowMs: () => base.clock.nowMs(),
    monotonicMs: () => base.clock.monotonicMs(),
    after: stretchedFrom(fromMs),
    afterTurn: (run) => void setImmediate(run),
  },
});

/** The real system, for tests in which no timeout is meant to expire. */
export const patientSystem: System = patient(system);

/**
 * Replaces methods of the system clock, until the test ends or calls the result. A spy would record
 * every timer's callback, and so keep each store call of the test in memory.
 */
export function overrideSystemClock(methods: Partial<Clock>): () => void {
  const restore = () => void Object.assign(system.clock, realClock);
  Object.assign(system.clock, methods);
  onTestFinished(restore);
  return restore;
}

/**
 * For code that takes no clock as an argument: timeouts on the system clock expire only in a hang,
 * until the test ends or calls the result.
 */
export function stretchSystemTimeouts(fromMs = shortestTimeoutMs): () => void {
  return overrideSystemClock({ after: stretchedFrom(fromMs) });
}

/**
 * For code that takes no clock as an argument: until the test ends, the system clock's timers and
 * durations follow manual time.
 */
export function takeOverSystemTimers(): ManualTime {
  const time = manualTime();
  overrideSystemClock({ after: time.after, monotonicMs: time.monotonicMs });
  return time;
}
