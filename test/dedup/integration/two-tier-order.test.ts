/** @module-tag redis */
import { createClient } from 'redis';
import { afterAll, beforeAll, beforeEach, describe, expect, inject, test } from 'vitest';
import { redisDoneCache } from '../../../src/shared/backends/redis/records.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import { readOwnRecord, recordRerun } from '../../../src/shared/dedup/accepted.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { type DoneCache, twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { type Gate, gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

type Client = Awaited<ReturnType<typeof connect>>;
const connect = () => createClient({ url: inject('redisUrl') }).connect();
const key = 'c~k';
const keepMs = 3_600_000;

let client: Client;
let fast: DoneCache;
let truth: RecordStore<DedupRecord>;
let asked: string[];
let store: RecordStore<DedupRecord>;
let prefix: string;

beforeAll(async () => {
  client = await connect();
});
afterAll(() => client.close());
beforeEach(() => {
  prefix = newKeyPrefix();
  fast = redisDoneCache(client, prefix);
  const memory = memoryRecordStore<DedupRecord>(system.clock);
  asked = [];
  truth = {
    get: memory.get,
    put(...args) {
      asked.push(args[1].state);
      return memory.put(...args);
    },
  };
  store = worker(fast);
});

const worker = (cache: DoneCache, machine = system) =>
  twoTierRecordStore({ fast: cache, truth, system: machine, log: silentLog, fastTimeoutMs: 5_000 });
/** A worker whose writes to the fast tier are blocked until `held` opens. */
const slowWorker = (held: Gate) =>
  worker({ ...fast, keep: (...args) => held.opened.then(() => fast.keep(...args)) });

const record = (runId: string, rev: number, changes: Partial<DedupRecord> = {}) =>
  dedupRecord({ runId, rev, ttlMs: keepMs, ...changes });
const claim = (by: RecordStore<DedupRecord>, runId: string, changes: Partial<DedupRecord> = {}) =>
  by.put(key, record(runId, 1, changes), 'absent', keepMs);
const versionOf = (result: object) => (result as { version: string }).version;

/** Claims the key and marks it as done. Returns the record's new version. */
async function finish(
  by: RecordStore<DedupRecord>,
  runId: string,
  changes: Partial<DedupRecord> = {},
): Promise<string> {
  const version = versionOf(await claim(by, runId, changes));
  return versionOf(
    await by.put(key, record(runId, 2, { state: 'done', ...changes }), version, keepMs),
  );
}

describe('two tiers', () => {
  test('only a finished key is answered without the durable store', async () => {
    const version = versionOf(await claim(store, 'a'));
    expect(await claim(store, 'b')).toMatchObject({
      conflict: { record: { runId: 'a', state: 'running' } },
    });
    await store.put(key, record('a', 2, { state: 'done' }), version, keepMs);
    asked = [];
    expect(await claim(store, 'c')).toMatchObject({
      conflict: { record: { runId: 'a', state: 'done' } },
    });
    expect(asked).toEqual([]);
  });

  test('the durable store detects a duplicate while the write to the fast tier is pending', async () => {
    const held = gate();
    const slow = slowWorker(held);
    const version = versionOf(await claim(slow, 'a'));
    const end = slow.put(key, record('a', 2, { state: 'done' }), version, keepMs);
    await expect.poll(() => asked).toContain('done');
    expect(await claim(store, 'b')).toMatchObject({
      conflict: {
        record: { runId: 'a', state: 'done' },
        version: expect.not.stringMatching('fast'),
      },
    });
    held.open();
    await end;
    asked = [];
    await claim(store, 'c');
    expect(asked).toEqual([]);
  });

  test('a completion that the durable store rejects never reaches the fast tier', async () => {
    const version = versionOf(await claim(store, 'outlived', { leaseMs: 1 }));
    const taken = versionOf(await store.put(key, record('second', 2), version, keepMs));
    expect(
      await store.put(key, record('outlived', 2, { state: 'done' }), version, keepMs),
    ).toHaveProperty('conflict');
    expect((await fast.get(key)).stored).toBeUndefined();
    await store.put(key, record('second', 3, { state: 'done' }), taken, keepMs);
    expect((await fast.get(key)).stored?.record.runId).toBe('second');
  });

  test('a write with a version from the fast tier conflicts and changes nothing', async () => {
    await finish(store, 'a');
    const { conflict } = (await claim(store, 'b')) as { conflict: { version: string } };
    asked = [];
    const stolen = await store.put(key, record('b', 3), conflict.version, keepMs);
    expect(asked).toEqual([]);
    expect(stolen).toMatchObject({ conflict: { record: { runId: 'a', state: 'done' } } });
    expect((await truth.get(key))?.record.runId).toBe('a');
  });

  test('different content under a finished key is checked against the durable store', async () => {
    await finish(store, 'a');
    asked = [];
    expect(await claim(store, 'b', { fingerprint: 'other' })).toMatchObject({
      conflict: { record: { fingerprint: 'f' } },
    });
    expect(asked).toEqual(['running']);
  });

  test('a conflict that is accepted in only the durable store finds its record', async () => {
    const id = dedupIdOf({ consumer: 'billing', key: dedupRecord().key });
    await claim(store, 'so that the worker knows the time of the fast tier');
    await store.put(id, record('a', 2, { state: 'done' }), 'absent', keepMs);
    const [parts, content] = [{ system, storeTimeoutMs: 60_000 }, { fingerprint: 'new' }];
    const letter = { reason: 'conflict', content };
    await recordRerun({ ...parts, store: truth }, id, letter, { as: 'accept-new', content });
    expect(await readOwnRecord({ ...parts, store }, id, content)).toMatchObject({
      isAccepted: true,
      current: { record: { state: 'failed', fingerprint: 'new' } },
    });
    expect((await fast.get(id)).stored?.record).toMatchObject({ state: 'done', fingerprint: 'f' });
  });

  test('a worker’s late write to the fast tier does not undo a replay', async () => {
    const held = gate();
    const slow = slowWorker(held);
    const version = versionOf(await claim(slow, 'a'));
    const late = slow.put(key, record('a', 2, { state: 'done' }), version, keepMs);
    await expect.poll(() => asked).toContain('done');
    const { version: done = 'absent' } = (await store.get(key)) ?? {};
    await store.put(key, record('replay', 4, { state: 'failed' }), done, keepMs);
    held.open();
    await late;
    expect((await fast.get(key)).stored?.record).toMatchObject({ state: 'failed', rev: 4 });
    expect(await claim(store, 'b')).toMatchObject({
      conflict: { record: { state: 'failed', fingerprint: 'f' } },
    });
  });

  test('a failure invalidates the cached completion, and the next completion is cached', async () => {
    const done = await finish(store, 'a');
    const failed = versionOf(
      await store.put(key, record('b', 3, { state: 'failed' }), done, keepMs),
    );
    expect(await claim(store, 'c')).toMatchObject({ conflict: { record: { state: 'failed' } } });
    await store.put(key, record('c', 4, { state: 'done' }), failed, keepMs);
    asked = [];
    await claim(store, 'd');
    expect(asked).toEqual([]);
  });

  test('a late write does not keep a key in the fast tier beyond its TTL', async () => {
    const kept: string[] = [];
    // Simulates a whole TTL passing on Redis's clock between the claim and the final write.
    const late = worker(
      {
        async get(name) {
          const answer = await fast.get(name);
          return { ...answer, nowMs: answer.nowMs - keepMs };
        },
        async keep(name, ended, writtenAtMs) {
          await fast.keep(name, ended, writtenAtMs);
          kept.push(ended.state);
        },
      },
      manualSystem(),
    );
    await finish(late, 'a');
    expect(kept).toEqual(['done']);
    expect((await fast.get(key)).stored).toBeUndefined();
  });

  test('a record in the fast tier expires with its TTL', async () => {
    await finish(store, 'a', { ttlMs: 600_000 });
    const left = await client.pTTL(`${prefix}${key.replace('~', ':')}`);
    expect(left).toBeGreaterThan(400_000);
    expect(left).toBeLessThanOrEqual(600_000);
  });
});
