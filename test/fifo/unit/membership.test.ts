import { expect, test, vi } from 'vitest';
import { system } from '../../../src/entry/index.ts';
import type { ConsumerRecord } from '../../../src/shared/fifo/joining/consumers.ts';
import { createMembership } from '../../../src/shared/fifo/joining/membership.ts';
import { memoryRecordStore, silentLog } from '../../../src/testing/doubles.ts';

/**
 * Returns a factory for the `Membership` objects of processes that share one consumer record.
 * `absentMs` is the time just before the process created the subscription.
 */
function consumer(monotonicMs = () => 0) {
  const store = memoryRecordStore<ConsumerRecord>(system.clock);
  return (absentMs: number, readClock: () => Promise<number>) =>
    createMembership({
      consumer: 'audit',
      store,
      system: { ...system, clock: { ...system.clock, monotonicMs } },
      log: silentLog,
      storeTimeoutMs: 10_000,
      readClock,
      isDeleted: async () => false,
      subscription: {
        name: 'projects/p/subscriptions/audit',
        topic: 'projects/p/topics/orders',
        filter: '',
        absentMs,
      },
    });
}

const failingOnce = (nowMs: number) =>
  vi.fn(async () => nowMs).mockRejectedValueOnce(new Error('no answer'));

test('a subscription that is recorded at once is known as just created', async () => {
  const { subscriptions } = await consumer()(1_000, async () => 1_100).read();
  expect(subscriptions).toMatchObject([{ absentMs: 1_000, existedMs: 1_100 }]);
});

test('a subscription registered only after a failure is assumed to have a backlog', async () => {
  const membership = consumer()(1_000, failingOnce(60_000));
  await expect(membership.register()).rejects.toThrow('no answer');
  expect((await membership.read()).subscriptions).toMatchObject([
    { absentMs: 0, existedMs: 60_000 },
  ]);
});

test('a late registration records that the subscription existed when its worker started', async () => {
  let monotonicMs = 500;
  const membership = consumer(() => monotonicMs)(0, failingOnce(60_000));
  await expect(membership.register()).rejects.toThrow('no answer');
  monotonicMs += 45_000;
  expect((await membership.read()).subscriptions).toMatchObject([
    { beganMs: 60_000, existedMs: 15_000 },
  ]);
});

test('a late registration still replaces the record of a deleted subscription', async () => {
  const joining = consumer();
  await joining(100, async () => 200).register();
  const membership = joining(1_000, failingOnce(60_000));
  await expect(membership.register()).rejects.toThrow('no answer');
  expect((await membership.read()).subscriptions).toMatchObject([
    { absentMs: 0, existedMs: 60_000 },
  ]);
});

test('streams share one check for a deleted subscription, which stops after the takeover', async () => {
  let nowMs = 1_000_000;
  const clock = { ...system.clock, nowMs: () => nowMs };
  const store = memoryRecordStore<ConsumerRecord>(clock);
  const isDeleted = vi.fn(async () => false);
  const member = (name: string) =>
    createMembership({
      consumer: 'audit',
      store,
      system: { ...system, clock },
      log: silentLog,
      storeTimeoutMs: 10_000,
      readClock: async () => nowMs,
      isDeleted,
      subscription: {
        name: `projects/p/subscriptions/${name}`,
        topic: 'projects/p/topics/orders',
        filter: '',
        absentMs: 0,
      },
    });
  await member('old').register();
  const next = member('new');
  await next.register();
  const aMinuteLater = () => {
    nowMs += 60_000;
    return Promise.all([next.takesOver('old'), next.takesOver('old')]);
  };
  isDeleted.mockClear().mockRejectedValueOnce(new Error('no answer')).mockResolvedValue(true);
  expect(await aMinuteLater()).toEqual([false, false]);
  expect(await aMinuteLater()).toEqual([true, true]);
  expect(await aMinuteLater()).toEqual([true, true]);
  expect(isDeleted).toHaveBeenCalledTimes(2);
});

test.each([
  ['storeUnavailable', 30_000, 0],
  ['storeUnavailable', 150_000, 200_000],
  ['early', 30_000, 200_000],
] as const)(
  'a %s nack of a message published %i ms after subscribing gives quietMs %i',
  async (reason, afterMs, quietMs) => {
    const beganMs = 1_000_000;
    let nowMs = beganMs;
    const clock = { ...system.clock, nowMs: () => nowMs };
    const membership = createMembership({
      consumer: 'audit',
      store: memoryRecordStore<ConsumerRecord>(clock),
      system: { ...system, clock },
      log: silentLog,
      storeTimeoutMs: 10_000,
      readClock: async () => nowMs,
      isDeleted: async () => false,
      subscription: { name: 'projects/p/subscriptions/audit', topic: '', filter: '', absentMs: 0 },
    });
    await membership.register();
    nowMs += 200_000;
    const handle = membership.watching(async () => ({ kind: 'nack', reason }), 1_000);
    await handle({ publishTimeMs: beganMs + afterMs, attributes: {} } as never, {} as never);
    expect(await membership.read()).toMatchObject({ quietMs });
  },
);
