import pg from 'pg';
import { onTestFinished } from 'vitest';
import { system, untilClose } from '../../../../src/shared/core/time.ts';
import { renewEveryMs } from '../../../../src/shared/dedup/decide-units.ts';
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
  // Drops the timers that renew leases. The timer of a delayed nack can have the same duration, so
  // the option `untilClose` tells the two apart.
  const unlessRenewal: typeof after = (delayMs, run, options) =>
    options === untilClose && Math.abs(delayMs - renewEveryMs) < 0.001
      ? () => {}
      : after(delayMs, run, options);
  const restore = overrideSystemClock({ monotonicMs: () => nowMs });
  // Test setup assigns `clock.after` whenever it connects, to stretch the timeouts. The setter
  // keeps `unlessRenewal` in front of the assigned function.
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

/** A client class for a pool's `Client` option, and the round trips of all its instances. */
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
