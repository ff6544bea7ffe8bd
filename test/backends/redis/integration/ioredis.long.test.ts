import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { ioredisClient } from '../../../../src/shared/backends/redis/client.ts';
import { checkRedis, redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import { newKeyPrefix } from '../../../support/data/unique-names.ts';
import {
  type Note,
  note,
  recordStoreSuite,
} from '../../../support/databases/record-store-suite.ts';
import { type RedisCluster, startRedisCluster } from '../../../support/servers/redis-cluster.ts';

const hourMs = 3_600_000;

let cluster: RedisCluster;
beforeAll(async () => {
  cluster = await startRedisCluster();
});
afterAll(() => cluster.close());

const clients = {
  ioredis: () => new Redis(inject('redisUrl')),
  'ioredis cluster': () =>
    new Cluster(cluster.nodes.map(({ port }) => ({ host: '127.0.0.1', port }))),
};

for (const [name, connect] of Object.entries(clients)) {
  recordStoreSuite(name, async () => {
    const client = connect();
    return {
      store: redisRecordStore(ioredisClient(client), newKeyPrefix()),
      close: async () => void (await client.quit()),
    };
  });
}

describe.each(Object.keys(clients) as (keyof typeof clients)[])('%s', (name) => {
  test('writes the documented key with a TTL, and passes checkRedis', async () => {
    const client = clients[name]();
    onTestFinished(() => client.disconnect());
    const prefix = `${newKeyPrefix()}ptk:dedup:`;
    const store = redisRecordStore<Note>(ioredisClient(client), prefix);
    await store.put('billing~io', note('r'), 'absent', hourMs);
    await store.put('billing~io', note('r', 2), '1.r', hourMs);
    expect(await client.pttl(`${prefix}billing:io`)).toBeGreaterThan(hourMs / 2);
    expect(await checkRedis(ioredisClient(client), prefix)).toBe('noeviction');
  });
});

test('a cluster behind ioredis has keys on every node', async () => {
  const client = clients['ioredis cluster']();
  onTestFinished(() => client.disconnect());
  // Only this file uses the cluster, so the prefix can be fixed, which gives fixed hash slots.
  const store = redisRecordStore<Note>(ioredisClient(client), 'ptk:spread:');
  const before = await cluster.sizes();
  for (let key = 0; key < 30; key++) await store.put(`billing~${key}`, note('r'), 'absent', hourMs);
  expect((await cluster.sizes()).map((keys, node) => keys > (before[node] ?? 0))).toEqual([
    true,
    true,
    true,
  ]);
});
