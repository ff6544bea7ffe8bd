import { Cluster, Redis } from 'ioredis';
import { createClient, createClientPool, createCluster, createSentinel } from 'redis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ioredisClient, type RedisClient } from '../../../../src/shared/backends/redis/client.ts';
import { redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import { newKeyPrefix } from '../../../support/data/unique-names.ts';
import { type Note, note } from '../../../support/databases/record-store-suite.ts';
import { type Network, openNetwork } from '../../../support/servers/network.ts';
import { startLoneNode, startSentinel } from '../../../support/servers/redis-cluster.ts';
import { type RedisServer, startRedisServer } from '../../../support/servers/redis-server.ts';

type Open = { readonly client: RedisClient; destroy(): unknown };

const patienceMs = 200;
const commandOptions = { timeout: patienceMs };
const socket = { reconnectStrategy: 50 };
const quiet = <C extends { on(event: 'error', listener: () => void): unknown }>(client: C): C => {
  client.on('error', () => undefined);
  return client;
};
const ofIoredis = (client: Redis | Cluster): Open => ({
  client: ioredisClient(quiet(client)),
  destroy: () => client.disconnect(),
});
const ofRedis = async (
  client: RedisClient & { connect(): Promise<unknown>; destroy(): unknown },
): Promise<Open> => {
  await client.connect();
  return { client, destroy: () => client.destroy() };
};

const servers: Record<
  'single' | 'cluster',
  { readonly network: Network; readonly server: RedisServer }
> = {} as never;

const port = (kind: keyof typeof servers) => servers[kind].network.port;
const url = (kind: keyof typeof servers) => `redis://127.0.0.1:${port(kind)}`;
type Connect = readonly [keyof typeof servers, () => Open | Promise<Open>];
const clients = {
  'one connection': [
    'single',
    () => ofRedis(quiet(createClient({ url: url('single'), commandOptions, socket }))),
  ],
  'a pool': [
    'single',
    () => ofRedis(quiet(createClientPool({ url: url('single'), commandOptions, socket }))),
  ],
  'a cluster': [
    'cluster',
    () =>
      ofRedis(quiet(createCluster({ rootNodes: [{ url: url('cluster') }], defaults: { socket } }))),
  ],
  'a sentinel': [
    'single',
    async () => {
      const sentinel = await startSentinel(port('single'));
      onTestFinished(sentinel.kill);
      const sentinelRootNodes = [{ host: '127.0.0.1', port: sentinel.port }];
      return ofRedis(
        quiet(createSentinel({ name: 'main', sentinelRootNodes, nodeClientOptions: { socket } })),
      );
    },
  ],
  ioredis: ['single', () => ofIoredis(new Redis(port('single')))],
  'ioredis that never gives a command up': [
    'single',
    () => ofIoredis(new Redis(port('single'), { maxRetriesPerRequest: null })),
  ],
  'a cluster of ioredis': [
    'cluster',
    () => ofIoredis(new Cluster([{ host: '127.0.0.1', port: port('cluster') }])),
  ],
} satisfies Record<string, Connect>;

async function claiming([kind, open]: Connect) {
  const { client, destroy } = await open();
  const prefix = newKeyPrefix();
  const store = redisRecordStore<Note>(client, prefix, { patienceMs });
  const claim = (key: string) => store.put(key, note('r'), 'absent', 3_600_000);
  /**
   * Retries the write that claims the key, because a client that is still connecting may exceed the
   * timeout `patienceMs`.
   */
  const untilClaimed = (key: string) =>
    expect.poll(() => claim(key).catch(() => undefined)).toBeDefined();
  await untilClaimed('before');
  const admin = await quiet(createClient({ url: servers[kind].server.url })).connect();
  return {
    network: servers[kind].network,
    claim,
    untilClaimed,
    keys: async () =>
      (await admin.keys(`${prefix}*`)).sort().map((key) => key.slice(prefix.length)),
    async close() {
      await destroy();
      admin.destroy();
    },
  };
}

/** Registers the tests for the named clients, and starts the servers that they need. */
export function lateClaimSuite(tried: readonly (keyof typeof clients)[]): void {
  const holding = tried.filter((name) => !['one connection', 'a pool'].includes(name));
  const kinds = new Set(tried.map((name) => clients[name][0]));
  beforeAll(async () => {
    for (const kind of kinds) {
      const network = await openNetwork();
      const server = await (kind === 'single' ? startRedisServer() : startLoneNode(network.port));
      network.leadTo(server.port);
      servers[kind] = { network, server };
    }
  });
  afterAll(async () => {
    for (const kind of kinds)
      await Promise.all([servers[kind].network.close(), servers[kind].server.kill()]);
  });

  describe('a Redis claim that times out is not applied later', () => {
    test.each(tried)('with %s whose connection was cut', async (name) => {
      const { network, claim, untilClaimed, keys, close } = await claiming(clients[name]);
      await network.cut();
      // The first claim makes the client notice that the connection is gone.
      await expect(claim('first')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
      await expect(claim('late')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
      await network.mend();
      await untilClaimed('after');
      expect(await keys()).toEqual(['after', 'before']);
      await close();
    });

    test.each(holding)('with %s whose request was delayed in the network', async (name) => {
      const { network, claim, untilClaimed, keys, close } = await claiming(clients[name]);
      const release = network.hold();
      await expect(claim('late')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
      release();
      await untilClaimed('after');
      expect(await keys()).toEqual(['after', 'before']);
      await close();
    });
  });
}
