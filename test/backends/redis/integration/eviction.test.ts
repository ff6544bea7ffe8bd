/** @module-tag redis-server */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { configOf } from '../../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../../src/runtime/open.ts';
import type { RedisClient } from '../../../../src/shared/backends/redis/client.ts';
import { redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import { silentLog as log } from '../../../../src/testing/doubles.ts';
import { dedupRecord } from '../../../support/data/dedup-records.ts';
import { connectedRedis } from '../../../support/databases/redis-client.ts';
import { type RedisServer, startRedisServer } from '../../../support/servers/redis-server.ts';
import { connections, recorder } from '../../../support/setups/connected.ts';

const { connectedAnew } = connections();
let server: RedisServer;
let redis: Awaited<ReturnType<typeof connectedRedis>>;
beforeAll(async () => {
  server = await startRedisServer();
  redis = await connectedRedis(server.url);
});
beforeEach(async () => {
  await redis.flushAll();
  await redis.configSet('maxmemory-policy', 'volatile-lru');
});
afterAll(async () => {
  redis.destroy();
  await server.kill();
});

const refusal = { code: 'INVALID_SETTINGS', message: expect.stringContaining('to noeviction') };

test.each(['volatile-ttl', 'allkeys-lfu'])(
  'under %s a record store writes nothing, until the policy is corrected',
  async (policy) => {
    await redis.configSet('maxmemory-policy', policy);
    const store = redisRecordStore(redis, 'ptk:dedup:');
    const claim = () => store.put('c~k', dedupRecord(), 'absent', 60_000);
    for (const _ of [1, 2]) await expect(claim()).rejects.toMatchObject(refusal);
    expect(await store.get('c~k')).toBeUndefined();
    await redis.configSet('maxmemory-policy', 'noeviction');
    expect(await claim()).toHaveProperty('version');
  },
);

test('subscribe and receive refuse a client that was passed in', async () => {
  const ptk = await connectedAnew({ redis, store: 'redis' });
  await expect(ptk.subscribe('orders', () => {})).rejects.toMatchObject(refusal);
  await expect(ptk.receive('pushed', () => {}, { topic: 'orders' })).rejects.toMatchObject(refusal);
});

test('a program that was refused can use the server as a cache, as the error advises', async () => {
  const start = async (store: 'redis' | 'two-tier') =>
    (await connectedAnew({ redis, store })).subscribe('orders', () => {});
  await expect(start('redis')).rejects.toThrow("store: 'two-tier'");
  await expect(start('two-tier')).resolves.toBeDefined();
});

test('a worker starts while Redis is down', async () => {
  const down = () => Promise.reject(new Error('down'));
  const client: RedisClient = { isOpen: true, eval: down, evalSha: down };
  const ptk = await connectedAnew({ redis: client, store: 'redis' });
  await expect(ptk.subscribe('orders', () => {})).resolves.toBeDefined();
});

test('the cache of two tiers may evict', async () => {
  const ptk = await connectedAnew({ redis, store: 'two-tier' });
  const { handle, until } = recorder();
  await ptk.subscribe('orders', handle);
  await ptk.publish('orders', { key: 'a', text: 'a' });
  await until(1);
  await expect.poll(() => redis.keys('ptk:done:*')).toHaveLength(1);
});

function opened(program: 'dedup' | 'statusCommand', STORE: string) {
  const environment = { GOOGLE_CLOUD_PROJECT: 'evicts', SINK: 'http://127.0.0.1:1', STORE };
  const config = configOf(program, { ...environment, CONSUMER: 'c', REDIS_URL: server.url });
  const runtime = openRuntime(config, { log });
  onTestFinished(runtime.close);
  return runtime;
}

test('a function refuses the server unless it is a cache, and a command can read it', async () => {
  await expect(opened('dedup', 'redis').records()).rejects.toMatchObject(refusal);
  await expect(opened('dedup', 'two-tier').redis()).resolves.toBeDefined();
  expect(await (await opened('statusCommand', 'redis').records()).get('c~k')).toBeUndefined();
});
