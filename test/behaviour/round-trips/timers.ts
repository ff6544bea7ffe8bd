import { system } from '../../../src/shared/core/time.ts';
import { overrideSystemClock } from '../../support/time/patient-system.ts';
import type { Gate } from './gate.ts';

// Time stands still, so that no poll, renewal or timeout adds a round trip on a busy machine.

const { after } = system.clock;
const monotonicMs = () => 0;

/** For a publisher. Its background relay, which would compete for the entries, waits for a timer. */
export function stopAllTimers(): void {
  overrideSystemClock({ monotonicMs, after: () => () => {} });
}

/** For a consumer, which yields with timers of up to 1 ms. The gate waits for those timers. */
export function stopLongTimers(gate: Gate): void {
  overrideSystemClock({
    monotonicMs,
    after(delayMs, run) {
      if (delayMs > 1) return () => {};
      const { promise, resolve } = Promise.withResolvers<void>();
      gate.waitFor(promise);
      const cancel = after(delayMs, () => {
        resolve();
        run();
      });
      return () => {
        resolve();
        cancel();
      };
    },
  });
}
