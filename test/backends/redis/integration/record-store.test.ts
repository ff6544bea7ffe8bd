/** @module-tag redis-server */
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import type { RedisClient } from '../../../../src/shared/backends/redis/client.ts';
import { checkRedis, redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../../src/testing/doubles.ts';
import { newKeyPrefix } from '../../../support/data/unique-names.ts';
import {
  type Note,
  note,
  recordStoreSuite,
} from '../../../support/databases/record-store-suite.ts';
import {
  type RedisServer,
  startRedisServer,
  startValkeyServer,
} from '../../../support/servers/redis-server.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

const connect = (url = inject('redisUrl')) => createClient({ url }).connect();

function contractOn(name: string, url: () => string): void {
  recordStoreSuite(name, async () => {
    const client = await connect(url());
    return {
      store: redisRecordStore(client, newKeyPrefix()),
      close: async () => void (await client.close()),
    };
  });
}

contractOn('redis', () => inject('redisUrl'));

describe('Valkey', { tags: 'valkey-server' }, () => {
  let valkey: RedisServer;
  beforeAll(async () => {
    valkey = await startValkeyServer();
  });
  afterAll(() => valkey.kill());
  contractOn('valkey', () => valkey.url);
});

describe('redisRecordStore', () => {
  let client: Awaited<ReturnType<typeof connect>>;
  beforeAll(async () => {
    client = await connect();
  });
  afterAll(() => client.close());

  test('each write sets the requested TTL on the documented key', async () => {
    const prefix = newKeyPrefix();
    const store = redisRecordStore<Note>(client, prefix);
    await store.put('billing~abc', note('r'), 'absent', 5_000_000);
    expect(await client.pTTL(`${prefix}billing:abc`)).toBeGreaterThan(4_000_000);
    await store.put('billing~abc', note('r', 2), '1.r', 9_000_000);
    expect(await client.pTTL(`${prefix}billing:abc`)).toBeGreaterThan(8_000_000);
    await store.put('billing~abc', note('r', 3), '2.r', 'forever');
    expect(await client.pTTL(`${prefix}billing:abc`)).toBe(-1);
    await client.del(`${prefix}billing:abc`);
  });

  test('a claim, a renewal, a completion and a failure each set a TTL', async () => {
    const prefix = newKeyPrefix();
    const store = redisRecordStore<DedupRecord>(client, prefix);
    const left: number[] = [];
    const watched: typeof store = {
      get: store.get,
      async put(key, ...rest) {
        const result = await store.put(key, ...rest);
        left.push(await client.pTTL(`${prefix}${key.replace('~', ':')}`));
        return result;
      },
    };
    const system = manualSystem();
    const parts = {
      consumer: 'c',
      store: watched,
      system,
      log: silentLog,
      options: { leaseMs: 3_000, ttlSeconds: 3_600 },
    };
    const context = { signal: new AbortController().signal };
    const deliver = createDedup(parts)(async ({ attributes }) => {
      const claimed = left.length;
      await system.time.advance(1_000);
      await expect.poll(() => left.length).toBeGreaterThan(claimed);
      if (attributes['ptk-key'] === 'fails') throw new Error('the handler fails');
    });
    for (const key of ['ends', 'fails'])
      await deliver(testMessage({ attributes: { 'ptk-key': key } }), context);
    expect(left).toHaveLength(6);
    for (const ttlMs of left) expect(ttlMs).toBeGreaterThan(3_000_000);
  });

  test('the claim of one key takes one round trip, and so does a duplicate', async () => {
    // Uses a private server, because another test may load the Lua script on the shared server
    // first.
    const server = await startRedisServer();
    const client = await connect(server.url);
    onTestFinished(() => client.close().then(server.kill));
    const commands: string[] = [];
    const counted: RedisClient = {
      isOpen: true,
      eval(script, options) {
        commands.push('eval');
        return client.eval(script, options);
      },
      evalSha(sha1, options) {
        commands.push('evalSha');
        return client.evalSha(sha1, options);
      },
    };
    const store = redisRecordStore<Note>(counted, 'ptk:trips:');
    await store.put('a', note('r'), 'absent', 60_000);
    await store.put('b', note('r'), 'absent', 60_000);
    await store.put('b', note('s'), 'absent', 60_000);
    expect(commands).toEqual(['evalSha', 'eval', 'evalSha', 'evalSha']);
  });
});

test('a record whose TTL was removed is unreadable and cannot be claimed', async () => {
  const client = await connect();
  const prefix = newKeyPrefix();
  const store = redisRecordStore<Note>(client, prefix);
  await store.put('k', note('r'), 'absent', 60_000);
  await client.persist(`${prefix}k`);
  await expect(store.get('k')).rejects.toMatchObject({
    code: 'RECORD_UNREADABLE',
    message: expect.stringContaining(`${prefix}k holds a value whose age is unknown`),
  });
  await expect(store.put('k', note('s'), 'absent', 60_000)).rejects.toMatchObject({
    code: 'RECORD_UNREADABLE',
  });
  await client.del(`${prefix}k`);
  await client.close();
});

describe('checkRedis', () => {
  test('refuses a policy that evicts, and accepts one that it cannot read', async () => {
    const server = await startRedisServer('--maxmemory-policy', 'volatile-lru');
    const client = await connect(server.url);
    await expect(checkRedis(client, 'ptk:dedup:')).rejects.toThrow('volatile-lru');
    await client.configSet('maxmemory-policy', 'noeviction');
    expect(await checkRedis(client, 'ptk:dedup:')).toBe('noeviction');
    await client.configSet('maxmemory-policy', 'allkeys-lru');
    await client.sendCommand(['ACL', 'SETUSER', 'default', '-info']);
    expect(await checkRedis(client, 'ptk:dedup:')).toBeUndefined();
    client.destroy();
    await server.kill();
  });

  test('succeeds if the probe of an earlier process expires during the check', async () => {
    const [client, prefix] = [await connect(), newKeyPrefix()];
    await checkRedis(client, prefix);
    const evalSha = client.evalSha.bind(client);
    let deleted = 0;
    const expiring: typeof evalSha = async (...call) => {
      const reply = await evalSha(...call);
      deleted ||= await client.del(`${prefix}probe`);
      return reply;
    };
    const watched = {
      isOpen: true,
      isReady: true,
      isPubSubActive: false,
      evalSha: expiring,
      eval: client.eval.bind(client),
    };
    expect([await checkRedis(watched, prefix), deleted]).toEqual(['noeviction', 1]);
    await client.close();
  });

  test('refuses a key that has no time to live', async () => {
    const client = await connect();
    const prefix = newKeyPrefix();
    await redisRecordStore<Note>(client, prefix).put('probe', note('r'), 'absent', 'forever');
    await expect(checkRedis(client, prefix)).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringMatching(`${prefix}probe .* -1 ms`),
    });
    await client.del(`${prefix}probe`);
    await client.close();
  });
});
