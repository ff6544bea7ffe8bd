import { cpSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import type { Toolkit } from '../../src/connect/api.ts';
import { searchSize } from '../support/runner/seed.ts';
import { freshProject, installMs } from './fresh-project.ts';
import { root } from './installed.ts';
import { startPushedService } from './pushed-service.ts';

const { folder, install, run, remove } = freshProject();
const next = 'node_modules/next/dist/bin/next';
const env = { NEXT_TELEMETRY_DISABLED: '1' };
/** The cache and the source maps do not affect the built code. A search builds without this file. */
const fasterConfig = `export default {
  experimental: { turbopackFileSystemCacheForBuild: false, turbopackSourceMaps: false, turbopackInputSourceMaps: false },
};`;
const closers: (() => Promise<void>)[] = [];
let built: string;
let ptk: Toolkit;
let url: string;

beforeAll(async () => {
  await install(inject('archive'), 'next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1');
  for (const source of ['examples/next', 'test/package/programs/next'])
    cpSync(join(root, source), folder, { recursive: true });
  if (searchSize({ usual: true, search: false }))
    writeFileSync(join(folder, 'next.config.js'), fasterConfig);
  built = await run([process.execPath, next, 'build'], env);
  ({ ptk, url } = await startPushedService({
    folder,
    script: next,
    args: ['start', '--hostname', '127.0.0.1'],
    env,
    defer: (close) => closers.unshift(close),
  }));
}, installMs);
afterAll(async () => {
  for (const close of closers) await close();
  remove();
}, installMs);

const post = async (path: string, json = {}) => {
  // On a busy machine, a request could meet a connection that is being closed as idle.
  const request = { method: 'POST', headers: { connection: 'close' }, body: JSON.stringify(json) };
  return (await fetch(url + path, request)).text();
};
const publish = (topic: string, message: object) => post('/orders', { topic, message });
const shipment = async (key: string) => (await ptk.firestore.doc(`shipments/${key}`).get()).data();

test('next build passes without a warning, credentials or the optional packages', () => {
  expect(['pg', 'redis'].filter((name) => existsSync(join(folder, 'node_modules', name)))).toEqual(
    [],
  );
  expect(built).toMatch(/Turbopack[\s\S]*\/pubsub/);
  expect(built).not.toMatch(/warn|error/i);
});

test('the route handler of the manual receives a push', async () => {
  await ptk.publish('orders', { key: 'pushed', json: { total: 20 } });
  await expect.poll(() => shipment('pushed')).toEqual({ total: 20 });
});

test('another route publishes in order and with a delay', async () => {
  for (const [key, delayMs] of [['a', 100], ['b']] as const)
    expect(await publish('orders', { key, stream: 's', delayMs, json: { key } })).toBe('published');
  await expect.poll(() => shipment('b')).toEqual({ key: 'b' });
  expect(await shipment('a')).toEqual({ key: 'a' });
});

test.each([
  ['AVRO', '{"type":"record","name":"Order","fields":[{"name":"total","type":"int"}]}'],
  ['PROTOCOL_BUFFER', 'syntax = "proto3"; message Order { int32 total = 1; }'],
] as const)('a route validates messages against a schema in %s', async (type, definition) => {
  await ptk.pubsub.createSchema(type, type, definition);
  const schemaSettings = { schema: `projects/shop/schemas/${type}`, encoding: 'JSON' } as const;
  await ptk.pubsub.createTopic({ name: type, schemaSettings });
  expect(await publish(type, { key: 'a', json: { total: 20 } })).toBe('published');
  expect(await publish(type, { key: 'b', json: { total: 'none' } })).toMatch(
    /^REFUSED: .*message\.total/,
  );
});

test('a route starts the embedded emulator', async () => {
  expect(await post('/local')).toBe('reminder');
});
