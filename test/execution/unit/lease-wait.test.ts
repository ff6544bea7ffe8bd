import { describe, expect, test } from 'vitest';
import { isStoredDuring, leaseCheckInMs } from '../../../src/shared/execution/decide-lease-wait.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([
  { leaseMs: 60_000, leftMs: 55_001, isStored: false },
  { leaseMs: 60_000, leftMs: 55_000, isStored: true },
  { leaseMs: 60_000, leftMs: 10_001, isStored: true },
  { leaseMs: 60_000, leftMs: 10_000, isStored: false },
  { leaseMs: 3_000, leftMs: 3_000, isStored: false },
])('only an old lease with long to go stores a message: %o', ({ isStored, ...lease }) => {
  expect(isStoredDuring(lease)).toBe(isStored);
});

test.each([
  { leaseMs: 60_000, leftMs: 60_000, waitedMs: 0, inMs: 1_000 },
  { leaseMs: 60_000, leftMs: 58_000, waitedMs: 2_000, inMs: 2_000 },
  { leaseMs: 60_000, leftMs: 56_000, waitedMs: 4_000, inMs: 1_000 },
  { leaseMs: 60_000, leftMs: 20_000, waitedMs: 30_000, inMs: 5_000 },
  { leaseMs: 60_000, leftMs: 300, waitedMs: 30_000, inMs: 800 },
  { leaseMs: 10_000, leftMs: 9_000, waitedMs: 600_000, inMs: 4_000 },
  { leaseMs: 3_000, leftMs: 3_000, waitedMs: 2_999, inMs: 2_999 },
  { leaseMs: 3_000, leftMs: 3_000, waitedMs: 3_000, inMs: undefined },
])('a delivery in memory checks a lease again: %o', ({ waitedMs, inMs, ...lease }) => {
  expect(leaseCheckInMs(lease, waitedMs)).toBe(inMs);
});

