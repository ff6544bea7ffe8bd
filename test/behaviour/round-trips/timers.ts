import { system } from '../../../src/shared/core/time.ts';
import { overrideSystemClock } from '../../support/time/patient-system.ts';
import type { Gate } from './gate.ts';

// Time stands still, so that no poll, renewal or timeout adds a round trip on a busy machine.

const { after } = system.clock;
const monotonicMs = () => 0;

/**
 * Stops all timers, for measuring a publisher. The background relay waits for a timer, so it then
 * cannot compete with the publish call for the outbox entries.
 */
export function stopAllTimers(): void {
  overrideSystemClock({ monotonicMs, after: () => () => {} });
}

/**
 * Stops timers longer than 1 ms, for measuring a consumer. The consumer uses shorter timers to
 * yield, so those still fire, and `gate` waits for them.
 */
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
