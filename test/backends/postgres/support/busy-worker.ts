import pg from 'pg';
import { onTestFinished, vi } from 'vitest';
import { system } from '../../../../src/shared/core/time.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';

/**
 * Stops the clock by which a worker judges its load, and the timers that renew its leases. A worker
 * then stays busy after 30 commits, however slow the machine is.
 */
export function stopRenewals(): void {
  const { clock } = system;
  const [nowMs, after] = [clock.monotonicMs(), clock.after];
  vi.spyOn(clock, 'monotonicMs').mockReturnValue(nowMs);
  vi.spyOn(clock, 'after').mockImplementation((delayMs, ...rest) =>
    Math.abs(delayMs - 1_000) < 0.001 ? () => {} : after(delayMs, ...rest),
  );
  onTestFinished(() => void vi.restoreAllMocks());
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
