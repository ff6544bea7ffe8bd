/** Starts Postgres as the tests do, and fails unless its major version equals the argument. */
import pg from 'pg';
import { startPostgresServer } from './servers/postgres-server.ts';

const [expected] = process.argv.slice(2);
if (!expected) throw new Error('usage: node tools/scripts/check-postgres-version.ts MAJOR');

const server = await startPostgresServer();
const client = new pg.Client(server.url);
try {
  await client.connect();
  const { rows } = await client.query<{ major: number }>(
    "select current_setting('server_version_num')::int / 10000 as major",
  );
  const actual = String(rows[0]?.major);
  if (actual !== expected) throw new Error(`The tests start Postgres ${actual}, not ${expected}.`);
  console.log(`The tests start Postgres ${actual}.`);
} finally {
  await client.end();
  await server.stop();
}
