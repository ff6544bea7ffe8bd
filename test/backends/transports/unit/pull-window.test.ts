import { EventEmitter } from 'node:events';
import type { SubscriptionOptions } from '@google-cloud/pubsub';
import { expect, test, vi } from 'vitest';
import { createWindow } from '../../../../src/shared/backends/transports/pull-window.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

test('the flow control window doubles when half of it waits, and shrinks 30 s after the load falls', async () => {
  const { clock, time } = manualSystem();
  const streams: EventEmitter[] = [];
  const limits: unknown[] = [];
  const extraStream = () => {
    const events = new EventEmitter();
    streams.push(events);
    return Object.assign(events, {
      name: 's',
      open() {},
      setOptions: ({ flowControl }: SubscriptionOptions) =>
        flowControl && limits.push(flowControl.maxMessages),
      close: async () => events.emit('close'),
    }) as never;
  };
  const parts = {
    extraStream,
    receive() {},
    concurrency: 1,
    maxExtensionMs: 60_000,
    clock,
    log: silentLog,
  };
  const window = createWindow({ ...parts, subscription: extraStream() });
  const openAfter = async (waiting: number, ms: number) => {
    window.adjust({ withoutSlot: waiting, busy: waiting, all: waiting, isRateUnused: false });
    await time.advance(ms);
    return streams.filter((stream) => stream.listenerCount('message') > 0).length;
  };
  expect([
    await openAfter(2, 0),
    await openAfter(3, 0),
    await openAfter(2, 29_000),
    await openAfter(5, 60_000),
  ]).toEqual([0, 1, 1, 1]);
  expect([await openAfter(0, 30_000), await openAfter(3, 0)]).toEqual([0, 1]);
  for (const waiting of [5, 6, 11, 12, 12]) await openAfter(waiting, 0);
  expect(limits.splice(0)).toEqual([6, 6, 6, 12, 24]);
  expect(await openAfter(11, 30_000)).toBe(2);
  for (let step = 0; step < 9; step++) await openAfter(999, 0);
  expect(limits).toEqual([24, 48, 96, 192, 384, 232]);
  window.close(0);
  expect(await openAfter(9, 0)).toBe(0);
});

test.each([
  { concurrency: 1, delayMs: 5 },
  { concurrency: 40, delayMs: 10 },
  { concurrency: 100, delayMs: 25 },
  { concurrency: 300, delayMs: 25 },
])('with a concurrency of $concurrency, acks wait for $delayMs ms', ({ concurrency, delayMs }) => {
  const setOptions = vi.fn();
  const subscription = { setOptions } as never;
  createWindow({
    subscription,
    extraStream: () => subscription,
    receive() {},
    concurrency,
    maxExtensionMs: 60_000,
    clock: manualSystem().clock,
    log: silentLog,
  });
  expect(setOptions.mock.lastCall?.[0].batching).toEqual({ maxMilliseconds: delayMs });
});
