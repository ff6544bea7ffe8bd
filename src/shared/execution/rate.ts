import type { Clock } from '../core/ports.ts';
import type { SharedRate } from './shared-rate.ts';

/**
 * The most timer lateness that is compensated for. Without compensation, high rates would not be
 * reached.
 */
const catchUpMs = 5;
const never = Number.POSITIVE_INFINITY;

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
 * @param shared each start also needs one that this worker has reserved
 * @param leadMs see `SharedRate.startsFor`
 */
export function createRate(clock: Clock, perSecond: number, shared?: SharedRate, leadMs = 0) {
  const intervalMs = 1_000 / perSecond;
  const starts = { slotAtMs: Number.NEGATIVE_INFINITY, recent: [] as number[] };
  const waiters = new Set<() => void>();
  let cancel: (() => void) | undefined;
  let onStart = () => {};
  const reserved = shared?.startsFor(leadMs, () => startDue(0));

  const ownLeftMs = () => Math.max(nextStartAtMs(starts, perSecond) - clock.monotonicMs(), 0);
  const leftMs = () => Math.max(ownLeftMs(), reserved?.leftMs() ?? 0);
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
      reserved?.take();
      waiter();
    }
    if (waiters.size > 0) {
      const inMs = Math.min(leftMs(), reserved?.ask(waiters.size) ?? never);
      if (inMs < never) cancel ??= clock.after(Math.ceil(inMs), () => startDue(catchUpMs));
    }
    onStart();
  };

  return {
    perSecond,
    /** How many calls may prepare for their start: about as many as start in this worker's next second. */
    ahead: () => (perSecond < 1 ? 1 : Math.ceil(shared?.lastCount() ?? perSecond) + 1),
    waitMs() {
      const firstMs = leftMs();
      // Only a call that waits makes a worker reserve starts.
      return (firstMs < never ? firstMs : ownLeftMs()) + waiters.size * intervalMs;
    },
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
