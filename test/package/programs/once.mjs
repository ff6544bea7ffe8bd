import { PubSub } from '@google-cloud/pubsub';
import { CloudTasksClient } from '@google-cloud/tasks';
import {
  createDedup,
  createFifo,
  createSequencer,
  rejectedDeadLetters,
  system,
} from 'pubsub-toolkit';
import { startEmulator } from 'pubsub-toolkit/emulator';
import { firestoreClient, firestoreRecordStore } from 'pubsub-toolkit/firestore';
import { pubsubPublisher } from 'pubsub-toolkit/pubsub';
import { startPull } from 'pubsub-toolkit/pull';
import { firestoreFifoStore, firestoreStreamStore } from 'pubsub-toolkit/streams';
import { cloudTasksClient, cloudTasksScheduler } from 'pubsub-toolkit/tasks';

// Exercises deduplication, ordering and delays with the installed clients, and prints the results.
const log = { debug() {}, info() {}, warn: console.error, error: console.error };
const projectId = 'shop';
const emulator = await startEmulator();
Object.assign(process.env, emulator.env);

const [db, pubsub] = [firestoreClient({ projectId }), new PubSub({ projectId })];
const [topic] = await pubsub.createTopic('orders');
const [subscription] = await topic.createSubscription('orders', {
  retryPolicy: { minimumBackoff: { seconds: 1 } },
});
const handled = [];
const done = Promise.withResolvers();
const handler = (message) => {
  handled.push(Buffer.from(message.data).toString());
  if (handled.length === 3) done.resolve();
};
const parts = { consumer: 'billing', deadLetters: rejectedDeadLetters(log), system, log };
const dedup = createDedup({ ...parts, store: firestoreRecordStore(db, system.clock, 'ptk-dedup') });
const fifo = createFifo({
  ...parts,
  store: firestoreFifoStore(db, system.clock),
  options: { holdMs: 5_000 },
});
const pull = startPull({ ...parts, subscription, handle: fifo(dedup(handler)) });
const publisher = pubsubPublisher(pubsub);
const sequencer = createSequencer({
  streams: firestoreStreamStore(db, system.clock),
  publisher,
  system,
  log,
});
const publish = (step) =>
  sequencer.publish({ stream: 'order-17', topic: 'orders', key: step, data: Buffer.from(step) });
await Promise.all(['paid', 'packed', 'packed', 'sent'].map(publish));
await done.promise;

const client = cloudTasksClient(projectId, process.env.CLOUD_TASKS_EMULATOR_HOST);
const parent = `projects/${projectId}/locations/local`;
const queue = `${parent}/queues/delays`;
await client.createQueue({ parent, queue: { name: queue } });
const scheduler = cloudTasksScheduler({ client, release: {}, system });
await scheduler.schedule({
  queue,
  id: 'reminder',
  scheduledForMs: Date.now() + 3_600_000,
  body: Buffer.from('{}'),
});

const isOwn = client instanceof CloudTasksClient;
console.log(
  JSON.stringify({ handled, later: await scheduler.exists({ queue, id: 'reminder' }), isOwn }),
);
await pull.close();
await Promise.all([pubsub.close(), db.terminate(), client.close()]);
await emulator.close();
