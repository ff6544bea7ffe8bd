import { describe, expect, test } from 'vitest';
import { flowService } from '../support/flow-service.ts';

const streams = ['a', 'b', 'c', 'd'];

describe('a backlog', () => {
  test.each([1, 2])(
    'stays in Pub/Sub while its streams are fast (workers: %d)',
    async (workers) => {
      const service = await flowService(workers, () => 0, { callMs: 1 });
      service.publish(streams, 1, 5_000);
      await service.advance(7_000);
      expect(service.handled.length).toBeGreaterThan(4_000);
      expect(service.parked()).toBeLessThan(1_000);
    },
  );

  test.each([50, 1_000])(
    'does not hold up other streams if its handler takes %d ms',
    async (ms) => {
      const service = await flowService(1, (key) => (key === 'b1' ? 0 : ms));
      service.publish(['a'], 1, 1_500);
      service.publish(['b'], 1, 1);
      await service.advance(6_000);
      expect(service.handled).toContain('b1');
    },
  );

  test('is handled in order at the speed of its handler', async () => {
    const service = await flowService(3, () => 0, { window: 100 });
    service.publish(['a'], 1, 600);
    // Each message needs three calls to the database or Pub/Sub, of 20 ms each.
    await service.advance(600 * 70);
    expect(service.handled).toEqual(Array.from({ length: 600 }, (_, index) => `a${index + 1}`));
  });

  test('is parked without a slot while a busy stream has the only slot', async () => {
    const service = await flowService(1, () => 1_000, { concurrency: 1, callMs: 2 });
    service.publish(['a'], 1, 3_000);
    service.publish(['b'], 1, 1);
    await service.advance(9_000);
    expect(service.handled).toContain('b1');
  });

  test('of a fast stream is parked in time for the worker that runs it', async () => {
    const service = await flowService(2, () => 0, { callMs: 0.2, window: 300 });
    service.publish(['a'], 1, 4_000);
    await service.advance(4_000);
    expect(service.handled).toHaveLength(4_000);
  });

  test('is parked behind a gap, so that the missing message can arrive', async () => {
    const service = await flowService(2, () => 500, { window: 100 });
    service.publish(['a'], 2, 600);
    service.publish(['a'], 1, 1);
    await service.advance(20_000);
    expect(service.handled.slice(0, 2)).toEqual(['a1', 'a2']);
  });

  test.each([
    [
      'fails',
      (): number => {
        throw new Error('down');
      },
      20_000,
    ],
    ['hangs', () => 3_600_000, 20_000],
  ])('does not hold up other streams if its handler %s', async (_, handle, afterMs) => {
    const service = await flowService(2, (key) => (key === 'a1' ? handle() : 0), { window: 100 });
    service.publish(['a'], 1, 600);
    service.publish(['b'], 1, 1);
    await service.advance(afterMs);
    expect([service.handled, service.unacked()]).toEqual([['b1'], expect.toBeOneOf([0, 1])]);
  });
});

test.each([
  ['parked', 10_000],
  ['waiting in memory', 0],
])(
  'streams whose backlog is %s give their slots to other streams after one turn',
  async (_, gapMs) => {
    const service = await flowService(1, () => 200, { concurrency: 2 });
    const busy = ['a', 'b', 'c'];
    for (const stream of busy) service.publish([stream], gapMs > 0 ? 2 : 1, 60);
    await service.advance(gapMs);
    if (gapMs > 0) service.publish(busy, 1, 1);
    await service.advance(3_000);
    service.publish(['x', 'y', 'z'], 1, 1);
    await service.advance(3_500);
    expect(service.handled).toEqual(expect.arrayContaining(['c1', 'x1', 'y1', 'z1']));
    await service.advance(25_000);
    expect(service.handled).toHaveLength(183);
  },
);
