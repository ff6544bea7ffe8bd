import { createServer, type RequestListener } from 'node:http';
import pg from 'pg';
import { connect, deadLetter, type Message, type Toolkit } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';

/**
 * A user's service, which knows only Terraform's `environment` and its own names:
 * `service.ts push|pull SUBSCRIPTION TOPIC`. It prints a line for each message that it has handled,
 * and publishes a set of messages on `POST /place`.
 */
const [how, subscription = '', topic = ''] = process.argv.slice(2);
const { DATABASE_URL: connectionString, DATABASE_SCHEMA: schema } = process.env;
const pool = connectionString && new pg.Pool({ connectionString }).on('error', () => {});
// The service only passes transactions on, so their type does not matter.
const ptk = pool
  ? ((await connect({ database: postgres(pool, { schema }) })) as unknown as Toolkit)
  : await connect();

function handle(message: Message, { attempt }: { readonly attempt: number }) {
  const { name, dueMs = 0 } = JSON.parse(message.data.toString());
  if (name === 'flaky' && attempt === 1) throw new Error('the first attempt fails');
  if (name === 'hopeless') return deadLetter('refused', 'nobody can handle it');
  return console.log(JSON.stringify({ handled: name, isEarly: Date.now() < dueMs }));
}

async function place(): Promise<void> {
  const named = (name: string, more = {}) => ({ key: name, json: { name, ...more } });
  for (const name of ['twice', 'twice', 'flaky', 'hopeless']) await ptk.publish(topic, named(name));
  for (const name of ['first', 'second', 'third'])
    await ptk.transaction((transaction) =>
      ptk.publish(topic, { ...named(name), stream: 'order-17' }, { transaction }),
    );
  await ptk.publish(topic, { ...named('replaced'), id: 'later', delayMs: 3_600_000 });
  await ptk.publish(topic, {
    ...named('later', { dueMs: Date.now() + 1_500 }),
    id: 'later',
    delayMs: 1_500,
  });
}

const options = { retry: { attempts: 3, minMs: 1_000, maxMs: 1_000 } };
const routes: Record<string, RequestListener> = {
  '/place': (_, response) =>
    void place().then(
      () => response.end(),
      (error) => response.writeHead(500).end(String(error)),
    ),
  '/tasks/release': ptk.release,
  '/work': ptk.work,
};
if (how === 'push') routes['/pubsub'] = (await ptk.receive(subscription, handle, options)).listener;
else await ptk.subscribe(subscription, handle, options);

createServer((request, response) =>
  (routes[request.url ?? ''] ?? (() => response.end()))(request, response),
).listen(Number(process.env.PORT), '127.0.0.1');
