import pg from 'pg';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const ptk = await connect({ database: postgres(pool) });

// One invoice for each order, even if its message arrives twice or this process crashes.
const bill = (message, { transaction }) =>
  transaction.query('INSERT INTO invoices (order_id) VALUES ($1)', [message.json().id]);
await ptk.subscribe('billing', bill, { topic: 'orders', transaction: true });
await ptk.subscribe('reminders', (message) => console.log('remind', message.key));

// The order, its event and tomorrow's reminder commit together, or not at all.
await ptk.transaction(async (transaction) => {
  const json = { id: 'order-17' };
  await transaction.query('INSERT INTO orders (id) VALUES ($1)', [json.id]);
  await ptk.publish('orders', { key: json.id, stream: 'customer-4', json }, { transaction });
  await ptk.publish('reminders', { key: json.id, delayMs: 86_400_000, json }, { transaction });
});
