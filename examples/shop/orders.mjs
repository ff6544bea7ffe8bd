import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { connect } from 'pubsub-toolkit';
import { openDatabase } from './database.mjs';
import { meter, meterProvider } from './metrics.mjs';

// Takes orders. Each order and its message commit together, through the outbox.
// With PAYMENT_TIMEOUT_MS, the service also marks each order as paid or overdue.

const { HOST, PORT, PAYMENT_TIMEOUT_MS } = process.env;
const { pool, database } = openDatabase({ poolSize: 2 });
const ptk = await connect({ database, meter });

const timeoutId = (orderId) => `payment-timeouts/${orderId}`;

// The new status and the cancellation commit together, so an unpaid order never loses its timeout.
async function markPaid(message, { transaction }) {
  const { id } = message.json();
  await transaction.query("UPDATE orders SET status = 'paid' WHERE id = $1", [id]);
  await ptk.delays.cancel(timeoutId(id), { transaction });
}

// A timeout that is already published cannot be cancelled, so check the status.
async function markOverdue(message, { transaction }) {
  const sql = "UPDATE orders SET status = 'overdue' WHERE id = $1 AND status = 'placed'";
  await transaction.query(sql, [message.json().id]);
}

// Reject here what a later service cannot store: there it would block the customer's stream.
const isId = (id) => typeof id === 'string' && /^[a-z\d][\w-]{0,99}$/i.test(id);
const isAmount = (cents) => Number.isInteger(cents) && cents > 0 && cents < 2 ** 31;

const app = new Hono();
app.use(async (c, next) => {
  await next();
  // A keep-alive connection would delay the shutdown.
  if (!server.listening) c.header('connection', 'close');
});

// The client chooses a random id, and repeats the request after a network error or a 5xx.
app.put('/orders/:id', async (c) => {
  const id = c.req.param('id');
  const { customer, cents } = (await c.req.json().catch(() => null)) ?? {};
  if (!isId(id) || !isId(customer) || !isAmount(cents))
    return c.text('An order needs an id, a customer id and a positive number of cents.', 400);

  const isStored = await ptk.transaction(async (transaction) => {
    const { rowCount } = await transaction.query(
      'INSERT INTO orders (id, customer, cents) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING',
      [id, customer, cents],
    );
    if (rowCount === 0) {
      const { rows } = await transaction.query('SELECT * FROM orders WHERE id = $1', [id]);
      return rows[0].customer === customer && rows[0].cents === cents;
    }
    // One stream per customer: their orders are charged and shipped in sequence.
    const message = { key: `${id}/placed`, stream: customer, json: { id, customer, cents } };
    await ptk.publish('orders', message, { transaction });
    if (PAYMENT_TIMEOUT_MS) {
      const delayMs = Number(PAYMENT_TIMEOUT_MS);
      const timeout = { key: `${id}/timeout`, id: timeoutId(id), delayMs, json: { id } };
      await ptk.publish('payment-timeouts', timeout, { transaction });
    }
    return true;
  });
  return isStored ? c.body(null, 204) : c.text('Another order has this id.', 409);
});

const receivers = [];
async function receive(subscription, topic, handler) {
  const options = { topic, transaction: true };
  const receiver = await ptk.receive(subscription, handler, options);
  app.post(`/pubsub/${subscription}`, (c) => receiver.fetch(c.req.raw));
  receivers.push(receiver);
}
if (PAYMENT_TIMEOUT_MS) {
  await receive('paid-orders', 'payments', markPaid);
  await receive('overdue-orders', 'payment-timeouts', markOverdue);
}

// Cloud Tasks calls this when a timeout is due.
app.post('/tasks/release', (c) => ptk.release.fetch(c.req.raw));

// Cloud Scheduler calls this, to publish what a crashed instance left in the outbox.
const { work } = ptk;
app.post('/work', async (c) => {
  const response = await work.fetch(c.req.raw);
  // The exporter's timer has no CPU between requests.
  if (response.ok) await meterProvider.forceFlush().catch(console.error);
  return response;
});

const server = serve({ fetch: app.fetch, port: Number(PORT), hostname: HOST });

// Requests in flight still need `ptk`, so close the server first. Cloud Run allows 10 seconds.
process.once('SIGTERM', async () => {
  setTimeout(() => server.closeAllConnections(), 7_000).unref();
  await Promise.all([
    ...receivers.map((receiver) => receiver.close()),
    new Promise((closed) => server.close(closed)),
  ]);
  await ptk.close();
  await Promise.all([pool.end(), meterProvider.shutdown()]);
});
