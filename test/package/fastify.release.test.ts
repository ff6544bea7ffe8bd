import { copyFileSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { isListening, openRequest } from '../support/clients/open-request.ts';
import { startNode } from '../support/processes/node-process.ts';
import { searchSize } from '../support/runner/seed.ts';
import { freshProject, installMs } from './fresh-project.ts';
import { installed, root } from './installed.ts';
import { startPushedService } from './pushed-service.ts';

const framework = freshProject();
const folder = installed('newest', ['fastify', 'pg', 'redis']);
const script = 'server.mjs';

beforeAll(async () => {
  await framework.install('fastify@5.12.10');
  symlinkSync(join(framework.folder, 'node_modules/fastify'), join(folder, 'node_modules/fastify'));
  copyFileSync(join(root, 'examples/fastify.mjs'), join(folder, script));
}, installMs);
afterAll(framework.remove, installMs);

const typed = (type: string) => ({ attributes: { 'content-type': type } });
/** In an unwrapped push the attributes are headers, so they choose Fastify's body parser. */
const messages = [
  { key: 'json', data: Buffer.from('{ "total": 20 }'), ...typed('application/json') },
  { key: 'broken-json', data: Buffer.from('{'), ...typed('application/json') },
  { key: 'invalid-type', data: Buffer.from('a'), ...typed('order') },
  { key: 'binary', data: Buffer.from([0, 255, 254]) },
  { key: 'empty', data: Buffer.alloc(0) },
  { key: 'large', data: Buffer.alloc(9_000_000, 255) },
];

test.each(searchSize({ usual: ['unwrapped'], search: ['wrapped', 'unwrapped'] }))(
  'the server of the manual receives %s pushes of any type and size',
  async (format) => {
    const isUnwrapped = format === 'unwrapped';
    const { ptk, lines } = await startPushedService({ folder, script, isUnwrapped });
    for (const message of messages) await ptk.publish('orders', message);
    await expect
      .poll(() => lines.toSorted())
      .toEqual(messages.map(({ key, data }) => `shipped ${key} ${data.length}`).toSorted());
  },
);

test('the server of the manual acks a push, and answers a tick', async () => {
  const { url } = await startPushedService({ folder, script });
  const post = (path: string, body: string) => fetch(url + path, { method: 'POST', body });
  const push = JSON.stringify({ message: { messageId: '1', data: btoa('a') } });
  expect((await post('/pubsub', push)).status).toBe(204);
  expect((await post('/pubsub', '{')).status).toBe(400);
  expect(await (await post('/work', '')).json()).toMatchObject({ published: 0 });
});

test('in production mode, the server of the manual ships each order of a burst once', async () => {
  const { ptk, emulator, lines } = await startPushedService({ folder, script, production: true });
  const length = searchSize({ usual: 20, search: 50 });
  const orders = Array.from({ length }, (_, n) => ({ key: `order-${n}`, text: 'a' }));
  for (const _ of [1, 2]) await ptk.publish('orders', orders);
  await expect.poll(() => emulator.pubsub.backlog('projects/shop/subscriptions/shipping')).toBe(0);
  await expect
    .poll(() => lines.toSorted())
    .toEqual(orders.map(({ key }) => `shipped ${key} 1`).sort());
});

test('after SIGTERM, the server of the manual finishes a request in flight, closes the keep-alive connection and exits', async () => {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const port = await freePort();
  const route = `app.addContentTypeParser('*', { parseAs: 'string' }, async (_, body) => body);
    app.put('/orders', ({ body }) => ptk.publish('orders', { text: body }));`;
  // The test must not race with the timer that closes all connections.
  const code = readFileSync(join(folder, script), 'utf8')
    .replace('7_000', '600_000')
    .replace('await app.listen', `${route} $&`);
  const env = {
    ...emulator.env,
    METADATA_SERVER_DETECTION: 'none',
    GOOGLE_CLOUD_PROJECT: 'shop',
    HOST: '127.0.0.1',
    PORT: `${port}`,
  };
  const args = ['--input-type=module', '--eval', code];
  const { child, ended } = startNode({ args, env, cwd: folder }, console.log);
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(() => isListening(port)).toBe(true);
  const request = await openRequest(port, 'PUT /orders', 'order-17');
  child.kill('SIGTERM');
  await expect.poll(() => isListening(port)).toBe(false);
  expect(await request.finish()).toMatch(/^HTTP\/1.1 200/);
  expect(await ended).toEqual({ code: 0, signal: null });
});
