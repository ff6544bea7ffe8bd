import { describe, expect, test } from 'vitest';
import { pause } from '../../../src/shared/core/time.ts';
import type { Parked } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { fakePull } from '../../support/fakes/fake-subscription.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { numbered } from '../../support/setups/memory-fifo-processes.ts';

const range = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, index) => from + index);

/** Sets up a pull subscriber with a concurrency of 3, whose handler takes 100 ms. */
function pulling(flowControl = { maxMessages: 1_000, maxBytes: 1e8 }) {
  const { fake, system, pull } = fakePull(
    (message, context) => handle(message, context),
    { options: { concurrency: 3 } },
    flowControl,
  );
  const park = new Map<string, Parked>();
  const seen = { runs: [] as string[], running: 0, most: 0, mostParked: 0 };
  const handle = connectFifo({
    consumer: 'c',
    system,
    log: silentLog,
    deadLetters: keptDeadLetters(),
    bursts: 'wait',
    store: memoryFifoStore(system.clock, undefined, park),
    options: { holdMs: 1_000, holdMessages: 1 },
  })(async ({ messageId }) => {
    seen.runs.push(messageId);
    seen.most = Math.max(seen.most, ++seen.running);
    await pause(system.clock, 100);
    seen.mostParked = Math.max(seen.mostParked, park.size);
    seen.running -= 1;
  });
  const deliver = (stream: string, numbers: number[], data = Buffer.from('x')) => {
    for (const seq of numbers)
      fake.deliver(`${stream}${seq}`, {
        data,
        attributes: numbered(seq, { 'ptk-stream': stream }).attributes,
      });
  };
  const count = (how: string) => fake.done.filter((line) => line.startsWith(`${how} `)).length;
  return { deliver, advance: system.time.advance, pull, park, seen, count };
}

describe('a burst of stream messages held in memory', () => {
  test('runs in order without parking, and does not delay other streams', async () => {
    const { deliver, advance, seen, count } = pulling();
    deliver('a', range(1, 50));
    deliver('b', [1]);
    await advance(5_100);
    expect(seen.runs).toEqual(['a1', 'b1', ...range(2, 50).map((seq) => `a${seq}`)]);
    expect([seen.mostParked, count('ack')]).toEqual([0, 51]);
  });

  test('respects the concurrency limit', async () => {
    const { deliver, advance, seen, count } = pulling();
    for (const stream of 'abcdefgh') deliver(stream, range(1, 20));
    await advance(20_000);
    expect([seen.most, seen.runs.length, count('ack')]).toEqual([3, 160, 160]);
  });

  test('is parked if its stream makes no progress', async () => {
    const { deliver, advance, park, count } = pulling();
    deliver('a', range(2, 21));
    await advance(1_001);
    expect([park.size, count('ack')]).toEqual([20, 20]);
  });

  test.each([
    { maxMessages: 20, maxBytes: 1e8 },
    { maxMessages: 1_000, maxBytes: 210_000 },
  ])('leaves a quarter of the flow control to others: %o', async (flowControl) => {
    const { deliver, advance, park } = pulling(flowControl);
    deliver('a', range(1, 30), Buffer.alloc(10_000));
    await advance(50);
    // Of the 30 messages, one is being handled and 15 wait in memory. The rest are stored and
    // acked.
    expect(park.size).toBe(14);
  });

  test('is nacked when the pull closes', async () => {
    const { deliver, advance, pull, seen, count } = pulling();
    deliver('a', range(1, 50));
    await advance(150);
    await Promise.all([pull.close(), advance(100)]);
    expect([seen.runs, count('ack'), count('nack')]).toEqual([['a1', 'a2'], 2, 48]);
  });
});
