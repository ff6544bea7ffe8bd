/**
 * `npm run screenshots`: takes the pictures of the web console in `docs/operate.md`. They show the demo's webhooks, after one number of a stream went
 * missing and some webhooks were published for later.
 */

import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { PubSub } from '@google-cloud/pubsub';
import { chromium } from 'playwright-core';
import { readDeliveries } from '../demo/input.ts';
import { projectId, topics } from '../demo/stack.ts';
import { seededRandom } from '../src/emulator/core/faults.ts';
import { system } from '../src/shared/core/time.ts';
import { firestoreClient } from '../src/shared/firestore/client.ts';
import { firestoreStreamStore } from '../src/shared/firestore/streams.ts';
import { chromiumPath, quietChromium } from '../test/support/chromium.ts';
import { pictured, pictureOf, pictureSources, sourceOf } from './console-pictures.ts';

const command = fileURLToPath(new URL('../dist/src/cli/main.js', import.meta.url));
const consumer = 'demo';
const stream = 'Codertocat/Hello-World/issues';
const minute = 60_000;

/** `npm run demo -- --keep`, once all its webhooks are done; resolves to the address of its console. */
async function startDemo() {
  const demo = spawn(process.execPath, [command, 'demo', '--keep'], { stdio: ['ignore', 'pipe', 'inherit'] });
  process.once('exit', () => demo.kill());
  for await (const line of createInterface({ input: demo.stdout })) {
    const [, name, value] = /^export (\w+)=(.*)$/.exec(line) ?? [];
    if (name) process.env[name] = value;
    const [address] = /http:\S+\/console\//.exec(line) ?? [];
    if (address) return address;
  }
  throw new Error('the demo ended before it named its console');
}

/** The next number of a stream never comes, and three behind it do; a webhook of every second kind is due later. */
async function addWhatWaits(): Promise<void> {
  const [pubsub, db] = [new PubSub({ projectId }), firestoreClient({ projectId })];
  const webhooks = readDeliveries(1, 0, seededRandom(1));
  const { state } = await firestoreStreamStore(db, system.clock).look(stream, []);
  if (!('counter' in state)) throw new Error(`the demo has numbered nothing in ${stream}`);
  const { next, epoch } = state.counter;
  const place = { 'ptk-stream': stream, 'ptk-epoch': String(epoch) };
  for (const ahead of [1, 2, 3]) {
    const number = String(next + ahead);
    const attributes = { ...place, 'ptk-seq': number, 'ptk-key': `issues-${number}` };
    await pubsub.topic(topics.final).publishMessage({ data: webhooks[ahead]?.data ?? Buffer.alloc(0), attributes });
  }
  const later = webhooks.filter((_, index) => index % 8 === 0);
  for (const [index, { stream: kind = 'webhook', data }] of later.entries()) {
    const attributes = { 'ptk-key': `${kind}/reminder`, 'ptk-delay-ms': String(Math.round(5 * minute * 1.25 ** index)) };
    await pubsub.topic(topics.delayed).publishMessage({ data, attributes });
  }
  await Promise.all([pubsub.close(), db.terminate()]);
}

const path = chromiumPath();
if (path === undefined)
  throw new Error('the pictures need a Chromium: install Debian’s package chromium, or set CHROMIUM to the path of one');
const address = await startDemo();
await addWhatWaits();
const browser = await chromium.launch({ executablePath: path, args: quietChromium });
const view = await browser.newPage({ viewport: { width: 1_000, height: 560 }, timezoneId: 'UTC' });
const done = readDeliveries(1, 0, seededRandom(1)).find((webhook) => webhook.stream === stream);
const addresses = {
  message: `message?${new URLSearchParams({ key: done?.key ?? '' })}`,
  stream: `stream?${new URLSearchParams({ stream, consumer })}`,
  delayed: 'delayed',
  once: 'once',
};
for (const page of pictured) {
  await view.goto(address + addresses[page]);
  // A publisher that has just numbered a message may be about to publish it, so the button comes a moment later.
  if (page === 'stream') await view.locator('.why .main').waitFor();
  await view.screenshot({ path: pictureOf(page) });
}
writeFileSync(pictureSources, `${JSON.stringify(Object.fromEntries(pictured.map((page) => [page, sourceOf(page)])), undefined, 2)}\n`);
await browser.close();
process.exit(0);
