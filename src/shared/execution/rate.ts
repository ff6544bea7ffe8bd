import type { Clock } from '../core/ports.ts';

/**
 * The most timer lateness that is compensated for. Without compensation, high rates would not be
 * reached.
 */
const catchUpMs = 5;

/**
 * `slotAtMs`: when the next start is due by even spacing. `recent`: the timestamps of the last
 * starts, as many as a second allows, oldest first.
 */
type Starts = { readonly slotAtMs: number; readonly recent: readonly number[] };

/**
 * Starts are evenly spaced, and making up for late timers never puts more of them into a second
 * than the rate allows.
 */
function nextStartAtMs({ slotAtMs, recent }: Starts, perSecond: number): number {
  const count = Math.ceil(perSecond);
  return Math.max(
    slotAtMs,
    (recent.at(-count) ?? Number.NEGATIVE_INFINITY) + (count * 1_000) / perSecond,
  );
}

/**
 * Starts handlers at a fixed rate, first come, first served. Unused time does not accumulate, so
 * there are no bursts.
 */
export function createRate(clock: Clock, perSecond: number) {
  const intervalMs = 1_000 / perSecond;
  const starts = { slotAtMs: Number.NEGATIVE_INFINITY, recent: [] as number[] };
  const waiters = new Set<() => void>();
  let cancel: (() => void) | undefined;
  let onStart = () => {};

  const leftMs = () => Math.max(nextStartAtMs(starts, perSecond) - clock.monotonicMs(), 0);
  const record = (graceMs: number) => {
    const nowMs = clock.monotonicMs();
    starts.slotAtMs = Math.max(starts.slotAtMs, nowMs - graceMs) + intervalMs;
    if (starts.recent.push(nowMs) > Math.ceil(perSecond)) starts.recent.shift();
  };
  const stopTimer = () => {
    cancel?.();
    cancel = undefined;
  };
  const startDue = (graceMs: number) => {
    stopTimer();
    for (const waiter of waiters) {
      // Protection: each handler call waits for the rate limit.
      if (leftMs() > 0) break;
      waiters.delete(waiter);
      record(graceMs);
      waiter();
    }
    if (waiters.size > 0) cancel ??= clock.after(Math.ceil(leftMs()), () => startDue(catchUpMs));
    onStart();
  };

  return {
    perSecond,
    waitMs: () => leftMs() + waiters.size * intervalMs,
    onStart(listener: () => void) {
      onStart = listener;
    },
    /**
     * Calls `start` when the rate allows it, synchronously if possible.
     * @returns a function that gives up waiting
     */
    acquire(start: () => void): () => void {
      waiters.add(start);
      if (!cancel) startDue(0);
      return () => {
        if (waiters.delete(start) && waiters.size === 0) stopTimer();
      };
    },
  };
}
