import { Cluster, Redis } from 'ioredis';
import { createClient, createClientPool, createCluster, createSentinel } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ioredisClient, type RedisClient } from '../../src/shared/redis/client.ts';
import { redisRecordStore } from '../../src/shared/redis/records.ts';
import { isLong } from '../support/long-form.ts';
import { type Network, openNetwork } from '../support/network.ts';
import { startLoneNode, startSentinel } from '../support/redis-cluster.ts';
import { type RedisServer, startRedisServer } from '../support/redis-server.ts';
import { type Note, note } from './record-store.ts';

type Open = { readonly client: RedisClient; destroy(): unknown };

const patienceMs = 400;
const commandOptions = { timeout: patienceMs };
const socket = { reconnectStrategy: 50 };
const quiet = <C extends { on(event: 'error', listener: () => void): unknown }>(client: C): C => {
  client.on('error', () => undefined);
  return client;
};
const ofIoredis = (client: Redis | Cluster): Open => ({ client: ioredisClient(quiet(client)), destroy: () => client.disconnect() });
const ofRedis = async (client: RedisClient & { connect(): Promise<unknown>; destroy(): unknown }): Promise<Open> => {
  await client.connect();
  return { client, destroy: () => client.destroy() };
};

const servers: Record<'single' | 'cluster', { readonly network: Network; readonly server: RedisServer }> = {} as never;
let sentinel: Awaited<ReturnType<typeof startSentinel>>;
beforeAll(async () => {
  for (const kind of ['single', 'cluster'] as const) {
    const network = await openNetwork();
    const server = await (kind === 'single' ? startRedisServer() : startLoneNode(network.port));
    network.leadTo(server.port);
    servers[kind] = { network, server };
  }
  sentinel = await startSentinel(servers.single.network.port);
});
afterAll(async () => {
  await sentinel.kill();
  for (const { network, server } of Object.values(servers)) await Promise.all([network.close(), server.kill()]);
});

const port = (kind: keyof typeof servers) => servers[kind].network.port;
const url = (kind: keyof typeof servers) => `redis://127.0.0.1:${port(kind)}`;
const clients: Record<string, readonly [keyof typeof servers, () => Open | Promise<Open>]> = {
  'one connection': ['single', () => ofRedis(quiet(createClient({ url: url('single'), commandOptions, socket })))],
  'a pool': ['single', () => ofRedis(quiet(createClientPool({ url: url('single'), commandOptions, socket })))],
  'a cluster': ['cluster', () => ofRedis(quiet(createCluster({ rootNodes: [{ url: url('cluster') }], defaults: { socket } })))],
  'a sentinel': [
    'single',
    () => {
      const sentinelRootNodes = [{ host: '127.0.0.1', port: sentinel.port }];
      return ofRedis(quiet(createSentinel({ name: 'main', sentinelRootNodes, nodeClientOptions: { socket } })));
    },
  ],
  ioredis: ['single', () => ofIoredis(new Redis(port('single')))],
  'ioredis that never gives a command up': ['single', () => ofIoredis(new Redis(port('single'), { maxRetriesPerRequest: null }))],
  'a cluster of ioredis': ['cluster', () => ofIoredis(new Cluster([{ host: '127.0.0.1', port: port('cluster') }]))],
};
/** Of each package the client that most use. */
const tried = Object.entries(clients).filter(([name]) => isLong || ['one connection', 'a cluster', 'ioredis'].includes(name));
const holding = tried.filter(([name]) => !['one connection', 'a pool'].includes(name));

async function claiming(name: string, [kind, open]: (typeof clients)[string]) {
  const { client, destroy } = await open();
  const store = redisRecordStore<Note>(client, `ptk:${name}:`, { patienceMs });
  const claim = (key: string) => store.put(key, note('r'), 'absent', 60_000);
  await claim('before');
  const admin = await quiet(createClient({ url: servers[kind].server.url })).connect();
  return {
    network: servers[kind].network,
    claim,
    keys: async () => (await admin.keys(`ptk:${name}:*`)).sort().map((key) => key.slice(`ptk:${name}:`.length)),
    async close() {
      await destroy();
      admin.destroy();
    },
  };
}

describe('a claim that Redis was not told in time is refused, and not made later', () => {
  test.each(tried)('by %s whose network was cut', async (name, connect) => {
    const { network, claim, keys, close } = await claiming(name, connect);
    await network.cut();
    // The first one finds out that the connection is gone.
    await expect(claim('first')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    await expect(claim('late')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    await network.mend();
    await expect.poll(() => claim('after').catch(() => undefined), { timeout: 15_000 }).toBeDefined();
    expect(await keys()).toEqual(['after', 'before']);
    await close();
  });

  test.each(holding)('by %s whose network held it back', async (name, connect) => {
    const { network, claim, keys, close } = await claiming(name, connect);
    const release = network.hold();
    await expect(claim('late')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    release();
    await expect.poll(() => claim('after').catch(() => undefined), { timeout: 15_000 }).toBeDefined();
    expect(await keys()).toEqual(['after', 'before']);
    await close();
  });
});
