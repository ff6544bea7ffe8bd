import { expect, test } from 'vitest';
import { createTimedOutClaims, type FreeClaim } from '../../../src/shared/core/timed-out-claims.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

type Held = { readonly rev: number; readonly runId: string; readonly leaseMs: number };

const free: FreeClaim<Held> = (record, writeId) => ({
  record: { ...record, rev: record.rev + 1, runId: `free ${writeId}` },
  keepMs: 'forever',
});

test.each([600, 4_000, 9_900])(
  'a timed-out claim that is applied %i ms later is released before its lease expires',
  async (afterMs) => {
    const system = manualSystem();
    const store = memoryRecordStore<Held>(system.clock);
    const timedOutClaims = createTimedOutClaims<Held>(
      { store, system, storeTimeoutMs: 1_000 },
      silentLog,
      free,
    );
    timedOutClaims.releaseIfApplied('k', { runId: 'given up', leaseMs: 10_000 }, 'absent');
    await system.time.advance(afterMs);
    await store.put('k', { rev: 1, runId: 'given up', leaseMs: 10_000 }, 'absent', 'forever');
    await system.time.advance(10_000 - afterMs);
    expect((await store.get('k'))?.record.runId).toMatch(/^free /);
  },
);

test('a claim applied during an outage longer than its lease is released on recovery', async () => {
  const system = manualSystem();
  const records = memoryRecordStore<Held>(system.clock);
  let isDown = true;
  const store = {
    put: records.put,
    get: (key: string) => (isDown ? new Promise<never>(() => {}) : records.get(key)),
  };
  const claim = { rev: 1, runId: 'given up', leaseMs: 10_000 };
  createTimedOutClaims<Held>(
    { store, system, storeTimeoutMs: 1_000 },
    silentLog,
    free,
  ).releaseIfApplied('k', claim, 'absent');
  await records.put('k', claim, 'absent', 'forever');
  await system.time.advance(30_000);
  isDown = false;
  await system.time.advance(12_000);
  expect((await records.get('k'))?.record.runId).toMatch(/^free /);
});
