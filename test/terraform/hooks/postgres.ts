import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { postgres } from '../../../src/entry/postgres.ts';
import { runCommand } from '../../support/processes/command.ts';
import { startPostgresServer } from '../../support/servers/postgres-server.ts';

/** A Postgres that is prepared as the manual says: migrated, with a role that only reads and writes. */
export async function startMigratedPostgres() {
  const server = await startPostgresServer({ settings: { max_connections: 200 } });
  const [code, , stderr] = await runCommand(['migrate'], { DATABASE_URL: server.url });
  if (code !== 0) throw new Error(stderr);
  const password = randomUUID();
  const pool = new pg.Pool({ connectionString: server.url }).on('error', () => {});
  await pool.query(`CREATE ROLE toolkit LOGIN PASSWORD '${password}';
    GRANT USAGE ON SCHEMA pubsub_toolkit TO toolkit;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA pubsub_toolkit TO toolkit`);
  return {
    port: server.port,
    /** The superuser's connection URL. */
    url: server.url,
    password,
    login: `toolkit:${password}`,
    /** A connection as the superuser, for publishers in the test's process. */
    database: postgres(pool),
    async close() {
      await pool.end();
      await server.stop();
    },
  };
}