const metadata = {
  deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 10 },
};
const inStream = { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': '1' };
const messageOf = ({ attributes = {}, orderingKey = '' } = {}) => ({
  data: new Uint8Array(1),
  attributes: { 'ptk-key': 'a', ...attributes },
  orderingKey,
});

/** Workers whose handler calls take `handlerMs`, or fail. */
function fleet(
  options: object = {},
  ofService: Parameters<typeof virtualService>[0] = {},
  hasDatabase = true,
) {
  const service = virtualService({
    hasDeadLetterPolicy: true,
    ordering: true,
    metadata,
    ...ofService,
  });
  const ofConnection = hasDatabase ? {} : { store: memoryRecordStore<never>(service) };
  const handler = { ms: 3_600_000, fails: false, startsAtMs: [] as number[] };
  const handle = async () => {
    handler.startsAtMs.push(service.nowMs());
    if (handler.fails) throw new Error('the downstream service is down');
    await service.pause(handler.ms);
  };
  const start = async () => {
    const worker = service.start(ofConnection);
    await service.settled(worker.ptk.subscribe('orders', handle, options));
    return worker;
  };
  /** Kills a worker, and redelivers its messages to a new worker after their ack deadline. */
  const crash = async (worker: { isDead: boolean }, afterMs = 10_000) => {
    worker.isDead = true;
    const atMs = service.nowMs();
    const next = await start();
    await service.advance(afterMs);
    service.redeliver();
    await service.advance(1_000);
    return { next, atMs, unacked: service.unacked() };
  };
  const stored = () => service.documents.collections.get('ptk-retries')?.size ?? 0;
  return { service, handler, start, crash, stored };
}

describe('after a crash', () => {
  test.each([
    ['a message', {}, messageOf()],
    ['a batch', { batch: { size: 5, waitMs: 100 } }, messageOf()],
    ['a transaction', { transaction: true }, messageOf()],
    ['an ordering key', {}, messageOf({ orderingKey: 'k' })],
    ['a stream', {}, messageOf({ attributes: inStream })],
  ])('%s is stored, and restarts with the end of each of five leases', async (_, options, one) => {
    const { service, handler, start, crash } = fleet(options);
    let worker = await start();
    await service.deliver('orders', [one]);
    await service.advance(1_000);
    for (let crashes = 1; crashes <= 5; crashes++) {
      const { next, atMs, unacked } = await crash(worker);
      expect(unacked).toBe(0);
      await service.advance(atMs + 62_000 - service.nowMs());
      expect(handler.startsAtMs).toHaveLength(crashes + 1);
      worker = next;
    }
    expect(service.nacked).toEqual([]);
  });

  test('a worker without a database waits in memory', async () => {
    const { service, handler, start, crash, stored } = fleet({}, {}, false);
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(1_000);
    const { unacked } = await crash(worker);
    expect([unacked, stored()]).toEqual([1, 0]);
    await service.advance(50_000);
    expect([handler.startsAtMs.length, service.nacked]).toEqual([2, []]);
  });

  test('a delivery that has waited in memory is not stored for lack of a slot', async () => {
    const { service, handler, start, crash, stored } = fleet({ concurrency: 1 }, {}, false);
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(1_000);
    await crash(worker);
    handler.ms = 70_000;
    await service.deliver('orders', [messageOf({ attributes: { 'ptk-key': 'b' } })]);
    await service.advance(65_000);
    expect(stored()).toBe(0);
    await service.advance(10_000);
    expect([handler.startsAtMs.length, service.nacked]).toEqual([3, []]);
  });

  test('a redelivery that has waited for the end of a lease does not wait for its batch to fill', async () => {
    const { service, handler, start, crash } = fleet({ batch: { size: 50, waitMs: 600_000 } });
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(1_000);
    await crash(worker, 52_000);
    await service.advance(10_000);
    expect(handler.startsAtMs).toHaveLength(1);
  });

  test('a redelivery that meets a new lease is stored five seconds later', async () => {
    const { service, start, crash } = fleet();
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(200);
    expect((await crash(worker, 0)).unacked).toBe(1);
    await service.advance(4_000);
    expect([service.unacked(), service.nacked]).toEqual([0, []]);
  });

  test('a worker that closes hands back the delivery that waits in its memory', async () => {
    const { service, start, crash } = fleet({}, {}, false);
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(1_000);
    const { next } = await crash(worker);
    const closedFromMs = service.nowMs();
    await service.settled(next.ptk.close());
    expect(service.nacked).toEqual(['a']);
    expect(service.nowMs() - closedFromMs).toBeLessThan(2_000);
  });

  test('a stored message that then fails follows its back-off', async () => {
    const retry = { minMs: 120_000, maxMs: 120_000 };
    const { service, handler, start, crash } = fleet({ retry });
    const worker = await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(1_000);
    handler.fails = true;
    await crash(worker);
    await service.advance(200_000);
    const [, second = 0, third = 0] = handler.startsAtMs;
    expect(Math.round((third - second) / 1_000)).toBe(120);
  });
});

describe('a duplicate of a run in another worker', () => {
  async function duplicateOfRun(handlerMs: number) {
    const { service, handler, start, stored } = fleet();
    handler.ms = handlerMs;
    await start();
    await service.deliver('orders', [messageOf()]);
    await service.advance(100);
    await start();
    await service.deliver('orders', [messageOf()]);
    let mostStored = 0;
    for (let step = 0; step < 400; step++) {
      await service.advance(200);
      mostStored = Math.max(mostStored, stored());
    }
    const { nacked } = service;
    return { runs: handler.startsAtMs.length, mostStored, left: stored(), nacked };
  }

  test('is acked without a write if the run is short', async () => {
    expect(await duplicateOfRun(4_500)).toEqual({ runs: 1, mostStored: 0, left: 0, nacked: [] });
  });

  test('is stored until a long run has ended', async () => {
    expect(await duplicateOfRun(30_000)).toEqual({ runs: 1, mostStored: 1, left: 0, nacked: [] });
  });

  test.each([
    ['a message', messageOf()],
    ['a stream', messageOf({ attributes: inStream })],
  ])('waits in memory beyond the lease of %s if it cannot be stored', async (_, message) => {
    const { service, handler, start, stored } = fleet({}, {}, false);
    handler.ms = 200_000;
    await start();
    await service.deliver('orders', [message]);
    await service.advance(100);
    await start();
    await service.deliver('orders', [message]);
    await service.advance(190_000);
    expect([service.unacked(), stored()]).toEqual([2, 0]);
    await service.advance(20_000);
    expect([service.unacked(), handler.startsAtMs.length, service.nacked]).toEqual([0, 1, []]);
  });
});
