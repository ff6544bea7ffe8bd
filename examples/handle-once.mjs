import { PGlite } from '@electric-sql/pglite';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

const db = new PGlite();
await db.exec('CREATE TABLE invoices (order_id int)');
const ptk = await connect({ projectId: 'shop', emulator: true, database: postgres(db) });

const bill = (message, { transaction }) =>
  transaction.query('INSERT INTO invoices VALUES ($1)', [message.json().id]);
await ptk.subscribe('billing', bill, { topic: 'orders', transaction: true });

const paid = { key: 'order-17/paid', json: { id: 17 } };
await ptk.publish('orders', paid);
await ptk.publish('orders', paid); // a duplicate

await ptk.settled(); // emulator only: waits for the handlers
console.log((await db.query('SELECT * FROM invoices')).rows);
await ptk.close();
await db.close();
