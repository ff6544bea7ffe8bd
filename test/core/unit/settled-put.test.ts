import { expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore, Revised } from '../../../src/shared/core/ports.ts';
import { settledPut } from '../../../src/shared/core/records.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { faultyStore, silentStore } from '../../support/fakes/faulty-store.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';

const record: Revised = { rev: 1, runId: 'me' };

test('a put that keeps failing is retried, and then rejects with the first error', async () => {
  const system = manualSystem();
  let calls = 0;
  const refuse = () => Promise.reject(new ToolkitError('STORE_UNAVAILABLE', `refused ${++calls}`));
  const store = { get: refuse, put: refuse };
  const put = settledPut({ store, system, storeTimeoutMs: 500 }, 'k', record, 'absent', 'forever');
  await expect(settled(system, put)).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
    message: expect.stringMatching(/refused 1$/),
  });
  expect(calls).toBeGreaterThan(2);
});

test('a put without a response rejects with an error that names the timeout', async () => {
  const system = manualSystem();
  const put = settledPut(
    { store: silentStore(), system, storeTimeoutMs: 500 },
    'k',
    record,
    'absent',
    'forever',
  );
  await expect(settled(system, put)).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
    message: expect.stringContaining('500 ms'),
  });
});

test.each([
  ['failed', 2],
  ['answer-lost', 1],
  ['own-conflict', 1],
] as const)('a put with the fault %s is applied once, with %d puts', async (fault, puts) => {
  const system = manualSystem();
  const store = faultyStore(memoryRecordStore<Revised>(system.clock), [fault]);
  const sentAtMs = system.clock.monotonicMs();
  const put = settledPut({ store, system, storeTimeoutMs: 500 }, 'k', record, 'absent', 'forever');
  expect(await settled(system, put)).toEqual({
    kind: 'applied',
    version: (await store.get('k'))?.version,
    sentAtMs,
  });
  expect(store.calls.filter((call) => call === 'put')).toHaveLength(puts);
});

test('100 failing puts share one back-off, and all succeed when the store recovers', async () => {
  const system = manualSystem();
  const records = memoryRecordStore<Revised>(system.clock);
  const calls: number[] = [];
  let isDown = true;
  const count = () => {
    calls.push(system.clock.monotonicMs() - startMs);
    if (isDown) throw new ToolkitError('STORE_UNAVAILABLE', 'quota used up');
  };
  const startMs = system.clock.monotonicMs();
  const store: RecordStore<Revised> = {
    async get(key) {
      count();
      return records.get(key);
    },
    async put(...args) {
      count();
      return records.put(...args);
    },
  };
  const puts = Array.from({ length: 100 }, (_, at) =>
    settledPut({ store, system, storeTimeoutMs: 20_000 }, `k${at}`, record, 'absent', 'forever'),
  );
  await system.time.advance(10_000);
  expect(calls.filter((atMs) => atMs > 1_000).length / 9).toBeLessThan(40);
  isDown = false;
  await system.time.advance(2_000);
  expect((await Promise.all(puts)).map(({ kind }) => kind)).toEqual(
    Array.from({ length: 100 }, () => 'applied'),
  );
});
