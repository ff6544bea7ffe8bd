import { randomBytes } from 'node:crypto';
import { PubSub } from '@google-cloud/pubsub';
import { createSequencer, system } from 'pubsub-toolkit';
import { firestoreClient } from 'pubsub-toolkit/firestore';
import { pubsubPublisher } from 'pubsub-toolkit/pubsub';
import { firestoreStreamStore } from 'pubsub-toolkit/streams';

// node publisher.mjs ORDER…: publishes the steps of each order, and prints one JSON line for each.

// `paid` is due last, so the two steps after it reach the fifo function too early.
const delaysMs = { placed: 2_000, paid: 5_000, packed: 3_000, shipped: 3_000 };

const orders = process.argv.slice(2);
const { GOOGLE_CLOUD_PROJECT: projectId, FIRESTORE_DATABASE: databaseId } = process.env;
if (orders.length === 0 || !projectId) {
  console.error('Set GOOGLE_CLOUD_PROJECT, and run: node publisher.mjs ORDER…');
  process.exit(2);
}

const report = (fields, text) => console.error(text, fields);
const log = { debug() {}, info() {}, warn: report, error: report };
const hex = (bytes) => randomBytes(bytes).toString('hex');

// The sequencer keeps its counters in the database of the fifo function.
const db = firestoreClient({ projectId, ...(databaseId && { databaseId }) });
const pubsub = new PubSub({ projectId });
const sequencer = createSequencer({
  streams: firestoreStreamStore(db, system.clock),
  publisher: pubsubPublisher(pubsub),
  system,
  log,
});

async function publishOrder(stream) {
  for (const [step, delayMs] of Object.entries(delaysMs)) {
    const dueMs = Date.now() + delayMs;
    // Each function logs the trace of a message, although the message's id changes at each topic.
    const traceId = hex(16);
    const { key, sequence } = await sequencer.publish({
      topic: 'ptk-delayed',
      stream,
      key: `${stream}/${step}`,
      json: { step },
      deliverAtMs: dueMs,
      attributes: { traceparent: `00-${traceId}-${hex(8)}-00` },
    });
    console.log(JSON.stringify({ key, stream, sequence, delayMs, dueMs, traceId }));
  }
}

await Promise.all(orders.map(publishOrder));
await sequencer.close();
await Promise.all([pubsub.close(), db.terminate()]);
