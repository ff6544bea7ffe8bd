import { describe, expect, test } from 'vitest';
import { nack } from '../../../../src/shared/core/delivery.ts';
import { windowedPull } from '../support/windowed-pull.ts';

const mostBytes = 50 * 2 ** 20;
const limitsOf = ({ streams }: ReturnType<typeof windowedPull>) =>
  streams().map(({ flowControl }) => flowControl?.maxMessages);

describe('when Pub/Sub ends a stream', () => {
  test.each([1, 7, 100])(
    'a worker with a concurrency of %d keeps to its window, and keeps its slots busy',
    async (concurrency) => {
      const worker = windowedPull(concurrency);
      await worker.publish(concurrency * 12 + 20);
      for (let round = 0; round < 20; round++) {
        if (round % 3 === 0) await worker.endStreams();
        await worker.finish(Math.ceil(concurrency / 3));
        expect(worker.running.size).toBe(concurrency);
        expect(worker.streams().length).toBeLessThanOrEqual(8);
      }
      expect([worker.peak.messages, worker.nacked]).toEqual([2 * concurrency + 4, []]);
    },
  );

  test('a long handler does not keep new messages out', async () => {
    const worker = windowedPull(100);
    await worker.publish(1);
    await worker.endStreams();
    expect(limitsOf(worker)).toEqual([203]);
  });

  test('a full worker opens a stream once a timer has nacked its deliveries', async () => {
    const worker = windowedPull(100);
    await worker.publish(1, 1, () => 'key');
    await worker.finish(1, nack('failed'));
    // These wait for the nacked message, which another worker gets.
    await worker.publish(6, 9_000_000, () => 'key');
    await worker.endStreams();
    expect(limitsOf(worker)).toEqual([]);
    await worker.advance(2_000);
    expect([worker.held(), worker.streams().length]).toEqual([0, 1]);
  });

  test('an idle worker returns to one stream', async () => {
    const worker = windowedPull(100);
    await worker.publish(100);
    await worker.endStreams();
    await worker.finish();
    expect(worker.streams().length).toBeGreaterThan(1);
    await worker.endStreams();
    expect([limitsOf(worker), worker.pull.isIdle()]).toEqual([[204], true]);
  });

  test('a stream that the client has replaced silently is closed at its first delivery', async () => {
    const worker = windowedPull(10);
    await worker.publish(20);
    await worker.endStreams(false);
    await worker.publish(1);
    expect(limitsOf(worker)).toEqual([3]);
    await worker.publish(100);
    expect(worker.held()).toBe(24);
  });
});

test('expired ack deadlines do not add a window each time', async () => {
  const worker = windowedPull(10);
  await worker.publish(500);
  for (let round = 0; round < 5; round++) await worker.expireAll();
  expect(worker.peak.messages).toBeLessThanOrEqual(48);
});

describe('behind slow ordering keys', () => {
  test.each([1, 100])(
    'the window of concurrency %d grows to 1,000 messages, also across stream ends',
    async (concurrency) => {
      const worker = windowedPull(concurrency);
      await worker.publish(800, 1, () => 'slow');
      await worker.endStreams();
      await worker.publish(50);
      expect(worker.waitingInPubsub()).toBe(0);
      await worker.publish(500, 1, () => 'slow');
      await worker.endStreams();
      expect(worker.peak.messages).toBe(1_000);
    },
  );

  test.each([200_000, 600_000, 9_000_000])(
    'a worker holds about 50 MiB of messages of %d bytes, also after small ones',
    async (bytes) => {
      const worker = windowedPull(100);
      const manyKeys = (n: number) => `key-${n % 100}`;
      await worker.publish(800, 1, manyKeys);
      await worker.publish(1_000, bytes, manyKeys);
      for (let round = 0; round < 14; round++) await worker.finish();
      expect(worker.peak.bytes).toBeGreaterThan(mostBytes * 0.8);
      // Each stream may exceed its part by one message.
      expect(worker.peak.bytes).toBeLessThan(mostBytes + 8 * bytes);
    },
  );

  test('the window shrinks 30 s after the waiting has ended', async () => {
    const worker = windowedPull(1);
    await worker.publish(4, 1, () => 'slow');
    for (let round = 0; round < 4; round++) await worker.finish();
    const total = () => limitsOf(worker).reduce((sum = 0, limit = 0) => sum + limit, 0);
    await worker.advance(28_000);
    expect(total()).toBe(12);
    await worker.advance(3_000);
    expect(limitsOf(worker)).toEqual([6]);
  });
});

test.each([
  { concurrency: 1, delayMs: 5 },
  { concurrency: 40, delayMs: 10 },
  { concurrency: 100, delayMs: 25 },
  { concurrency: 300, delayMs: 25 },
])('with a concurrency of $concurrency, acks wait for $delayMs ms', async (given) => {
  const worker = windowedPull(given.concurrency);
  await worker.advance(1);
  expect(worker.streams()[0]?.batching).toEqual({ maxMilliseconds: given.delayMs });
});
