import { readFile } from 'node:fs/promises';
import pg from 'pg';
import { startPostgresServer } from '../../../scripts/servers/postgres-server.ts';

/** A Postgres server with the databases `orders` and `billing`, and their business tables. */
export async function startDatabases() {
  const server = await startPostgresServer({ durable: true, settings: { max_connections: 300 } });
  const urlOf = (name: string) => new URL(name, server.url).href;
  // A restore ends the idle connections to its database, and the pool then opens new connections.
  const poolOf = (name: string) =>
    new pg.Pool({ connectionString: urlOf(name) }).on('error', () => {});
  const pools = {
    postgres: poolOf('postgres'),
    orders: poolOf('orders'),
    billing: poolOf('billing'),
  };
  const query = async <Row extends object>(name: keyof typeof pools, sql: string) =>
    (await pools[name].query<Row>(sql)).rows;

  for (const name of ['orders', 'billing'] as const) {
    await query('postgres', `CREATE DATABASE ${name}`);
    await query(name, await readFile(new URL(`../${name}.sql`, import.meta.url), 'utf8'));
  }
  return {
    urlOf,
    query,
    async stop() {
      await Promise.all(Object.values(pools).map((pool) => pool.end()));
      await server.stop();
    },
  };
}
