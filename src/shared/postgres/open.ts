import type { PoolClient } from 'pg';
import { invalid } from '../core/errors.ts';
import type { Database } from '../store/database.ts';
import { postgres } from './database.ts';
import type { PostgresOptions } from './options.ts';

/**
 * Postgres at a URL, for the programs that are configured by variables. Each store has its own
 * pool, and closes it.
 * @throws INVALID_SETTINGS without the package `pg`
 */
export async function postgresAt(
  url: string,
  options?: PostgresOptions,
): Promise<Database<PoolClient>> {
  const { default: pg } = await import('pg').catch(() => {
    throw invalid('Postgres needs the package pg: run "npm install pg"');
  });
  return {
    openStore(parts) {
      const pool = new pg.Pool({ connectionString: url, allowExitOnIdle: true }).on(
        'error',
        () => {},
      );
      const store = postgres(pool, options).openStore(parts);
      return { ...store, close: () => store.close().finally(() => void pool.end()) };
    },
  };
}
