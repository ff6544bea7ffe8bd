import { createServer, type Socket } from 'node:net';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { ioredisClient, type RedisClient } from '../../../../src/shared/backends/redis/client.ts';
import { redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import type { Log, System } from '../../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../../src/testing/doubles.ts';
import { freePort } from '../../../../tools/scripts/servers/processes.ts';
import { newKeyPrefix } from '../../../support/data/unique-names.ts';
import { startFaultyRedis } from '../../../support/servers/redis-faults.ts';
import { type RedisServer, startRedisServer } from '../../../support/servers/redis-server.ts';
import { gate, manualSystem } from '../../../support/time/manual-system.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

let prefix: string;
beforeEach(() => {
  prefix = newKeyPrefix();
});

const open = (url: string, options = {}) =>
  createClient({ url, socket: { reconnectStrategy: 20 }, ...options })
    // Without a listener a broken connection would end the process.
    .on('error', () => undefined);
const isReady = (client: { once(event: 'ready', listener: () => void): unknown }) =>
  new Promise<void>((resolve) => client.once('ready', resolve));

/** A dedup worker without a local cache. Its log lines, metrics and handler runs are recorded. */
function worker(
  client: RedisClient,
  meanwhile: () => Promise<unknown>,
  machine: System = system,
  storeTimeoutMs = 60_000,
) {
  const [told, counted, runs]: [string[], string[], string[]] = [[], [], []];
  const tell = (fields: object) => void told.push(JSON.stringify(fields));
  const log: Log = { ...silentLog, warn: tell, error: tell };
  const meter = { record: (name: string) => void counted.push(name) };
  const store = redisRecordStore<DedupRecord>(client, prefix);
  const dedup = createDedup({
    consumer: 'c',
    store,
    system: machine,
    log,
    meter,
    options: { storeTimeoutMs },
  });
  const deliver = dedup(async ({ attributes }) => {
    runs.push(attributes['ptk-key'] ?? '');
    await meanwhile();
  });
  return {
    told,
    counted,
    runs,
    deliver: (key: string) =>
      deliver(testMessage({ attributes: { 'ptk-key': key } }), {
        signal: new AbortController().signal,
      }),
  };
}

describe('when Redis is unavailable', () => {
  const unavailable = { kind: 'nack', reason: 'storeUnavailable' };
  /** No store call can succeed in these tests, so the store timeout can be short. */
  const shortTimeoutWorker = (client: RedisClient) =>
    worker(client, async () => undefined, system, 100);

  const node = (port: number, options = {}) => {
    const client = open(`redis://127.0.0.1:${port}`, options);
    client.connect().catch(() => undefined);
    return { client, destroy: () => client.destroy() };
  };
  const io = (port: number) => {
    const client = new Redis(port).on('error', () => undefined);
    return { client: ioredisClient(client), destroy: () => client.disconnect() };
  };
  test.each([
    ['waits for the connection', node],
    ['fails while disconnected', (port: number) => node(port, { disableOfflineQueue: true })],
    ['uses ioredis', io],
  ])(
    'a closed port, with a client that %s: nothing runs and nothing is acked',
    async (_, connect) => {
      const { client, destroy } = connect(await freePort());
      const { runs, told, deliver } = shortTimeoutWorker(client);
      expect(await Promise.all(['a', 'b', 'c'].map(deliver))).toMatchObject([
        unavailable,
        unavailable,
        unavailable,
      ]);
      expect(runs).toEqual([]);
      expect(told).toHaveLength(3);
      destroy();
    },
  );

  test('a claim that waits for a connection times out in the client, and is not sent later', async () => {
    const server = await startRedisServer();
    const client = await open(server.url, { commandOptions: { timeout: 100 } }).connect();
    const store = redisRecordStore(client, prefix);
    const lost = new Promise((resolve) => client.once('reconnecting', resolve));
    await server.kill();
    await lost;
    await expect(
      store.put('c~late', { rev: 1, runId: 'r' }, 'absent', 60_000),
    ).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    const ready = isReady(client);
    await server.restart();
    await ready;
    // Polls, because the read has the same short timeout as the write, and may time out on a busy
    // machine.
    await expect
      .poll(() => store.get('c~late').then((stored) => stored ?? 'absent'))
      .toBe('absent');
    client.destroy();
    await server.kill();
  });

  test('a server that never responds: nothing runs and nothing is acked', async () => {
    const sockets: Socket[] = [];
    const silent = createServer((socket) => void sockets.push(socket.on('error', () => undefined)));
    const port = await freePort();
    await new Promise<void>((resolve) => silent.listen(port, '127.0.0.1', resolve));
    const { client, destroy } = node(port);
    const { runs, deliver } = shortTimeoutWorker(client);
    expect(await deliver('a')).toMatchObject(unavailable);
    expect(runs).toEqual([]);
    destroy();
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => silent.close(resolve));
  });

  test('a read-only replica: nothing runs and nothing is acked', async () => {
    const primary = await startRedisServer('--repl-diskless-sync-delay', '0');
    const replica = await startRedisServer('--replicaof', `127.0.0.1 ${primary.port}`);
    const client = await open(replica.url).connect();
    // The replica responds with LOADING until it has loaded the primary's data.
    await expect.poll(() => client.info('replication')).toContain('master_link_status:up');
    const { runs, deliver } = shortTimeoutWorker(client);
    expect(await deliver('a')).toMatchObject(unavailable);
    expect(runs).toEqual([]);
    await expect(
      redisRecordStore(client, prefix).put('k', { rev: 1, runId: 'r' }, 'absent', 1_000),
    ).rejects.toThrow('READONLY');
    client.destroy();
    await Promise.all([replica.kill(), primary.kill()]);
  });
});

