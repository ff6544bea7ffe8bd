import { connect } from 'pubsub-toolkit';

// Exercises deduplication, ordering and delays in a bundle. Starts its own emulator unless the
// environment names one.
async function main() {
  const ptk = await connect({
    projectId: `shop-${process.pid}`,
    emulator: !process.env.PUBSUB_EMULATOR_HOST,
  });
  const seen = [];
  await ptk.subscribe('orders', (message) => void seen.push(message.text()), { topic: 'orders' });
  for (const text of ['a', 'a', 'b']) await ptk.publish('orders', { key: text, stream: 's', text });
  for (const id of ['c', 'd']) await ptk.publish('orders', { id, text: id, delayMs: 3_600_000 });
  seen.push(await ptk.delays.cancel('d'));
  await ptk.settled();
  await ptk.delays.reschedule('c', { delayMs: 0 });
  await ptk.settled();
  console.log(seen.sort().join(' '));
  await ptk.close();
}
void main();
