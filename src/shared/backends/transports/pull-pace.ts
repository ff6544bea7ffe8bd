import type { Clock } from '../../core/ports.ts';

/**
 * A limit on handler starts. It is enforced directly in front of the handler; a pull reads it so as
 * not to begin work that would only wait there.
 */
export type Pace = {
  readonly perSecond: number;
  /** The maximum number of slots in use outside a handler. */
  ahead(): number;
  /** How many handlers are running. */
  running(): number;
  /** How long one more handler would have to wait for its start. */
  waitMs(): number;
  /** Sets the function that is called after each start. */
  onStart(listener: () => void): void;
};

/**
 * Work begins this long before its handler may start: enough for the store calls, while keeping
 * leases and transactions short.
 */
const leadMs = 1_000;

/**
 * Decides when a pull with a rate may begin more work.
 * @param wake called when the answer may have changed
 */
export function createPullGate(pace: Pace, clock: Clock, wake: () => void) {
  let cancel: (() => void) | undefined;
  pace.onStart(wake);
  return {
    /** @param taken the number of slots in use */
    admits: (taken: number): boolean =>
      taken - pace.running() < pace.ahead() && pace.waitMs() <= leadMs,
    /** Whether a handler could start now, and none is about to. */
    isUnused: (taken: number): boolean => taken <= pace.running() && pace.waitMs() <= 0,
    /** Schedules a wake-up for when the rate next allows work, or cancels it. */
    watch(hasWork: boolean): void {
      const waitMs = hasWork ? pace.waitMs() : 0;
      cancel?.();
      cancel =
        waitMs > 0
          ? clock.after(Math.ceil(waitMs > leadMs ? waitMs - leadMs : waitMs), wake)
          : undefined;
    },
  };
}
