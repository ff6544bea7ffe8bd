import { onTestFinished } from 'vitest';
import type { Driver } from '../../../../src/shared/backends/postgres/connection/driver.ts';
import { poolDriver } from '../../../../src/shared/backends/postgres/connection/pool.ts';
import { settingsOf } from '../../../../src/shared/backends/postgres/options.ts';
import { postgresStore } from '../../../../src/shared/backends/postgres/store.ts';
import type { System } from '../../../../src/shared/core/ports.ts';
import { system as realSystem } from '../../../../src/shared/core/time.ts';
import { silentLog as log } from '../../../../src/testing/doubles.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';

/**
 * Opens stores that use a simulated clock and a real Postgres schema. The stores share connections,
 * and count their reads.
 */
export async function virtualPostgres(schema: string) {
  const settings = settingsOf({ schema, pollMs: 10_000 });
  const real = poolDriver(newPool(), settings, { system: realSystem, log });
  const listener = (await testPool().connect()).setMaxListeners(0);
  await listener.query(`LISTEN ${schema}`);
  onTestFinished(() => real.close().then(() => listener.release(true)));
  const calls: Promise<unknown>[] = [];
  const tracked = <T>(call: Promise<T>) => {
    calls.push(call);
    return call;
  };
  let reads = 0;
  const driver: typeof real = {
    ...real,
    query(statement) {
      if (!/\b(INSERT|UPDATE|DELETE)\b/.test(statement.text)) reads += 1;
      return tracked(real.query(statement));
    },
    transaction: (...call) => tracked(real.transaction(...call)),
    listen: (_, onPayload) => void listener.on('notification', ({ payload }) => onPayload(payload)),
  };
  return {
    reads: () => reads,
    openStore: (system: System) =>
      postgresStore(driver as Driver, settings, {
        system,
        log,
        simulatedNowMs: system.clock.nowMs,
      }),
    /** Waits until every statement has its response, and every notification has arrived. */
    async idle() {
      while (calls.length > 0) {
        await Promise.allSettled(calls.splice(0));
        await listener.query('');
        await new Promise(setImmediate);
      }
    },
  };
}
