import pg from 'pg';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, statement_timeout: 20_000, query_timeout: 30_000 });
// Without a listener, pg ends the process when a client loses its connection.
pool.on('connect', (client) => client.on('error', (error) => console.error(error.message)));
const ptk = await connect({ database: postgres(pool) });

// The order and its message commit together.
const client = await pool.connect();
try {
  await client.query('BEGIN');
  await client.query('INSERT INTO orders (id) VALUES ($1)', ['order-17']);
  await ptk.publish('orders', { key: 'order-17/placed', stream: 'order-17', json: { total: 20 } }, { transaction: client });
  await client.query('COMMIT');
} catch (error) {
  await client.query('ROLLBACK');
  throw error;
} finally {
  client.release();
}

await ptk.close();
await pool.end();
