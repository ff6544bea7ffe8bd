import pg from 'pg';
import { postgres } from 'pubsub-toolkit/postgres';

/** Opens at most `poolSize + 2` connections. terraform/README.md has the sum for the whole shop. */
export function openDatabase({ poolSize }) {
  const { DATABASE_URL: connectionString, DATABASE_SCHEMA: schema } = process.env;
  const pool = new pg.Pool({ connectionString, max: poolSize });
  // LISTEN would take another connection, so the toolkit polls instead.
  return { pool, database: postgres(pool, { schema, connections: 2, listen: false }) };
}
