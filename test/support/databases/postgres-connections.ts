import type pg from 'pg';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { type PostgresOptions, postgres } from '../../../src/entry/postgres.ts';
import { connections } from '../setups/connected.ts';
import { newPool, testPool } from './postgres-schemas.ts';
import { newSchema } from './postgres-stores.ts';

type Setup = {
  readonly pool?: pg.PoolConfig;
  readonly options?: PostgresOptions;
  readonly connect?: ConnectOptions;
};

/**
 * Opens toolkit connections with custom pool and store options, for tests that apply only to
 * Postgres.
 */
export function postgresConnections(nextSchema = async () => newSchema()) {
  const { connected, connectedAnew, emulator, backlog } = connections();
  const optionsOf = (pool: pg.Pool, schema: string, { options, connect }: Setup) => ({
    ...connect,
    database: postgres(pool, { schema, pollMs: 250, ...options }) as never,
  });
  return {
    emulator,
    backlog,
    /** Connects to a new project and schema, and creates an application table `effects (id, n)`. */
    async begin(setup: Setup = {}) {
      const [schema, pool] = [await nextSchema(), newPool(setup.pool)];
      const ptk = (await connectedAnew(
        optionsOf(pool, schema, setup),
      )) as Toolkit<never> as Toolkit<pg.PoolClient>;
      const effects = `${schema}.effects`;
      await testPool().query(
        `create table ${effects} (id text primary key, n integer not null default 1)`,
      );
      return {
        ptk,
        pool,
        schema,
        effects,
        rows: async (text: string) => (await testPool().query(text)).rows,
        onFirestore: () => connected({ database: undefined }),
        /** Opens a second connection to the same schema with its own pool, like another process. */
        another: async (other: Setup = setup) =>
          (await connected(
            optionsOf(newPool(other.pool), schema, other),
          )) as Toolkit<never> as Toolkit<pg.PoolClient>,
      };
    },
  };
}

/** Takes a client from the pool and begins a transaction on it. `how` is appended to `BEGIN`. */
export async function begun(pool: pg.Pool = testPool(), how = '') {
  const client = await pool.connect();
  await client.query(`begin ${how}`);
  const end = (statement: string) => () => client.query(statement).finally(() => client.release());
  return { client, commit: end('commit'), rollback: end('rollback') };
}
