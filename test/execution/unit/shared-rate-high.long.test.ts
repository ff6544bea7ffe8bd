import { expect, test } from 'vitest';
import { rateFleet, transports } from '../support/rate-fleet.ts';

test.each(transports)(
  'workers of %s share 500 calls a second, for a write a second each',
  async (transport) => {
    const fleet = rateFleet({ transport, perSecond: 500 });
    const workers = await fleet.startMany(3);
    for (const worker of workers) worker.keepBusy(200);
    expect(await fleet.shareDuring(11_000)).toBeGreaterThan(0.8);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(5_500);
    for (const { cost } of workers) expect(cost.writes.length).toBeLessThanOrEqual(14);
  },
);
