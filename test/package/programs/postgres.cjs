const { registerHooks } = require('node:module');

// Transaction, outbox, stream and delay on a pool, from CommonJS; prints what was handled, and which of
// Google's clients were loaded.
const clients = new Set();
registerHooks({
  load(url, context, next) {
    const [, name] = /\/@google-cloud\/(firestore|pubsub|tasks)\//.exec(url) ?? [];
    if (name) clients.add(name);
    return next(url, context);
  },
});

const { Pool } = require('pg');
const { connect } = require('pubsub-toolkit');
const { postgres } = require('pubsub-toolkit/postgres');

async function main([connectionString, schema]) {
  const pool = new Pool({ connectionString });
  const ptk = await connect({
    projectId: 'shop',
    emulator: true,
    database: postgres(pool, { schema }),
  });
  const handled = [];
  const done = Promise.withResolvers();
  await ptk.subscribe('ledger', ({ key }) => void (handled.push(key) === 2 && done.resolve()), {
    topic: 'orders',
    transaction: true,
  });
  const messages = [
    { key: 'now', stream: 's', text: 'x' },
    { key: 'later', stream: 's', text: 'x', delayMs: 100 },
  ];
  await ptk.transaction((transaction) => ptk.publish('orders', messages, { transaction }));
  await done.promise;
  await ptk.tick();
  await ptk.close();
  await pool.end();
  console.log(JSON.stringify({ handled, clients: [...clients] }));
}
void main(process.argv.slice(2));
