/** @module-tag redis-server */
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { redisRecordStore } from '../../../../src/shared/backends/redis/records.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import type { Message } from '../../../../src/shared/core/message.ts';
import type { Revised } from '../../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../../src/testing/doubles.ts';
import { type FaultyRedis, startFaultyRedis } from '../../../support/servers/redis-faults.ts';
import { type RedisServer, startRedisServer } from '../../../support/servers/redis-server.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';
import { hangMs } from '../../../support/time/until.ts';

type Client = Awaited<ReturnType<typeof connect>>;

const connect = (url: string) =>
  createClient({ url, commandOptions: { timeout: hangMs } })
    // Without a listener a broken connection would end the process.
    .on('error', () => undefined)
    .connect();
/** Tries once to claim a key for `keepMs`. Returns the current owner, or null on success. */
const claim = (client: Client, key: string, token: string, keepMs = 3_600_000) =>
  client.set(key, token, { condition: 'NX', expiration: { type: 'PX', value: keepMs }, GET: true });

/** A dedup worker without a local cache, so that every delivery queries the store. */
function worker(client: Client, storeTimeoutMs = 60_000) {
  const store = redisRecordStore<DedupRecord>(client, 'ptk:dedup:');
  const runs: string[] = [];
  const handle = async ({ attributes }: Message) => void runs.push(attributes['ptk-key'] ?? '');
  const dedup = createDedup({
    consumer: 'c',
    store,
    system,
    log: silentLog,
    options: { storeTimeoutMs },
  })(handle);
  const deliver = (key: string) =>
    dedup(testMessage({ attributes: { 'ptk-key': key } }), {
      signal: new AbortController().signal,
    });
  return { runs, deliver };
}

describe('Redis, a primary and a replica', () => {
  let redis: FaultyRedis;
  let client: Client;
  beforeAll(async () => {
    redis = await startFaultyRedis();
    client = await connect(redis.url);
  });
  afterAll(async () => {
    client.destroy();
    await redis.close();
  });

  test('conformance 96: one of 100 concurrent SET NX PX calls wins, and the rest get the owner', async () => {
    const clients = await Promise.all(Array.from({ length: 10 }, () => connect(redis.url)));
    const tokens = Array.from({ length: 100 }, (_, index) => `token-${index}`);
    const owners = await Promise.all(
      tokens.map((token, index) => claim(clients[index % 10] ?? client, 'raced', token)),
    );
    const winners = tokens.filter((_, index) => owners[index] === null);
    expect(winners).toHaveLength(1);
    expect(owners.filter((owner) => owner === winners[0])).toHaveLength(99);
    expect(await client.get('raced')).toBe(winners[0]);
    for (const each of clients) each.destroy();
  });

  test('conformance 96: a key can be claimed again after its TTL, and not before', async () => {
    const serverMs = async () => {
      const [seconds, microseconds] = await client.time();
      return Number(seconds) * 1_000 + Number(microseconds) / 1_000;
    };
    const takenAtMs = await serverMs();
    expect(await claim(client, 'expiring', 'first', 100)).toBeNull();
    for (
      let owner = await claim(client, 'expiring', 'second');
      owner !== null;
      owner = await claim(client, 'expiring', 'second')
    )
      expect(owner).toBe('first');
    expect((await serverMs()) - takenAtMs).toBeGreaterThanOrEqual(99);
    expect(await client.get('expiring')).toBe('second');
  });

  test('conformance 96: after a lost response, the token identifies the owner of a claim', async () => {
    redis.loseNextAnswer();
    await expect(claim(client, 'lost', 'mine')).rejects.toThrow();
    expect(await claim(client, 'lost', 'mine')).toBe('mine');
    expect(await claim(client, 'lost', 'theirs')).toBe('mine');
  });

  test('conformance 96: a message runs once despite a lost claim or completion response', async () => {
    const { runs, deliver } = worker(client);
    redis.loseNextAnswer();
    expect(await deliver('claimed')).toEqual(ack('processed'));
    expect(await deliver('claimed')).toEqual(ack('duplicate'));

    const store = redisRecordStore<DedupRecord>(client, 'ptk:dedup:');
    const ended = createDedup({ consumer: 'c', store, system, log: silentLog })(async () => {
      runs.push('ended');
      redis.loseNextAnswer();
    });
    const message = testMessage({ attributes: { 'ptk-key': 'ended' } });
    expect(await ended(message, { signal: new AbortController().signal })).toEqual(
      ack('processed'),
    );
    expect(await deliver('ended')).toEqual(ack('duplicate'));
    expect(runs).toEqual(['claimed', 'ended']);
  });

  test('conformance 96: after a failover, only messages with unreplicated records run again', async () => {
    const { runs, deliver } = worker(client);
    await deliver('before');
    await redis.holdReplication();
    for (const key of ['last-1', 'last-2']) expect(await deliver(key)).toEqual(ack('processed'));
    const ready = new Promise<void>((resolve) => client.once('ready', resolve));
    await redis.failOver();
    await ready;
    const verdicts = [];
    for (const key of ['before', 'last-1', 'last-2', 'last-1'])
      verdicts.push((await deliver(key)).reason);
    expect(verdicts).toEqual(['duplicate', 'processed', 'processed', 'duplicate']);
    expect(runs).toEqual(['before', 'last-1', 'last-2', 'last-1', 'last-2']);
  });
});

