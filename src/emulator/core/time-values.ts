// Validates the arguments of a manual clock, which tests in plain JavaScript call without types.

/**
 * Converts a value to ms as `0 + value` does, or returns `NaN` if that gives no number. This
 * accepts the times and durations of libraries such as Luxon, and rejects a string or a `Date`.
 */
export function addedMsOf(value: unknown): number {
  try {
    const sum: unknown = 0 + (value as number);
    return typeof sum === 'number' ? sum : Number.NaN;
  } catch {
    return Number.NaN;
  }
}

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 40));
  if (typeof value === 'bigint') return `${value}n`;
  if (Object(value) !== value) return String(value);
  return value instanceof Date ? 'a Date' : 'an object';
}

/** The ms that `advance` adds to a clock; `Infinity` runs every timer. @throws Error */
export function stepMsOf(step: unknown): number {
  const stepMs = addedMsOf(step);
  if (stepMs >= 0) return stepMs;
  if (stepMs < 0)
    throw new Error(
      `advance: the step is ${stepMs}, and manual time never goes back. Pass an earlier start to manualTime, or resetTime: true to useEmulator; for a time that may have passed, use Math.max(step, 0)`,
    );
  throw new Error(`advance: the step is ${shown(step)}; it must be a number of ms`);
}

/**
 * The time or delay of a timer. A timer at `NaN` would keep every later timer from running.
 * @throws Error
 */
export function timerMsOf(call: 'at' | 'after', value: unknown): number {
  const ms = addedMsOf(value);
  if (!Number.isNaN(ms)) return ms;
  throw new Error(
    call === 'at'
      ? `time.at: the time is ${shown(value)}; it must be a number of ms since 1970`
      : `time.after: the delay is ${shown(value)}; it must be a number of ms`,
  );
}
