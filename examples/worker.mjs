import { setTimeout } from 'node:timers/promises';
import { connect } from 'pubsub-toolkit';

const ptk = await connect({ projectId: 'shop', emulator: true });
process.once('SIGTERM', () => ptk.close());

async function bill(message, { signal }) {
  console.log('billing', message.key);
  await setTimeout(500, undefined, { signal }); // your work
  console.log('billed', message.json().total);
}

await ptk.subscribe('billing', bill, { topic: 'orders', concurrency: 10 });
await ptk.publish('orders', { key: 'order-17', json: { total: 20 } });
