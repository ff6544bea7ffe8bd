const { PubSub } = require('@google-cloud/pubsub');
const {
  createDedup,
  createPublisher,
  rejectedDeadLetters,
  system,
  ToolkitError,
} = require('pubsub-toolkit');
const { startEmulator } = require('pubsub-toolkit/emulator');
const { pubsubPublisher } = require('pubsub-toolkit/pubsub');
const { startPull } = require('pubsub-toolkit/pull');
const { memoryRecordStore } = require('pubsub-toolkit/testing');

// Exercises deduplication from CommonJS. Prints the handled messages, and whether `import` returns
// the same classes.
async function main() {
  const log = { debug() {}, info() {}, warn: console.error, error: console.error };
  const emulator = await startEmulator();
  Object.assign(process.env, emulator.env);
  const pubsub = new PubSub({ projectId: 'shop' });
  const [topic] = await pubsub.createTopic('orders');
  const [subscription] = await topic.createSubscription('orders');
  const handled = [];
  const done = Promise.withResolvers();
  const dedup = createDedup({
    consumer: 'billing',
    store: memoryRecordStore(system.clock),
    system,
    log,
  });
  const handle = dedup((message) => {
    handled.push(Buffer.from(message.data).toString());
    if (handled.includes('last')) done.resolve();
  });
  const pull = startPull({
    subscription,
    handle,
    deadLetters: rejectedDeadLetters(log),
    system,
    log,
  });
  const publish = createPublisher({ publisher: pubsubPublisher(pubsub), topic: 'orders', system });
  for (const key of ['order-17', 'order-17', 'last']) await publish({ key, data: key });
  await done.promise;
  const isSame = ToolkitError === (await import('pubsub-toolkit')).ToolkitError;
  console.log(JSON.stringify({ handled: handled.toSorted(), isSame }));
  await pull.close();
  await pubsub.close();
  await emulator.close();
}
void main();
