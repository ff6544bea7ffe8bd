import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

/**
 * Starts a worker with a concurrency of 1, which has begun to handle 30 stored messages of each
 * stream.
 */
async function busyWorker(streams: readonly string[]) {
  const service = virtualService({ redeliverMs: 1_000 });
  const state = { running: 0, peak: 0, handled: [] as string[] };
  const handle = async ({ key }: { key: string }) => {
    state.peak = Math.max(state.peak, ++state.running);
    await service.pause(500);
    state.running -= 1;
    state.handled.push(key);
  };
  const subscription = await service.settled(
    service
      .start()
      .ptk.subscribe('orders', handle, { concurrency: 1, fifo: { startAt: 1, holdMs: 0 } }),
  );
  const publish = (stream: string, from: number, to = from) =>
    service.deliver(
      'orders',
      Array.from({ length: to - from + 1 }, (_, index) => ({
        data: new Uint8Array(1),
        attributes: {
          'ptk-key': `${stream}${from + index}`,
          'ptk-stream': stream,
          'ptk-epoch': '1',
          'ptk-seq': `${from + index}`,
        },
      })),
    );
  for (const stream of streams) await publish(stream, 2, 30);
  await service.advance(10_000);
  for (const stream of streams) await publish(stream, 1);
  await service.advance(4_000);
  return { service, state, subscription, publish };
}

test('a stream gets no further turn for each message that is parked while it waits', async () => {
  const { service, state, publish } = await busyWorker(['a']);
  await publish('a', 31, 40);
  await publish('x', 1);
  await service.advance(3_000);
  expect(state.handled).toContain('x1');
  await service.advance(25_000);
  expect(state.handled).toHaveLength(41);
});

test('a short pause starts no stream that has given up its slot', async () => {
  const { service, state, subscription } = await busyWorker(['a', 'b', 'c']);
  subscription.pause();
  // A paused subscription stops taking messages after 250 ms.
  await service.advance(260);
  subscription.resume();
  await service.advance(60_000);
  expect([state.peak, state.handled.length, service.unacked()]).toEqual([1, 90, 0]);
});
