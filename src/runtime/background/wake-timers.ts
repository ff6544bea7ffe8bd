import { textOf } from '../../shared/core/errors.ts';
import type { RuntimeContext } from '../context/context.ts';

export type WakeTimers = ReturnType<typeof startWakeTimers>;

/** This finds what other processes have stored. */
const passEveryMs = 60_000;

/**
 * Wakes a receiver in a process that always has CPU, which then needs neither a queue nor a
 * schedule.
 */
export function startWakeTimers(
  { system: { clock }, log }: Pick<RuntimeContext, 'system' | 'log'>,
  wake: () => Promise<unknown>,
) {
  const timers = new Map<number | 'periodic', () => void>();
  let isStopped = false;

  const set = (key: number | 'periodic', delayMs: number) => {
    if (isStopped || timers.has(key)) return;
    const ring = async () => {
      timers.delete(key);
      await wake().catch((error: unknown) =>
        log.warn(
          { reason: textOf(error) },
          'background pass of a receiver failed; it will be retried',
        ),
      );
      if (key === 'periodic') set(key, passEveryMs);
    };
    timers.set(
      key,
      clock.after(delayMs, () => void ring()),
    );
  };

  return {
    begin: () => set('periodic', 0),
    /** The periodic pass sets the timers of later times. */
    at: (atMs: number, nowMs: number) =>
      atMs - nowMs <= 2 * passEveryMs ? set(atMs, atMs - nowMs) : undefined,
    stop(): void {
      isStopped = true;
      for (const cancel of timers.values()) cancel();
    },
  };
}
