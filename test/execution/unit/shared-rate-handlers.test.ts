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
