import { describe, expect, test } from 'vitest';
import { type FleetPlan, rateFleet, transports } from '../support/rate-fleet.ts';

const transaction = true;

describe.each(transports)('a shared rate in %s', (transport) => {
  test.each<[string, FleetPlan]>([
    ['transactions', { options: { transaction } }],
    ['batches', { options: { batch: { size: 2, waitMs: 20 } } }],
    ['streams', { streams: 2 }],
    [
      'stored retries',
      { failsFirstAttempt: true, options: { retry: { attempts: 2, minMs: 500, maxMs: 500 } } },
    ],
    ['slow handlers that run one at a time', { handlerMs: 800, options: { concurrency: 1 } }],
  ])('counts the calls of %s', async (_, plan) => {
    const fleet = rateFleet({ transport, perSecond: 2, ...plan });
    const workers = await fleet.startMany(3);
    for (const worker of workers) worker.keepBusy();
    expect(await fleet.shareDuring(20_000)).toBeGreaterThan(0.8);
    for (const worker of workers) worker.stopSending();
    await fleet.service.advance(30_000);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(22);
    expect([...fleet.unhandled]).toEqual([]);
  });

  test.each<[string, FleetPlan]>([
    ['without a pool', {}],
    ['on a pool', { connections: 5 }],
    ['of a stream', { streams: 1 }],
  ])('keeps no transaction %s open during the turns of other workers', async (_, plan) => {
    const fleet = rateFleet({ transport, perSecond: 0.2, options: { transaction }, ...plan });
    for (const worker of await fleet.startMany(3)) worker.send(2);
    await fleet.service.advance(40_000);
    expect(fleet.calls).toHaveLength(6);
    expect(Math.max(...fleet.calls.map(({ openMs }) => openMs))).toBeLessThan(500);
  });
});

test('workers that need less than the shared rate are hardly slowed', async () => {
  const fleet = rateFleet({ handlerMs: 300, options: { concurrency: 1 } });
  for (const worker of await fleet.startMany(4)) worker.keepBusy(5);
  await fleet.service.advance(5_000);
  // Without a rate they start 12.5 calls a second.
  expect(20 * (await fleet.shareDuring(10_000))).toBeGreaterThan(11);
});

test('one worker reaches four fifths of a shared rate with database calls of 300 ms', async () => {
  const fleet = rateFleet({ callMs: 300 });
  (await fleet.start()).keepBusy();
  await fleet.service.advance(5_000);
  expect(await fleet.shareDuring(10_000)).toBeGreaterThan(0.8);
});

test('a shared rate is refused for transactions of several calls', async () => {
  const fleet = rateFleet({ options: { transaction, fifo: { commitEvery: 2 } } });
  await expect(fleet.start()).rejects.toThrow('fifo.commitEvery must be 1 with rate.shared');
});
