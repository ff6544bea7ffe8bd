import { describe, expect, test } from 'vitest';
import { type FleetPlan, rateFleet, transports } from '../support/rate-fleet.ts';

/** Starts workers that all have a backlog, and lets them find their turns. */
async function busyFleet(count: number, plan: FleetPlan, backlog?: number) {
  const fleet = rateFleet(plan);
  const workers = await fleet.startMany(count);
  for (const worker of workers) worker.keepBusy(backlog);
  await fleet.service.advance(2_000);
  return { ...fleet, workers };
}

describe.each(transports)('a shared rate in %s', (transport) => {
  test.each([
    { perSecond: 0.2, most: 3, ms: 60_000 },
    { perSecond: 1, most: 11, ms: 30_000 },
    { perSecond: 20, most: 220, ms: 10_000 },
  ])('of $perSecond a second limits busy workers together', async ({ perSecond, most, ms }) => {
    const fleet = await busyFleet(4, { transport, perSecond });
    expect(await fleet.shareDuring(ms)).toBeGreaterThan(0.9);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(most);
    expect(new Set(fleet.calls.map(({ worker }) => worker)).size).toBe(4);
  });

  test('holds while workers come, go and are killed', async () => {
    const fleet = await busyFleet(3, { transport, perSecond: 10 });
    for (const [index, old] of fleet.workers.entries()) {
      (await fleet.start()).keepBusy();
      await fleet.service.advance(2_300);
      await (index === 1 ? old.kill() : old.close());
    }
    expect(await fleet.shareDuring(10_000)).toBeGreaterThan(0.8);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(110);
  });

  test('goes to one busy worker, for a write a second, and costs the idle ones nothing', async () => {
    const fleet = rateFleet({ transport });
    const idle = await fleet.startMany(3);
    const busy = await fleet.start();
    busy.keepBusy();
    expect(await fleet.shareDuring(10_000)).toBeGreaterThan(0.9);
    expect(busy.cost.writes.length).toBeLessThanOrEqual(13);

    busy.stopSending();
    await fleet.service.advance(4_000);
    expect(fleet.unhandled.size).toBe(0);
    const before = structuredClone(busy.cost);
    await fleet.service.advance(60_000);
    expect(busy.cost).toEqual(before);
    expect(idle.flatMap(({ cost }) => [...cost.reads, ...cost.writes])).toEqual([]);
  });

  test('is left to a busy worker by workers that get a message every few seconds', async () => {
    const fleet = rateFleet({ transport });
    const others = await fleet.startMany(3);
    const busy = await fleet.start();
    busy.keepBusy();
    await fleet.service.advance(2_000);
    fleet.calls.length = 0;
    for (let round = 0; round < 4; round++)
      for (const other of others) {
        other.send();
        await fleet.service.advance(1_100);
      }
    const [ofBusy = [], ofOthers = []] = [true, false].map((isBusy) =>
      fleet.calls.filter(({ worker }) => (worker === busy.id) === isBusy),
    );
    expect(ofBusy.length).toBeGreaterThan(0.8 * 20 * 13.2);
    expect(ofOthers.length).toBeGreaterThanOrEqual(11);
    expect(Math.max(...ofOthers.map(({ waitedMs }) => waitedMs))).toBeLessThan(2_000);
  });

  test('is not saved up by workers that were idle', async () => {
    const fleet = rateFleet({ transport, perSecond: 10 });
    const workers = await fleet.startMany(4);
    for (const worker of workers) {
      worker.send();
      await fleet.service.advance(3_000);
    }
    for (const worker of workers) worker.keepBusy();
    await fleet.service.advance(11_000);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(110);
  });

  test('does not depend on the wall clocks of the workers', async () => {
    const fleet = rateFleet({ transport, perSecond: 5 });
    for (const skewMs of [0, 3_600_000, -3_600_000, 5_000]) (await fleet.start(skewMs)).keepBusy();
    expect(await fleet.shareDuring(15_000)).toBeGreaterThan(0.9);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(55);
  });

  test('is not used up by duplicates', async () => {
    const fleet = rateFleet({ transport, perSecond: 2 });
    const worker = await fleet.start();
    worker.send(10);
    await fleet.service.advance(10_000);
    const writes = worker.cost.writes.length;
    for (let round = 0; round < 4; round++) worker.sendAgain(10);
    await fleet.service.advance(1_000);
    expect(worker.cost.writes).toHaveLength(writes);
    worker.send();
    await fleet.service.advance(500);
    expect(fleet.calls).toHaveLength(11);
  });
});
