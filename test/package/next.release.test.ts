import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import { freshProject, installMs } from './fresh-project.ts';
import { root } from './installed.ts';
import { startPushedService } from './pushed-service.ts';

const { folder, install, run, remove } = freshProject();
const next = 'node_modules/next/dist/bin/next';
const env = { NEXT_TELEMETRY_DISABLED: '1' };
let built: string;

beforeAll(async () => {
  await install(inject('archive'), 'next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1');
  for (const source of ['examples/next', 'test/package/programs/next'])
    cpSync(join(root, source), folder, { recursive: true });
  built = await run([process.execPath, next, 'build'], env);
}, installMs);
afterAll(remove, installMs);

async function started() {
  const args = ['start', '--hostname', '127.0.0.1'];
  const { ptk, url } = await startPushedService({ folder, script: next, args, env });
  const post = async (path: string, json = {}) =>
    (await fetch(url + path, { method: 'POST', body: JSON.stringify(json) })).text();
  return {
    ptk,
    post,
    publish: (topic: string, message: object) => post('/orders', { topic, message }),
    shipment: async (key: string) => (await ptk.firestore.doc(`shipments/${key}`).get()).data(),
  };
}

test('next build passes without a warning, credentials or the optional packages', () => {
  expect(['pg', 'redis'].filter((name) => existsSync(join(folder, 'node_modules', name)))).toEqual(
    [],
  );
  expect(built).toMatch(/Turbopack[\s\S]*\/pubsub/);
  expect(built).not.toMatch(/warn|error/i);
});

test('the route handler of the manual receives a push', async () => {
  const { ptk, shipment } = await started();
  await ptk.publish('orders', { key: 'a', json: { total: 20 } });
  await expect.poll(() => shipment('a')).toEqual({ total: 20 });
});

test('another route publishes in order and with a delay', async () => {
  const { publish, shipment } = await started();
  for (const [key, delayMs] of [['a', 100], ['b']] as const)
    expect(await publish('orders', { key, stream: 's', delayMs, json: { key } })).toBe('published');
  await expect.poll(() => shipment('b')).toEqual({ key: 'b' });
  expect(await shipment('a')).toEqual({ key: 'a' });
});

test.each([
  ['AVRO', '{"type":"record","name":"Order","fields":[{"name":"total","type":"int"}]}'],
  ['PROTOCOL_BUFFER', 'syntax = "proto3"; message Order { int32 total = 1; }'],
] as const)('a route validates messages against a schema in %s', async (type, definition) => {
  const { ptk, publish } = await started();
  await ptk.pubsub.createSchema('order', type, definition);
  const schemaSettings = { schema: 'projects/shop/schemas/order', encoding: 'JSON' } as const;
  await ptk.pubsub.createTopic({ name: 'typed', schemaSettings });
  expect(await publish('typed', { key: 'a', json: { total: 20 } })).toBe('published');
  expect(await publish('typed', { key: 'b', json: { total: 'none' } })).toMatch(
    /^REFUSED: .*message\.total/,
  );
});

test('a route starts the embedded emulator', async () => {
  const { post } = await started();
  expect(await post('/local')).toBe('reminder');
});
