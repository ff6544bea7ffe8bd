import { Redis } from 'ioredis';
import { createClient, createClientPool, createCluster } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { firestoreClient } from '../../../src/low-level/firestore-client.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import {
  ioredisClient,
  ioredisOptions,
  type RedisClient,
  redisClientOptions,
} from '../../../src/shared/backends/redis/client.ts';
import { redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';
import { newKeyPrefix, newProjectId } from '../../support/data/unique-names.ts';
import { type Note, note } from '../../support/databases/record-store-suite.ts';
import { type Network, openNetwork } from '../../support/servers/network.ts';
import { startLoneNode } from '../../support/servers/redis-cluster.ts';
import { type RedisServer, startRedisServer } from '../../support/servers/redis-server.ts';
import { hangMs } from '../../support/time/until.ts';

type Service = 'redis' | 'cluster' | 'firestore' | 'pubsub';
type Open = { readonly store: RecordStore<Note>; close(): unknown };

const ways = {} as Record<Service, Network>;

/** Starts the services for a test file, each behind a proxy that can silently drop traffic. */
export async function behindNetworks(
  services: readonly Service[],
): Promise<Readonly<Record<Service, Network>>> {
  const emulator = await startEmulator();
  const servers: RedisServer[] = [];
  beforeAll(async () => {
    for (const service of services) {
      ways[service] = await openNetwork();
      const server =
        service === 'redis'
          ? await startRedisServer()
          : service === 'cluster' && (await startLoneNode(ways.cluster.port));
      if (server) servers.push(server);
      const { address } = emulator[service === 'pubsub' ? 'pubsub' : 'firestore'];
      ways[service].leadTo(server ? server.port : Number(address.split(':')[1]));
    }
  });
  afterAll(async () => {
    for (const service of services) await ways[service].close();
    await Promise.all(servers.map((server) => server.kill()));
    await emulator.close();
  });
  return ways;
}

/** Short ping, timeout and reconnect intervals. The defaults take seconds. */
const shortTimeouts = { pingInterval: 100, socket: { socketTimeout: 300, reconnectStrategy: 20 } };
export const url = (service: Service) => `redis://127.0.0.1:${ways[service].port}`;
async function ofRedis(
  client: RedisClient & {
    on(event: 'error', listener: () => void): unknown;
    connect(): unknown;
    destroy(): unknown;
  },
) {
  await client.on('error', () => undefined);
  await client.connect();
  return {
    store: redisRecordStore<Note>(client, newKeyPrefix(), { patienceMs: 200 }),
    close: () => client.destroy(),
  };
}

/**
 * Repeats a request until it succeeds. The clients have short timeouts, so on a busy machine they
 * may also drop a healthy connection.
 */
const untilAnswered = (ask: () => Promise<unknown>) =>
  expect
    .poll(() =>
      ask().then(
        () => true,
        () => false,
      ),
    )
    .toBe(true);

/**
 * Silences the connection, and sends a request every few ms until the client gets responses again.
 * A request does not wait for the previous response.
 */
export async function isAnsweredAgain(
  ask: () => Promise<unknown>,
  service: Service,
): Promise<void> {
  await untilAnswered(ask);
  ways[service].silence();
  let answers = 0;
  const asked = () => {
    ask().then(
      () => answers++,
      () => undefined,
    );
    return answers;
  };
  await expect.poll(asked, { interval: 100 }).toBeGreaterThan(0);
}

const clients = {
  'made with redisClientOptions': [
    'redis',
    () => ofRedis(createClient(redisClientOptions({ url: url('redis'), ...shortTimeouts }))),
  ],
  'made with redisClientOptions, a pool': [
    'redis',
    () => ofRedis(createClientPool(redisClientOptions({ url: url('redis'), ...shortTimeouts }))),
  ],
  'made with redisClientOptions, a cluster': [
    'cluster',
    () =>
      ofRedis(
        createCluster({
          rootNodes: [{ url: url('cluster') }],
          defaults: redisClientOptions(shortTimeouts),
        }),
      ),
  ],
  'made with ioredisOptions': [
    'redis',
    () => {
      const client = new Redis(ioredisOptions({ port: ways.redis.port, socketTimeout: 300 })).on(
        'error',
        () => undefined,
      );
      return {
        store: redisRecordStore<Note>(ioredisClient(client), newKeyPrefix()),
        close: () => client.disconnect(),
      };
    },
  ],
  'made with firestoreClient': [
    'firestore',
    () => {
      const keepalive = { 'grpc.keepalive_time_ms': 200, 'grpc.keepalive_timeout_ms': 100 };
      const db = firestoreClient({
        projectId: newProjectId(),
        host: `127.0.0.1:${ways.firestore.port}`,
        ssl: false,
        ...keepalive,
      });
      return {
        store: firestoreRecordStore<Note>(db, system.clock, 'silent'),
        close: () => db.terminate(),
      };
    },
  ],
} satisfies Record<string, readonly [Service, () => Open | Promise<Open>]>;

/** Registers the tests for the named clients, whose services `behindNetworks` has started. */
export function silentConnectionSuite(names: readonly (keyof typeof clients)[]): void {
  describe.each(names)('a client %s', (name) => {
    const [service, open] = clients[name];

    test('recovers after its connection dies silently', async () => {
      const { store, close } = await open();
      await untilAnswered(() => store.put('c~k', note('r'), 'absent', 3_600_000));
      ways[service].silence();
      await expect
        .poll(() => store.get('c~k').catch(() => undefined))
        .toMatchObject({ record: note('r') });
      await close();
    });

    test('recovers from a silent connection although the caller retries without a pause', async () => {
      const { store, close } = await open();
      await untilAnswered(() => store.get('c~k'));
      ways[service].silence();
      // Limits the number of rejected requests. A loop of rejections that never yields to the event
      // loop would also block the test's timeout. At 50 ms each, this many rejections count as a
      // hang.
      const mostRefusals = hangMs / 50;
      let refusals = 0;
      const refused = () =>
        store.get('c~k').then(
          () => false,
          () => true,
        );
      while (refusals < mostRefusals && (await refused())) refusals += 1;
      expect(refusals).toBeLessThan(mostRefusals);
      await close();
    });

    test('recovers from a silent connection under continuous requests', async () => {
      const { store, close } = await open();
      await isAnsweredAgain(() => store.get('c~k'), service);
      await close();
    });
  });
}
