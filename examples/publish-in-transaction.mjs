import { PGlite } from '@electric-sql/pglite';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

const db = new PGlite();
await db.exec('CREATE TABLE orders (id text, total int CHECK (total > 0))');
const ptk = await connect({ projectId: 'shop', emulator: true, database: postgres(db) });
const bill = (message) => console.log(message.key, message.json());
await ptk.subscribe('billing', bill, { topic: 'orders' });

const placeOrder = (id, total) =>
  ptk.transaction(async (transaction) => {
    await ptk.publish('orders', { key: id, json: { total } }, { transaction });
    await transaction.query('INSERT INTO orders VALUES ($1, $2)', [id, total]);
  });

await placeOrder('order-17', -5).catch(() => console.log('order-17 was rolled back'));
await placeOrder('order-18', 20);

await ptk.settled(); // emulator only: waits for the handlers
await ptk.close();
await db.close();
