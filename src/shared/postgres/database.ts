import type { Pool, PoolClient } from 'pg';
import { checkValue, is } from '../core/option-checks.ts';
import type { Database } from '../store/database.ts';
import { type PostgresOptions, settingsOf } from './options.ts';
import { poolDriver } from './pool.ts';
import { postgresStore } from './store.ts';

const poolRule = is.having('a Pool of the package pg, such as new pg.Pool({ connectionString })', 'connect', 'options', 'totalCount');

/**
 * Postgres as the database of `connect` (`docs/postgres.md`). You close the pool, after the toolkit.
 *
 * @throws INVALID_SETTINGS
 * @example
 * const ptk = await connect({ database: postgres(new pg.Pool({ connectionString })) });
 * await ptk.subscribe('billing', (message, { transaction }) => transaction.query(text, values), { transaction: true });
 */
export function postgres(pool: Pool, options?: PostgresOptions): Database<PoolClient> {
  checkValue('postgres', 'the pool', pool, poolRule);
  const settings = settingsOf(options);
  return { openStore: (parts) => postgresStore(poolDriver(pool, settings, parts), settings, parts) };
}