describe('Redis, out of memory', () => {
  const kilobytes10 = 'x'.repeat(10_240);
  let server: RedisServer;
  let client: Client;
  beforeAll(async () => {
    server = await startRedisServer();
    client = await connect(server.url);
  });
  afterAll(async () => {
    client.destroy();
    await server.kill();
  });

  test('conformance 96: volatile-lru evicts dedup records, so a redelivery runs again', async () => {
    const { runs, deliver } = worker(client);
    await deliver('evicted');
    await redisRecordStore<Revised>(client, 'kept:').put(
      'k',
      { rev: 1, runId: 'r' },
      'absent',
      'forever',
    );
    // A store refuses this policy until its first write has passed.
    const used = Number(/used_memory:(\d+)/.exec(await client.info('memory'))?.[1]);
    await client.configSet({
      'maxmemory-policy': 'volatile-lru',
      maxmemory: String(used + 1024 * 1024),
    });
    const [recordKey = ''] = await client.keys('ptk:dedup:*');
    expect(recordKey).not.toBe('');
    for (let filler = 0; (await client.exists(recordKey)) === 1; filler++) {
      await client.set(`filler-${filler}`, kilobytes10, {
        expiration: { type: 'EX', value: 3_600 },
      });
    }
    expect(await client.exists('kept:k')).toBe(1);
    expect(await deliver('evicted')).toEqual(ack('processed'));
    expect(runs).toEqual(['evicted', 'evicted']);
    await client.configSet({ 'maxmemory-policy': 'noeviction', maxmemory: '0' });
  });

  test('conformance 96: noeviction nacks new messages, and duplicates are still detected', async () => {
    const { runs, deliver } = worker(client);
    // A rejected claim is retried until the store timeout, so this worker has a short timeout.
    const hasty = worker(client, 100);
    await deliver('early');
    await client.configSet({ 'maxmemory-policy': 'noeviction', maxmemory: '1' });
    await expect(client.set('any', 'x')).rejects.toThrow('OOM');
    expect(await hasty.deliver('late')).toMatchObject({ kind: 'nack' });
    expect(hasty.runs).toEqual([]);
    expect(await deliver('early')).toEqual(ack('duplicate'));
    expect(runs).toEqual(['early']);
    await client.configSet('maxmemory', '0');
    expect(await deliver('late')).toEqual(ack('processed'));
    expect(runs).toEqual(['early', 'late']);
  });
});
