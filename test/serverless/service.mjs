import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { connect, retry } from 'pubsub-toolkit';

// The service that `run.ts` starts. Each handler run writes a new document, so a message that runs
// twice leaves two documents.

const ptk = await connect();
const db = ptk.firestore;

async function ship({ key, stream, value }, { transaction, send, attempt }) {
  const atMs = Date.now();
  if (value.failsOnce) console.log(JSON.stringify({ run: key, attempt, atMs }));
  if (value.failsOnce && attempt === 1) throw new Error('not yet');
  if (atMs < value.waitsUntilMs) return retry({ at: value.waitsUntilMs });
  const counter = stream && db.doc(`streams/${stream}`);
  const position = counter ? ((await transaction.get(counter)).get('count') ?? 0) : 0;
  if (counter) transaction.set(counter, { count: position + 1 });
  transaction.create(db.collection('effects').doc(), { key, position, atMs });
  if (value.sends) await send({ topic: 'shipped', text: key });
}

const leaseMs = 10_000;
const options = {
  transaction: true,
  retry: { attempts: 100, minMs: 1_500, maxMs: 5_000 },
  dedup: { leaseMs },
  fifo: { leaseMs },
};
const shipping = await ptk.receive('shipping', ship, options);

async function place(request, response) {
  try {
    const { messages, inTransaction } = await json(request);
    await (inTransaction
      ? ptk.transaction((transaction) => ptk.publish('orders', messages, { transaction }))
      : ptk.publish('orders', messages));
    response.writeHead(204).end();
  } catch (error) {
    response.writeHead(503).end(error.message);
  }
}

const routes = {
  '/orders': place,
  '/pubsub': shipping.listener,
  '/tasks/release': ptk.release,
  '/work': ptk.work,
};
const server = createServer((request, response) => routes[request.url](request, response)).listen(
  process.env.PORT,
  '127.0.0.1',
);
process.once('SIGTERM', async () => {
  server.close();
  await ptk.close();
  process.exit(0);
});
