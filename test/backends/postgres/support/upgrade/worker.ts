/**
 * One instance of a service, using the toolkit build named in its argument. It reads commands from
 * stdin, reports in lines of JSON, and shuts down when stdin ends.
 */

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { type Message, Subscription } from '@google-cloud/pubsub';
import pg from 'pg';
import type { Outgoing } from '../../../../../src/entry/index.ts';
import { book, recordOrder } from '../postgres-ledger.ts';
import {
  type Command,
  consumers,
  liveStreams,
  type Plan,
  type Report,
  slowMs,
  template,
  topic,
} from './plan.ts';

const { name, build, url, pauseMs }: Plan = JSON.parse(process.argv[2] ?? '');
const entry = (file: string) => import(pathToFileURL(`${build}/entry/${file}.js`).href);
const { connect }: typeof import('../../../../../src/entry/index.ts') = await entry('index');
const { postgres }: typeof import('../../../../../src/entry/postgres.ts') = await entry('postgres');

const report = (line: Report) => console.log(JSON.stringify(line));
const logAt = (level: 'warn' | 'error') => (fields: object, text: string) =>
  report({ said: 'logged', level, text, fields });

// The toolkit does not report which duplicates it has received, so this worker observes the events
// of the Pub/Sub client.
const { emit } = Subscription.prototype;
Subscription.prototype.emit = function (this: Subscription, event: string, message: Message) {
  if (event === 'message' && message.attributes.copy)
    report({
      said: 'copy',
      consumer: this.name.replace(/.*\//, ''),
      key: message.attributes['ptk-key'] ?? '',
    });
  return emit.call(this, event, message);
};

const pool = new pg.Pool({ connectionString: url, application_name: name, query_timeout: 30_000 });
pool.on('connect', (client) => client.on('error', (error) => logAt('error')({}, error.message)));
const ptk = await connect({
  database: postgres(pool),
  create: false,
  log: { debug() {}, info() {}, warn: logAt('warn'), error: logAt('error') },
});

/** The kinds of message whose next handler is slow. */
const slowKinds = new Set<string>();
const kindOf = (consumer: string, isOrdered: boolean) => `${consumer} ${isOrdered}`;

for (const consumer of consumers)
  await ptk.subscribe(
    consumer,
    async (message, { transaction, attempt }) => {
      await book(transaction, consumer, message, name);
      if (message.text() === 'fails once' && attempt === 1)
        throw new Error('the first attempt fails');
      const { key = '', stream, attributes } = message;
      if (!slowKinds.delete(kindOf(consumer, stream !== undefined))) return;
      report({ said: 'slow', consumer, key, stream, attributes, text: message.text() });
      await sleep(slowMs);
      report({ said: 'slow ended', consumer, key });
    },
    {
      topic,
      transaction: true,
      ...(consumer === 'billing' && { retry: { minMs: 200, maxMs: 1_000 } }),
    },
  );

async function publishIn(end: 'COMMIT' | 'ROLLBACK', messages: readonly Outgoing[]) {
  const transaction = await pool.connect();
  await transaction.query('BEGIN');
  await ptk.publish(topic, messages, { transaction });
  for (const message of messages) await recordOrder(transaction, message);
  await transaction.query(end);
  transaction.release();
}

let count = 0;
let isPublishing = false;
let publishing = Promise.resolve();

async function publishUntilStopped() {
  while (isPublishing) {
    const n = ++count;
    const text = n % 9 === 0 ? 'fails once' : 'order';
    const unordered = { key: `${name}/${n}/plain`, text, ...(n % 5 === 0 && { delayMs: 2_000 }) };
    await publishIn(n % 7 === 0 ? 'ROLLBACK' : 'COMMIT', [
      { key: `${name}/${n}/ordered`, stream: liveStreams[n % liveStreams.length], text },
      unordered,
    ]);
    await sleep(pauseMs);
  }
}

async function stopPublishing() {
  isPublishing = false;
  await publishing;
}

const commands: Record<Command, () => unknown> = {
  seed: () =>
    ptk.publish(topic, [
      { key: `${template}-ordered`, stream: template, text: 'order' },
      { key: `${template}-plain`, text: 'order' },
      { key: `${template}-delayed`, delayMs: 30 * 86_400_000, text: 'order' },
    ]),
  publish() {
    isPublishing = true;
    publishing = publishUntilStopped();
  },
  rest: stopPublishing,
  slow() {
    for (const consumer of consumers)
      for (const isOrdered of [true, false]) slowKinds.add(kindOf(consumer, isOrdered));
  },
};

report({ said: 'done' });
for await (const command of createInterface({ input: process.stdin })) {
  await commands[command as Command]();
  report({ said: 'done' });
}
await stopPublishing();
// Another worker must release this message.
await publishIn('COMMIT', [{ key: `${name}/last`, text: 'order', delayMs: 2_000 }]);
await ptk.close();
await pool.end();
