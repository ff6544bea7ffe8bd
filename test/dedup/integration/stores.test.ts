import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import { ack } from '../../../src/shared/core/delivery.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
let redis: Awaited<ReturnType<typeof connectRedis>>;
const connectRedis = () => createClient({ url: inject('redisUrl') }).connect();
const stores = {
  memory: () => memoryRecordStore<DedupRecord>(system.clock),
  redis: () => redisRecordStore<DedupRecord>(redis, newKeyPrefix()),
  firestore: () =>
    firestoreRecordStore<DedupRecord>(databases.open().client(), system.clock, 'ptk-dedup'),
};

/** Each worker tracks its own running messages, as a separate process would. */
const worker = (store: RecordStore<DedupRecord>, more: Partial<DedupParts> = {}) =>
  createDedup({ consumer: 'c', store, system, log: silentLog, ...more });

const context = () => ({ signal: new AbortController().signal });
const message = testMessage({ attributes: { 'ptk-key': 'k' } });

function testDedupOn(name: keyof typeof stores): void {
  test('of 50 concurrent deliveries on 10 workers, one runs and none is acked early', async () => {
    const store = stores[name]();
    const [entered, hold] = [gate(), gate()];
    let runs = 0;
    let isDone = false;
    const verdicts: { kind: string; beforeDone: boolean }[] = [];
    const handle = async () => {
      runs += 1;
      entered.open();
      await hold.opened;
    };
    const workers = Array.from({ length: 10 }, () => worker(store)(handle));
    const deliveries = workers.flatMap((deliver) =>
      Array.from({ length: 5 }, () => deliver(message, context())),
    );
    const watched = deliveries.map(async (delivery) => {
      const { kind } = await delivery;
      verdicts.push({ kind, beforeDone: !isDone });
    });
    await entered.opened;
    // The copies in the other nine workers are acked or nacked now. Copies in the worker that runs
    // the handler wait for it to finish.
    await expect.poll(() => verdicts.length).toBeGreaterThanOrEqual(45);
    isDone = true;
    hold.open();
    await Promise.all(watched);
    expect(runs).toBe(1);
    expect(verdicts.filter(({ kind, beforeDone }) => kind === 'ack' && beforeDone)).toEqual([]);
    expect(await worker(store)(handle)(message, context())).toEqual(ack('duplicate'));
    expect(runs).toBe(1);
  });

  test('an expired lease is taken over, and the first worker’s late result changes nothing', async () => {
    const store = stores[name]();
    const [entered, first, taken] = [gate(), gate(), gate()];
    // The lease expires by the store's real clock. The first worker has a manual clock, so that
    // nothing else depends on real time.
    const manual = manualSystem();
    const leaseMs = 120;
    const blocked: RecordStore<DedupRecord> = {
      get: (key) => store.get(key),
      put: async (key, record, expected, keepMs) => {
        if (record.state === 'running' && expected !== 'absent') await taken.opened;
        return store.put(key, record, expected, keepMs);
      },
    };
    const run = () => {
      entered.open();
      return first.opened;
    };
    const outlived = worker(blocked, { system: manual, options: { leaseMs } })(run)(
      message,
      context(),
    );
    await entered.opened;
    // The first worker sends a lease renewal, which reaches the store only after the takeover.
    await manual.time.advance(leaseMs / 3);
    await expect
      .poll(() => worker(store)(async () => 'second')(message, context()))
      .toEqual(ack('processed'));
    taken.open();
    first.open();
    expect(await outlived).toMatchObject({ kind: 'nack', reason: 'leaseLost' });
    expect(await worker(store)(async () => 'third')(message, context())).toEqual(ack('duplicate'));
  });
}

describe.each(['memory', 'firestore'] as const)('dedup on %s', testDedupOn);

describe('dedup on redis', { tags: 'redis' }, () => {
  beforeAll(async () => {
    redis = await connectRedis();
  });
  afterAll(() => redis.close());
  testDedupOn('redis');
});

describe('dedup on firestore, when a commit is applied but its response is lost', () => {
  test.each([
    ['the claim', 1],
    ['claim and completion', 2],
  ])(
    '%s: the client reports its own write as a conflict, and the message still runs once',
    async (_, times) => {
      const { projectId, client } = databases.open();
      const store = firestoreRecordStore<DedupRecord>(client(), system.clock, 'ptk-dedup');
      const { faults } = databases.emulator;
      faults.reset();
      faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', resource: projectId, times });
      let runs = 0;
      const handle = async () => {
        runs += 1;
      };
      expect(await worker(store)(handle)(message, context())).toEqual(ack('processed'));
      expect(await worker(store)(handle)(message, context())).toEqual(ack('duplicate'));
      expect(runs).toBe(1);
      expect(faults.counts()['answer-lost']).toBe(times);
    },
  );
});
