import type { PoolClient } from 'pg';
import { postgres } from '../../../src/entry/postgres.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { Driver, Session } from '../../../src/shared/backends/postgres/connection/driver.ts';
import { poolDriver } from '../../../src/shared/backends/postgres/connection/pool.ts';
import { sqlState, sqlStateOf } from '../../../src/shared/backends/postgres/decide.ts';
import { migrationScript } from '../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { settingsOf } from '../../../src/shared/backends/postgres/options.ts';
import { lockTimeoutMs } from '../../../src/shared/backends/postgres/server.ts';
import { postgresStore } from '../../../src/shared/backends/postgres/store.ts';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import { pause } from '../../../src/shared/core/time.ts';
import { createSemaphore } from '../../../src/shared/execution/semaphore.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { createDocuments, documentsClient } from '../../../tools/simulate/fakes/firestore.ts';
import { dropSchemas, newPool } from '../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../support/databases/postgres-stores.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import type { Process, Timeline } from './timeline.ts';

type Connection = {
  readonly store: Store<unknown>;
  /** Ends the open transactions, as the death of a process does. */
  disconnect(): Promise<unknown>;
};
export type Connect = (system: System, request: Process['request']) => Connection;

export type TestDatabase = {
  /** The settings that select this database: for `connect`, and for a deployed function. */
  readonly options: object;
  readonly variables: Record<string, string>;
  /** Removes all records. */
  reset(time: Timeline): Promise<Connect>;
  close(): Promise<void>;
};

/** The real Firestore store, on the simulator's documents in memory. */
export const openFirestore = async (): Promise<TestDatabase> => ({
  options: {},
  variables: {},
  async reset(time) {
    const documents = createDocuments(time.nowMs);
    return ({ clock }, request) => {
      const client = documentsClient(documents, {
        call: (_, apply) => request(apply),
        pause: (ms) => pause(clock, ms),
        here: (run) => void clock.after(0, run),
      });
      return { store: firestoreStore(client, clock) as Store<unknown>, disconnect: async () => {} };
    };
  },
  close: async () => {},
});

/** The real Postgres store on a real server. Notifications arrive in real time, so they are off. */
export async function openPostgres(): Promise<TestDatabase> {
  const schema = newSchema();
  const pool = newPool({ idleTimeoutMillis: 0 });
  const settings = settingsOf({ schema, listen: false, pollMs: 30_000 });
  const real = poolDriver(pool, settings, { system: patientSystem, log: silentLog });
  await pool.query(migrationScript(schema));
  const { rows } = await pool.query(
    "select tablename from pg_tables where schemaname = $1 and tablename not like 'schema%'",
    [schema],
  );
  // Autovacuum starts in real time. Its locks can outlast a lock timeout, and it changes query plans.
  for (const { tablename } of rows)
    await pool.query(`alter table ${schema}.${tablename} set (autovacuum_enabled = false)`);
  return {
    options: { database: postgres(pool, { schema }) },
    variables: { STORE: 'postgres', DATABASE_URL: String(pool.options.connectionString) },
    async reset(time) {
      await pool.query(rows.map(({ tablename }) => `delete from ${schema}.${tablename}`).join(';'));
      return (system, request) => {
        const driver = serialDriver(real, system, request);
        const parts = { system, log: silentLog, simulatedNowMs: time.nowMs };
        const store = postgresStore(driver, settings, parts) as Store<unknown>;
        return { store, disconnect: driver.close };
      };
    },
    close: () => real.close().then(dropSchemas),
  };
}

/**
 * Wraps the Postgres driver so that the test's scheduler runs its round trips one at a time,
 * including BEGIN and COMMIT.
 */
function serialDriver(
  real: Driver<PoolClient>,
  { clock }: System,
  request: Process['request'],
): Driver<PoolClient> {
  const rollbacks: (() => Promise<unknown>)[] = [];
  const serialSession = (session: Session<PoolClient>): Session<PoolClient> => ({
    ...session,
    query: (statement) => request(() => session.query(statement)),
    script: (text) => request(() => session.script(text)),
  });
  return {
    async query(statement) {
      try {
        return await request(() => real.query(statement));
      } catch (error) {
        // Requests run one at a time, so a lock's holder cannot continue while another request
        // waits for the lock. Every lock wait therefore times out, and takes that long on the
        // test's clock.
        if (sqlStateOf(error) === sqlState.lockNotAvailable) await pause(clock, lockTimeoutMs);
        throw error;
      }
    },
    async transaction(owner, work, beginning) {
      const commands = (await beginning?.opening?.('NULL')) ?? [];
      const begun = Promise.withResolvers<Session<PoolClient>>();
      const worked = Promise.withResolvers<unknown>();
      const holdOpen = (session: Session<PoolClient>) => {
        begun.resolve(session);
        return worked.promise;
      };
      const { session, ended } = await request(async () => {
        const ended = real.transaction(owner, holdOpen, { ...beginning, opening: () => commands });
        ended.catch(begun.reject);
        return { session: await begun.promise, ended };
      });
      rollbacks.push(() => {
        worked.reject(new Error('the process has died'));
        return ended;
      });
      const result = work(serialSession(session));
      await Promise.allSettled([result]);
      await request(() => {
        worked.resolve(result);
        return ended;
      });
      return result;
    },
    handlerSlots: createSemaphore(9),
    listen() {},
    close: async () => void (await Promise.allSettled(rollbacks.map((rollBack) => rollBack()))),
  };
}
