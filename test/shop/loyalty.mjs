import pg from 'pg';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

// The service that is added while the shop runs. It shares billing's database.

const { DATABASE_URL, DATABASE_SCHEMA } = process.env;
const pool = new pg.Pool({ connectionString: DATABASE_URL, query_timeout: 30_000 });
pool.on('connect', (client) => client.on('error', (error) => console.error(error.message)));
// This service publishes nothing, and has no permission to publish the messages in billing's
// outbox, so its outbox relay is turned off.
const database = postgres(pool, { schema: DATABASE_SCHEMA });
const ptk = await connect({ database, relay: false });

const award = (message, { transaction }) =>
  transaction.query('INSERT INTO points (order_id) VALUES ($1)', [message.json().id]);
await ptk.subscribe('loyalty', award, {
  topic: 'orders',
  transaction: true,
  // By default, a subscription from Terraform joins running streams after five minutes.
  fifo: { gapTimeoutMs: 30_000 },
});

process.once('SIGTERM', () => ptk.close().then(() => pool.end()));
console.log('ready');
