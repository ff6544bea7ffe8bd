import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { rateFleet, transports } from '../support/rate-fleet.ts';

describe.each(transports)('a shared rate in %s', (transport) => {
  test.each([
    { readMs: 3_000, writeMs: 0 },
    { readMs: 0, writeMs: 3_000 },
  ])('holds if one worker gets late responses: %j', async (delays) => {
    const fleet = rateFleet({ transport, perSecond: 10 });
    const [slow, fast] = [await fleet.start(), await fleet.start()];
    Object.assign(slow.delays, delays);
    slow.keepBusy();
    await fleet.service.advance(12_000);
    expect(fleet.calls.length).toBeGreaterThan(0);
    fast.keepBusy();
    await fleet.service.advance(15_000);
    expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(110);
  });

  test('warns if a slow worker loses every reservation', async () => {
    const fleet = rateFleet({ transport, perSecond: 10 });
    const [slow, fast] = [await fleet.start(), await fleet.start()];
    const warning = 'handlers wait: faster workers take all of the shared rate';
    for (const worker of [slow, fast]) worker.keepBusy();
    await fleet.service.advance(30_000);
    expect(fleet.service.warnings).not.toContain(warning);
    slow.delays.readMs = 1_200;
    await fleet.service.advance(70_000);
    expect(fleet.service.warnings).toContain(warning);
  });

  test('is reached with database calls of 100 ms', async () => {
    const fleet = rateFleet({ transport, perSecond: 10, callMs: 100 });
    (await fleet.start()).keepBusy();
    await fleet.service.advance(2_000);
    expect(await fleet.shareDuring(10_000)).toBeGreaterThan(0.97);
  });

  test.each([
    ['deduplication', { retry: { attempts: 1 } }],
    ['transactions', { retry: { attempts: 1 }, transaction: true }],
    ["onOutage: 'open'", { onOutage: 'open' }],
  ])(
    'starts no call in an outage, and loses no message or attempt, with %s',
    async (_, options) => {
      const fleet = rateFleet({ transport, perSecond: 4, options });
      const { advance, warnings } = fleet.service;
      const workers = await fleet.startMany(2);
      for (const worker of workers) worker.send(30);
      await advance(2_000);
      for (const { process } of workers) process.isStoreDown = true;
      // The starts that were reserved before the outage run out.
      await advance(3_000);
      expect(await fleet.shareDuring(20_000)).toBe(0);
      expect(warnings).toContain('handlers wait: the shared rate is unavailable');

      for (const { process } of workers) process.isStoreDown = false;
      await advance(120_000);
      expect([...fleet.unhandled]).toEqual([]);
      expect(fleet.calls.filter(({ attempt }) => attempt > 1)).toEqual([]);
      expect(fleet.mostInTenSeconds()).toBeLessThanOrEqual(44);
    },
  );

  /** The second worker's calls wait for the turn of the first to end, 5 s later. */
  async function waitingWorker(transaction: boolean) {
    const options = { transaction, retry: { attempts: 1 } };
    const fleet = rateFleet({ transport, perSecond: 0.2, options });
    const [first, waiting] = [await fleet.start(), await fleet.start()];
    first.send();
    await fleet.service.advance(500);
    waiting.send(2);
    await fleet.service.advance(1_000);
    expect([fleet.calls.length, waiting.cost.writes.length]).toEqual([1, 1]);
    return { ...fleet, waiting };
  }

  test.each([false, true])('lets a waiting worker close (transaction: %s)', async (transaction) => {
    const { service, calls, unhandled, waiting } = await waitingWorker(transaction);
    const closingAtMs = service.nowMs();
    await waiting.close();
    expect(service.nowMs() - closingAtMs).toBeLessThan(1_000);
    expect(waiting.process.timers.size).toBe(0);
    await service.advance(30_000);
    expect([...unhandled]).toEqual([]);
    expect(calls.filter(({ worker, attempt }) => worker === waiting.id || attempt > 1)).toEqual([]);
  });

  test.each([false, true])(
    'costs a paused worker nothing (transaction: %s)',
    async (transaction) => {
      const { service, calls, unhandled, waiting } = await waitingWorker(transaction);
      waiting.subscription.pause();
      await service.advance(20_000);
      expect(waiting.cost.writes).toHaveLength(1);
      expect(calls.filter(({ worker }) => worker === waiting.id)).toEqual([]);
      waiting.subscription.resume();
      waiting.send();
      await service.advance(30_000);
      expect([...unhandled]).toEqual([]);
      expect(calls.filter(({ attempt }) => attempt > 1)).toEqual([]);
    },
  );

  const open = (connectOptions: object, shared: unknown) => {
    const { start, settled } = virtualService();
    const options = {
      rate: { perSecond: 20, shared },
      ...(transport === 'receive' && { token: 'platform' }),
    };
    const consume = start(connectOptions).ptk[transport] as Toolkit['receive'];
    return settled(consume('orders', () => {}, options as never));
  };

  test('is refused without a database', async () => {
    const withoutDatabase = { store: {} };
    await expect(open(withoutDatabase, true)).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('rate.shared needs a database'),
    });
    await expect(open(withoutDatabase, false)).resolves.toBeDefined();
  });

  test.each(['true', 1])('refuses shared: %j', async (shared) => {
    await expect(open({}, shared)).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('rate.shared'),
    });
  });
});
