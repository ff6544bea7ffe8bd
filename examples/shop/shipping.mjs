import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { connect } from 'pubsub-toolkit';
import { meter, meterProvider } from './metrics.mjs';

// Ships each paid order to a pickup point, and reminds customers who do not collect their parcel.

const { HOST, PORT, REMINDER_DELAY_MS = 3 * 86_400_000 } = process.env;
const ptk = await connect({ meter });
const db = ptk.firestore;

async function ship(message, { transaction, send }) {
  const { id, customer } = message.json();
  const history = await transaction.get(db.doc(`customers/${customer}`));
  // A document holds at most 1 MiB, so it lists only the latest parcels.
  transaction.set(history.ref, { parcels: [...(history.get('parcels') ?? []), id].slice(-1_000) });
  transaction.set(db.doc(`parcels/${id}`), { customer, shippedAtMs: Date.now() });
  await send({
    topic: 'reminders',
    key: `${id}/reminder`,
    id: `reminders/${id}`,
    delayMs: Number(REMINDER_DELAY_MS),
    json: { id, customer },
  });
}

// A mailer would send the documents of this collection.
const remind = (message, { transaction }) =>
  transaction.create(db.collection('mails').doc(), { ...message.json(), sentAtMs: Date.now() });

const options = {
  transaction: true,
  // After a crash, another instance takes a stream over when its lease ends.
  fifo: { leaseMs: 10_000 },
};
const shipping = await ptk.receive('shipping', ship, { topic: 'payments', ...options });
const reminders = await ptk.receive('reminders', remind, { topic: 'reminders', ...options });

const app = new Hono();
app.use(async (c, next) => {
  await next();
  // A keep-alive connection would delay the shutdown.
  if (!server.listening) c.header('connection', 'close');
});
app.put('/parcels/:id/collected', async (c) => {
  const parcel = await db.doc(`parcels/${c.req.param('id')}`).get();
  if (!parcel.exists) return c.notFound();
  const reminder = await ptk.delays.cancel(`reminders/${parcel.id}`); // cancelled or tooLate
  await parcel.ref.update({ isCollected: true, reminder });
  return c.body(null, 204);
});
app.post('/pubsub/shipping', (c) => shipping.fetch(c.req.raw));
app.post('/pubsub/reminders', (c) => reminders.fetch(c.req.raw));
app.post('/tasks/release', (c) => ptk.release.fetch(c.req.raw)); // Cloud Tasks, when a reminder is due
// Cloud Scheduler calls this every minute.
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
    shipping.close(),
    reminders.close(),
    new Promise((closed) => server.close(closed)),
  ]);
  await ptk.close();
  await meterProvider.shutdown();
});
