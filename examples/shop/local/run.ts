import { join } from 'node:path';
import express from 'express';
import { consoleHandler } from 'pubsub-toolkit/console';
import { listen } from './listen.ts';
import { startShop } from './shop.ts';

// npm run example:shop: runs the shop with five orders a second, until Ctrl-C.

// The listeners stay, because npm passes Ctrl-C on, so that it arrives twice.
const stopped = new Promise((stop) => process.on('SIGINT', stop).on('SIGTERM', stop));

console.log('Starting Postgres, the emulator and six processes.');
const shop = await startShop({
  folder: join(import.meta.dirname, '..'),
  cli: join(import.meta.dirname, '../../../dist/src/cli/main.js'),
  seed: 1,
  faults: [{ kind: 'duplicate', probability: 0.05 }],
  instances: { orders: 2, billing: 2, shipping: 2 },
  customers: 50,
  ordersPerSecond: 5,
  reminderDelayMs: 15_000,
  onLine(instance, line) {
    const { message = line, reason = '' } = line.startsWith('{') ? JSON.parse(line) : {};
    console.log(`${instance}: ${message} ${reason}`);
  },
});
void shop.customers.placeMany(Number.POSITIVE_INFINITY);

// A console shows one database.
const app = express();
const consoles = await listen(app);
for (const [name, environment] of Object.entries(shop.environments)) {
  app.use(`/${name}`, consoleHandler({ environment }));
  console.log(`Console of ${name}: ${consoles.url}/${name}/`);
}
console.log('Their charts of handled messages update every five minutes. Press Ctrl-C to stop.');

const progress = setInterval(() => console.log(shop.progress()), 5_000);

await stopped;
clearInterval(progress);
consoles.close();
await shop.stop();
console.log('Stopped.');
process.exit(0);
