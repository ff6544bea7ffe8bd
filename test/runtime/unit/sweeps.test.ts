import { expect, test, vi } from 'vitest';
import { skippingIdleSweeps } from '../../../src/runtime/consume/sweeps.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const emptySweep = { run: 0, removed: 0, gaps: 0, blocked: 0 };

test('a consumer is swept twice an hour if idle, and every minute with parked messages', async () => {
  const system = manualSystem();
  const stop = vi.fn();
  const watchParked = vi.fn((_consumer: string, _onChange: (isAnyParked: boolean) => void) => stop);
  const sweepAll = vi.fn(async () => emptySweep);
  const store = (async () => ({ cursors: { watchParked } })) as never;
  const { sweep } = skippingIdleSweeps({ store, system }, 'billing', sweepAll);
  const sweepsIn = async (minutes: number) => {
    sweepAll.mockClear();
    for (let minute = 0; minute < minutes; minute++)
      await system.time.advance(60_000).then(() => sweep());
    return sweepAll.mock.calls.length;
  };
  await sweep();
  watchParked.mock.lastCall?.[1](false);
  expect([await sweepsIn(60), watchParked.mock.calls.length]).toEqual([2, 1]);
  watchParked.mock.lastCall?.[1](true);
  expect([stop.mock.calls.length, await sweepsIn(3)]).toEqual([1, 3]);
});

test('a consumer that keeps parking messages rarely listens for them', async () => {
  const watchParked = vi.fn((_consumer: string, onChange: (isAnyParked: boolean) => void) => {
    queueMicrotask(() => onChange(true));
    return () => {};
  });
  const store = (async () => ({ cursors: { watchParked } })) as never;
  const sweepAll = vi.fn(async () => emptySweep);
  const { sweep } = skippingIdleSweeps({ store, system: manualSystem() }, 'billing', sweepAll);
  for (let count = 0; count < 60; count++) await sweep();
  expect([sweepAll.mock.calls.length, watchParked.mock.calls.length]).toEqual([60, 7]);
});
