import type { Pool, PoolClient } from 'pg';
import { invalid, rethrowUnless, textOf } from '../../core/errors.ts';
import { checkValue, is } from '../../core/option-checks.ts';
import type { Database, DatabaseParts, OpenedStore } from '../store/database.ts';
import type { Driver, Queryable } from './connection/driver.ts';
import { poolDriver } from './connection/pool.ts';
import { type PostgresOptions, type PostgresSettings, settingsOf } from './options.ts';
import {
  type PGliteInstance,
  type PGliteTransaction,
  pgliteDriver,
  pgliteStore,
} from './pglite/pglite.ts';
import { postgresStore } from './store.ts';
import { newVersion } from './table.ts';
import { dropTemporarySchemas, temporarySchemaOf } from './temporary.ts';

const poolRule = is.having(
  'a Pool from the pg package, such as new pg.Pool({ connectionString })',
  'connect',
  'options',
  'totalCount',
);
const pgliteRule = is.having(
  'a PGlite',
  'transaction',
  'runExclusive',
  'execProtocol',
  'isInTransaction',
);
const serverOptions = ['connections', 'prepare', 'idleTransactionTimeoutMs'] as const;

/**
 * Uses PGlite as the database for `connect`, for tests and local development (`docs/postgres.md`).
 * Close the PGlite instance after closing the toolkit.
 *
 * @throws INVALID_SETTINGS
 * @example
 * const ptk = await connect({ emulator: true, database: postgres(new PGlite()) });
 */
export function postgres<Transaction extends PGliteTransaction>(
  db: PGliteInstance<Transaction>,
  options?: PostgresOptions,
): Database<Transaction>;
/**
 * Uses Postgres as the database for `connect` (`docs/postgres.md`). Close the pool after closing
 * the toolkit.
 *
 * @throws INVALID_SETTINGS
 * @example
 * const pool = new pg.Pool({ connectionString });
 * const ptk = await connect({ database: postgres(pool) });
 * await ptk.subscribe('billing', (message, { transaction }) => transaction.query(text, values), { transaction: true });
 */
export function postgres(pool: Pool, options?: PostgresOptions): Database<PoolClient>;
export function postgres(
  given: Pool | PGliteInstance<PGliteTransaction>,
  options?: PostgresOptions,
): Database<Queryable> {
  checkValue('postgres', 'the pool', given, is.either(poolRule, pgliteRule));
  const settings = settingsOf(options);
  const isPool = 'totalCount' in given;
  const unused = serverOptions.filter((name) => (options?.[name] ?? undefined) !== undefined);
  if (!isPool && unused.length > 0)
    throw invalid(`postgres: these options have no effect on PGlite; remove ${unused.join(', ')}`);
  const openStore = (own: PostgresSettings, parts: DatabaseParts): OpenedStore<Queryable> =>
    isPool
      ? postgresStore(poolDriver(given, own, parts), own, parts)
      : pgliteStore(given, own, parts);
  return {
    hasDefaultSchema: !options?.schema,
    openStore: (parts) => openStore(settings, parts),
    temporary(testId = newVersion()) {
      const own = { ...settings, schema: temporarySchemaOf(settings.schema, testId) };
      return {
        openStore: (parts) => selfMigrating(openStore(own, parts)),
        async drop(parts) {
          if (!isPool && given.closed) return;
          const driver: Driver = isPool
            ? poolDriver(given, own, parts)
            : pgliteDriver(given, own, parts);
          try {
            await dropTemporarySchemas(driver, own.schema);
          } finally {
            await driver.close();
          }
        },
      };
    },
  };
}

/** No command can have migrated a temporary schema, so it is created even with `create: false`. */
function selfMigrating({ migrate, ...store }: OpenedStore<Queryable>): OpenedStore<Queryable> {
  return {
    ...store,
    async checkSchema() {
      await migrate?.().catch((error: unknown) => {
        rethrowUnless(error, 'INVALID_SETTINGS');
        throw invalid(
          `emulator: true, useEmulator and underFaults need a temporary schema, so the database user needs GRANT CREATE ON DATABASE. The cause: ${textOf(error)}`,
        );
      });
      await store.checkSchema?.();
    },
  };
}
