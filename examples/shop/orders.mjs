import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import pg from 'pg';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

// Takes orders. Each order and its message commit together, through the outbox.

const { DATABASE_URL, DATABASE_SCHEMA, HOST, PORT } = process.env;
const pool = new pg.Pool({ connectionString: DATABASE_URL, query_timeout: 30_000 });
// Without a listener, a lost connection crashes the process.
pool.on('connect', (client) => client.on('error', (error) => console.error(error.message)));
const ptk = await connect({ database: postgres(pool, { schema: DATABASE_SCHEMA }) });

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
    return true;
  });
  return isStored ? c.body(null, 204) : c.text('Another order has this id.', 409);
});

// Cloud Scheduler calls this, to publish what a crashed instance left in the outbox.
app.post('/work', (c) => ptk.work.fetch(c.req.raw));

const server = serve({ fetch: app.fetch, port: Number(PORT), hostname: HOST });

// Requests in flight still need `ptk`, so close the server first. Cloud Run allows 10 seconds.
process.once('SIGTERM', async () => {
  setTimeout(() => server.closeAllConnections(), 7_000).unref();
  await new Promise((closed) => server.close(closed));
  await ptk.close();
  await pool.end();
});
