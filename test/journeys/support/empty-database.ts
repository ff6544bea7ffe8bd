import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { onTestFinished } from 'vitest';
import { startPostgresServer } from '../../support/servers/postgres-server.ts';

/** Parameters of `postgresql.conf`, such as `max_connections`. */
type Settings = Readonly<Record<string, string | number>>;

/**
 * A Postgres server for one test. As on Cloud SQL, the owner `postgres` may create users and
 * databases, but is not a superuser.
 */
export async function startCloudSqlServer(ownerPassword: string, settings: Settings) {
  const { url, port, stop } = await startPostgresServer({ settings });
  onTestFinished(stop);
  const urlOf = (user: string, database = 'shop', password = ownerPassword) =>
    `postgres://${user}:${password}@127.0.0.1:${port}/${database}`;

  // Creates a second superuser to demote `postgres`, because the initial superuser can neither give
  // up that attribute nor rename itself.
  const secret = randomUUID();
  await query(url, `CREATE USER cloudsqladmin SUPERUSER PASSWORD '${secret}'`);
  await query(
    urlOf('cloudsqladmin', 'postgres', secret),
    `ALTER USER postgres RENAME TO bootstrap;
     CREATE USER postgres CREATEDB CREATEROLE PASSWORD ${pg.escapeLiteral(ownerPassword)}`,
  );

  async function createDatabase(name: string) {
    await query(urlOf('postgres', 'postgres'), `CREATE DATABASE ${pg.escapeIdentifier(name)}`);
    // These are the default privileges since Postgres 15.
    await query(
      urlOf('cloudsqladmin', name, secret),
      'REVOKE CREATE ON SCHEMA public FROM PUBLIC; ALTER SCHEMA public OWNER TO postgres',
    );
  }
  return { port, stop, urlOf, createDatabase };
}

/**
 * Starts a Postgres server that behaves like Cloud SQL, with the empty database `shop` and a user
 * `app` without grants. Both `postgres` and `app` have the password that the docs print,
 * `PASSWORD`.
 */
export async function emptyDatabase(settings: Settings = {}) {
  const { port, urlOf, createDatabase } = await startCloudSqlServer('PASSWORD', settings);
  await createDatabase('shop');
  await query(urlOf('postgres'), "CREATE USER app PASSWORD 'PASSWORD'");

  return {
    /** In a terminal, a URL without a port reaches this server, as through the Auth Proxy. */
    env: { PGHOST: '127.0.0.1', PGPORT: String(port) },
    standIns: { 'cloud-sql-proxy': () => {} },
    urlOf,
    /** Runs statements in one transaction, and returns the rows of the last statement. */
    runSql: (user: string, sql: string) => query(urlOf(user), sql),
  };
}

async function query(url: string, sql: string): Promise<unknown[]> {
  const client = new pg.Client(url);
  await client.connect();
  const results = await client.query(sql).finally(() => client.end());
  return [results].flat().at(-1)?.rows ?? [];
}
