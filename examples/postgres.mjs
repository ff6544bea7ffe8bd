import { setTimeout } from 'node:timers/promises';
import { PGlite } from '@electric-sql/pglite';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

// Everything runs in this process. In production: postgres(new pg.Pool(…)), and no `emulator`.
const db = new PGlite();
await db.exec(
  'CREATE TABLE orders (id text PRIMARY KEY); CREATE TABLE ledger (line serial, stream text, order_id text, step text)',
);
const ptk = await connect({ projectId: 'shop', emulator: true, database: postgres(db) });

// Inbox: the row and the deduplication record commit together.
const book = async (message, { transaction }) => {
  const { id, step } = message.json();
  await transaction.query('INSERT INTO ledger (stream, order_id, step) VALUES ($1, $2, $3)', [
    message.stream,
    id,
    step,
  ]);
};
await ptk.subscribe('ledger', book, { topic: 'orders', transaction: true });

// Outbox: the order and its messages commit together. A stream's messages are handled in order.
const id = 'order-17';
const event = (step) => ({ key: `${id}/${step}`, stream: id, json: { id, step } });
// The reminder has no `stream`, because the order's later messages would have to wait for it.
const reminder = { key: `${id}/reminded`, json: { id, step: 'reminded' }, delayMs: 1_000 };
await db.transaction(async (transaction) => {
  await transaction.query('INSERT INTO orders VALUES ($1)', [id]);
  await ptk.publish('orders', [event('placed'), event('paid'), reminder], { transaction });
});
// A duplicate has no effect.
await ptk.publish('orders', event('paid'));

while ((await db.query('TABLE ledger')).rows.length < 3) await setTimeout(100);
await ptk.close();
for (const row of (await db.query('SELECT order_id, step FROM ledger ORDER BY stream, line')).rows)
  console.log(row.order_id, row.step);
await db.close();
