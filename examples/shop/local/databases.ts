import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import pg from 'pg';
import { startPostgresServer } from '../../../tools/scripts/servers/postgres-server.ts';

/** A Postgres server with the databases `orders` and `billing`. */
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

  for (const name of ['orders', 'billing'] as const)
    await query('postgres', `CREATE DATABASE ${name}`);
  return {
    /** The owner's URL. */
    urlOf,
    query,
    /** Runs a service's SQL file, after `migrate`. @returns the URL of the service's own user */
    async prepare(name: 'orders' | 'billing') {
      const [username, password] = [`${name}_service`, randomUUID()];
      await query(name, await readFile(new URL(`../${name}.sql`, import.meta.url), 'utf8'));
      await query(name, `ALTER USER ${username} PASSWORD '${password}'`);
      return Object.assign(new URL(urlOf(name)), { username, password }).href;
    },
    async stop() {
      await Promise.all(Object.values(pools).map((pool) => pool.end()));
      await server.stop();
    },
  };
}
