import { expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { gate } from '../../support/time/manual-system.ts';

const hourMs = 3_600_000;

/** Workers with clocks of their own, on one store. */
function setUp() {
  const storeTime = manualTime();
  const store = memoryRecordStore<DedupRecord>(storeTime);
  const deliver = (handler: () => Promise<void>, clock: Clock = manualTime()) => {
    const parts = { consumer: 'billing', store, system: { ...system, clock }, log: silentLog };
    return createDedup(parts)(handler)(testMessage(), { signal: new AbortController().signal });
  };
  /** @returns a function that ends the handler */
  const startHandler = async () => {
    const [started, finished] = [gate(), gate()];
    const verdict = deliver(async () => {
      started.open();
      await finished.opened;
    });
    await started.opened;
    return () => {
      finished.open();
      return verdict;
    };
  };
  return { storeTime, deliver, startHandler };
}

test('a worker whose clock is an hour ahead does not take over a live lease', async () => {
  const { storeTime, deliver, startHandler } = setUp();
  const finish = await startHandler();
  const handler = vi.fn(async () => {});
  const verdict = await deliver(handler, manualTime(storeTime.nowMs() + hourMs));
  expect(verdict.kind).toBe('nack');
  expect(handler).not.toHaveBeenCalled();
  await finish();
});

test('a worker that has not noticed a takeover does not mark the key as done', async () => {
  const { storeTime, deliver, startHandler } = setUp();
  const finishFirst = await startHandler();
  await storeTime.advance(hourMs);
  const finishSecond = await startHandler();
  await finishFirst();
  expect(await deliver(async () => {})).toMatchObject({ kind: 'nack' });
  expect(await finishSecond()).toMatchObject({ kind: 'ack', reason: 'processed' });
});