describe('Redis that loses a claim while its handler runs', () => {
  let server: RedisServer;
  let client: Awaited<ReturnType<ReturnType<typeof open>['connect']>>;
  beforeAll(async () => {
    server = await startRedisServer();
    client = await open(server.url).connect();
  });
  afterAll(async () => {
    client.destroy();
    await server.kill();
  });
  const keys = () => client.keys(`${prefix}*`);
  const evict = async () => client.del(await keys());
  const records = async () => Promise.all((await keys()).map((key) => client.get(key)));

  test('after an eviction, the completion is still written and the loss is reported', async () => {
    const { counted, told, runs, deliver } = worker(client, evict);
    expect(await deliver('evicted')).toEqual(ack('processed'));
    expect(counted).toContain('ptk.dedup.record_lost');
    expect(told).toEqual([expect.stringContaining('"key":"evicted"')]);
    expect(await records()).toEqual([expect.stringContaining('"state":"done"')]);
    const [key = ''] = await keys();
    expect(await client.pTTL(key)).toBeGreaterThan(0);
    expect(await deliver('evicted')).toEqual(ack('duplicate'));
    expect(runs).toEqual(['evicted']);
  });

  test.each([
    ['done', 'ends', 'leaseLost'],
    ['done', 'fails', 'failed'],
    ['failed', 'ends', 'leaseLost'],
    ['failed', 'fails', 'failed'],
    ['running', 'ends', 'leaseLost'],
    ['running', 'fails', 'failed'],
  ] as const)(
    'if another worker’s record is now %s, the first handler %s without changing the record',
    async (state, how, reason) => {
      const key = `${state} ${how}`;
      const hold = gate();
      const found: unknown[] = [];
      const look = async () => void found.push(await records());
      const second = worker(client, async () => {
        if (state === 'failed') throw new Error('the second fails');
        if (state === 'running') await hold.opened;
      });
      let copy: Promise<unknown> = Promise.resolve();
      const first = worker(client, async () => {
        await evict();
        copy = second.deliver(key);
        if (state === 'running') await expect.poll(() => second.runs).toHaveLength(1);
        else await copy;
        await look();
        if (how === 'fails') throw new Error('the first fails');
      });
      expect(await first.deliver(key)).toMatchObject({ kind: 'nack', reason });
      await look();
      expect(found).toMatchObject([
        [expect.stringContaining(`"state":"${state}"`)],
        [expect.any(String)],
      ]);
      expect(found[1]).toEqual(found[0]);
      expect(first.counted.includes('ptk.dedup.lease_lost')).toBe(how === 'ends');
      hold.open();
      await copy;
    },
  );

  test('after a crash, the message is nacked, and runs again once Redis restarts empty', async () => {
    const machine = manualSystem();
    const lost = new Promise((resolve) => client.once('reconnecting', resolve));
    const handled = gate();
    const killRedis = async () => {
      if (runs.length > 1) return;
      await Promise.all([server.kill(), lost]);
      handled.open();
    };
    const { told, runs, deliver } = worker(client, killRedis, machine, 1_000);
    const delivery = deliver('killed');
    await handled.opened;
    await machine.time.advance(1_000);
    expect(await delivery).toMatchObject({ kind: 'nack', reason: 'storeUnavailable' });
    expect(told.join()).toContain('gave no answer');
    const ready = isReady(client);
    await server.restart();
    await ready;
    expect(await deliver('killed')).toEqual(ack('processed'));
    expect(await deliver('killed')).toEqual(ack('duplicate'));
    expect(runs).toEqual(['killed', 'killed']);
  });

  test('after a failover, the completion is written to the new primary and the loss is counted', async () => {
    const redis = await startFaultyRedis();
    const failing = await open(redis.url).connect();
    const { counted, runs, deliver } = worker(failing, async () => {
      await redis.failOver();
      await isReady(failing);
    });
    await redis.holdReplication();
    expect(await deliver('failed over')).toEqual(ack('processed'));
    expect(counted).toContain('ptk.dedup.record_lost');
    expect(await deliver('failed over')).toEqual(ack('duplicate'));
    expect(runs).toEqual(['failed over']);
    failing.destroy();
    await redis.close();
  });
});
