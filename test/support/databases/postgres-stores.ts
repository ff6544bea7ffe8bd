import { randomUUID } from 'node:crypto';
import type pg from 'pg';
import { onTestFinished } from 'vitest';
import { type PostgresOptions, postgres } from '../../../src/entry/postgres.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { patientSystem } from '../time/patient-system.ts';
import { marksInPostgres } from './old-marks.ts';
import { schemaOf, testPool } from './postgres-schemas.ts';

const silent: Log = { debug() {}, info() {}, warn() {}, error() {} };

export const newSchema = (): string => schemaOf(randomUUID());

/**
 * Opens a store without creating its schema or sending any query. The store is closed after the
 * test.
 */
export function unmigratedStore(
  options: PostgresOptions,
  pool: pg.Pool = testPool(),
  system = patientSystem,
) {
  const store = postgres(pool, { pollMs: 20, ...options }).openStore({ system, log: silent });
  onTestFinished(() => store.close());
  return store;
}

/** An empty store in a new schema, which also has a table `effects` for the user's writes. */
export async function emptyStore(options: PostgresOptions = {}, pool: pg.Pool = testPool()) {
  const schema = options.schema ?? newSchema();
  const store = unmigratedStore({ schema, ...options }, pool);
  await store.migrate?.();
  await testPool().query(`create table ${schema}.effects (id text primary key)`);
  return { store, schema, ...effectsIn(schema) };
}

export const effectsIn = (schema: string) => ({
  write: (client: Pick<pg.PoolClient, 'query'>, id: string) =>
    client.query(`insert into ${schema}.effects values ($1)`, [id]),
  plantMark: marksInPostgres(testPool(), schema),
  isWritten: async (id: string) =>
    (await testPool().query(`select from ${schema}.effects where id = $1`, [id])).rowCount === 1,
});
