import { readFile } from 'node:fs/promises';
import pg from 'pg';
import { startPostgresServer } from '../../../scripts/servers/postgres-server.ts';

/** Runs one statement on a connection of its own. */
export async function query<Row extends object>(url: string, sql: string): Promise<Row[]> {
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  try {
    return (await client.query<Row>(sql)).rows;
  } finally {
    await client.end();
  }
}

/** A Postgres server with the databases `orders` and `billing`, and their business tables. */
export async function startDatabases() {
  const server = await startPostgresServer({ durable: true, settings: { max_connections: 300 } });
  const urlOf = (name: string) => new URL(name, server.url).href;
  for (const name of ['orders', 'billing']) {
    await query(server.url, `CREATE DATABASE ${name}`);
    await query(urlOf(name), await readFile(new URL(`../${name}.sql`, import.meta.url), 'utf8'));
  }
  return { urlOf, stop: server.stop };
}
