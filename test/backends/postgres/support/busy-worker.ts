import pg from 'pg';
import { onTestFinished } from 'vitest';
import { system, untilClose } from '../../../../src/shared/core/time.ts';
import { renewEveryMs } from '../../../../src/shared/dedup/decide-deferral.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { overrideSystemClock } from '../../../support/time/patient-system.ts';

/**
 * Stops the clock by which a worker judges its load, and the timers that renew its leases. A worker
 * then stays busy after 30 commits, however slow the machine is.
 */
export function stopRenewals(): void {
  const { clock } = system;
  const nowMs = clock.monotonicMs();
  let { after } = clock;
  // The delay of a nack can have the same length, but does not last until the close.
  const unlessRenewal: typeof after = (delayMs, run, options) =>
    options === untilClose && Math.abs(delayMs - renewEveryMs) < 0.001
      ? () => {}
      : after(delayMs, run, options);
  const restore = overrideSystemClock({ monotonicMs: () => nowMs });
  // Each connection of a test replaces this method, to stretch its timeouts.
  Object.defineProperty(clock, 'after', {
    get: () => unlessRenewal,
    set(next) {
      after = next;
    },
  });
  onTestFinished(() => {
    Object.defineProperty(clock, 'after', { value: after, writable: true });
    restore();
  });
}

/** A class for a pool's `Client`, and the round trips of all its instances. */
export function recordedClients() {
  const sent: string[] = [];
  class Client extends pg.Client {
    override query(...call: never[]): never {
      sent.push(statementIn(call).text);
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  return { Client, sent };
}
