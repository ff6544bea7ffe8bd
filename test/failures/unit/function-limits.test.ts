import { once } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import type { Sink } from '../../../src/runtime/consume/layers.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { nack } from '../../../src/shared/core/delivery.ts';
import { collected } from '../../support/data/collected.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

// Only the variables of a function set the limits of a key apart from those of a stream.

const fail = () => Promise.reject(new Error('down'));
const inStream = (seq: number) => ({ 'ptk-stream': 's', 'ptk-seq': `${seq}`, 'ptk-epoch': '1' });

/** Starts the `fifo` function, and a connection that inspects its database. */
async function started(variables: Record<string, string>, sink: Sink, settings: object = {}) {
  const metadata = { pushConfig: { pushEndpoint: 'https://orders.invalid/' }, ...settings };
  const { start, startFifoFunction, settled, advance } = virtualService({ metadata });
  const instance = await settled(startFifoFunction({ SUBSCRIPTION: 'orders', ...variables }, sink));
  const { ptk, firestore, clock } = start({ relay: false });
  const push = async (key: string, attributes = {}) => {
    const message = {
      messageId: key,
      data: btoa(key),
      attributes: { 'ptk-key': key, ...attributes },
    };
    const body = { subscription: 'projects/shop/subscriptions/orders', message };
    return (await settled(instance.push({ headers: {}, body }))).status;
  };
  /** Lets ten minutes pass, and runs the work that has become due. */
  const later = async () => {
    await advance(600_000);
    await settled(Promise.resolve(instance.commands?.['/sweep']?.()));
  };
  return {
    push,
    later,
    /** Pushes a message until it is acked, at most five times. */
    async deliver(key: string, attributes = {}) {
      for (let left = 5; left > 0 && (await push(key, attributes)) !== 204; left--) await later();
    },
    letters: () => settled(collected(ptk.deadLetters.list())),
    retryNow: (key: string) => settled(ptk.retryNow('orders', key)),
    retrying: async () =>
      (await settled(firestoreStore(firestore, clock).inspect.begin().retryingRuns(5))).rows,
  };
}

describe.each(['lease', 'inbox'])('with DEDUP_MODE=%s', (DEDUP_MODE) => {
  test.each([
    [{ DEDUP_MAX_ATTEMPTS: '2' }, ['a1', 'a2']],
    [{ DEDUP_MAX_ATTEMPTS: '2', FIFO_MAX_ATTEMPTS: '3' }, ['a1', 'a2', 'a3']],
    [{ DEDUP_MAX_ATTEMPTS: '2', FIFO_ON_POISON: 'dead-letter' }, ['a1', 'a2', 'b1']],
  ])('%j limits a stream', async (variables, expected) => {
    const runs: string[] = [];
    const { deliver, later } = await started(
      { DEDUP_MODE, ...variables },
      async ({ messageId }, { attempt }) => {
        runs.push(`${messageId}${attempt}`);
        if (messageId === 'a') await fail();
      },
    );
    await deliver('a', inStream(1));
    await deliver('b', inStream(2));
    await later();
    expect(runs).toEqual(expected);
  });

  test('FIFO_MAX_ATTEMPTS also limits a message without a stream', async () => {
    const { deliver, letters } = await started({ DEDUP_MODE, FIFO_MAX_ATTEMPTS: '2' }, fail);
    await deliver('a');
    expect(await letters()).toMatchObject([{ key: 'a', reason: 'attempts', attempts: 2 }]);
  });

  test("a sink's nack('failed') counts without a queue", async () => {
    const variables = { DEDUP_MODE, DEDUP_MAX_ATTEMPTS: '2' };
    const { deliver, letters } = await started(variables, async () => nack('failed'));
    await deliver('a');
    expect(await letters()).toMatchObject([{ key: 'a', reason: 'attempts', attempts: 2 }]);
  });

  test("a stream that a sink's nack('failed') has blocked recovers by itself", async () => {
    let runs = 0;
    const sink = async () => (++runs <= 10 ? nack('failed') : undefined);
    const { push, later } = await started({ DEDUP_MODE }, sink);
    await push('a', inStream(1));
    for (let sweeps = 0; sweeps < 12; sweeps++) await later();
    expect(runs).toBe(11);
  });

  test('DEDUP_MAX_RUN_MS aborts the signal of a handler, whose attempt fails', async () => {
    const reasons: string[] = [];
    const { deliver, letters } = await started(
      { DEDUP_MODE, DEDUP_MAX_RUN_MS: '1000', DEDUP_MAX_ATTEMPTS: '1' },
      async (_, { signal }) => {
        await once(signal, 'abort');
        reasons.push(signal.reason.message);
        signal.throwIfAborted();
      },
    );
    await deliver('a');
    expect(reasons).toEqual(['the handler exceeded maxRunMs (1000 ms)']);
    expect(await letters()).toMatchObject([{ key: 'a', reason: 'attempts' }]);
  });

  test('without a queue, retryNow is refused, and the last failure makes the dead letter', async () => {
    const sink = vi.fn(fail);
    const one = await started({ DEDUP_MODE, DEDUP_MAX_ATTEMPTS: '2' }, sink);
    await one.push('a');
    expect(await one.retrying()).toMatchObject([{ canRetryNow: false }]);
    expect(await one.retryNow('a')).toMatchObject({ outcome: 'refused', reason: 'not-stored' });
    await one.later();
    expect(await one.push('a')).toBe(204);
    expect(await one.retryNow('a')).toMatchObject({ outcome: 'refused', reason: 'dead-letter' });
    expect(sink).toHaveBeenCalledTimes(2);
  });
});

test("a DEDUP_MAX_ATTEMPTS below the dead-letter policy's limit also limits stored retries", async () => {
  const sink = vi.fn(fail);
  const { push, later, letters } = await started(
    { DEDUP_MAX_ATTEMPTS: '2', TASK_QUEUES: 'projects/shop/locations/here/queues/retries' },
    sink,
    { deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 5 } },
  );
  expect(await push('a')).toBe(204);
  await later();
  expect(await letters()).toMatchObject([{ key: 'a', reason: 'attempts', attempts: 2 }]);
  expect(sink).toHaveBeenCalledTimes(2);
});

test('with DEDUP_MODE=off, the duplicate check of a stored retry does not run its sink', async () => {
  const sink = vi.fn(async () => retry({ delayMs: 3_600_000 }));
  const { push, later } = await started(
    {
      DEDUP_MODE: 'off',
      DEDUP_TTL_SECONDS: '600',
      TASK_QUEUES: 'projects/shop/locations/here/queues/retries',
    },
    sink,
  );
  expect(await push('a')).toBe(204);
  await later();
  expect(sink).toHaveBeenCalledTimes(1);
});

test.each([{}, inStream(1)])(
  'external effects are not repeated after an abort by DEDUP_MAX_RUN_MS (%j)',
  async (attributes) => {
    const sink = vi.fn<Sink>((_, { signal }) => once(signal, 'abort').then(fail));
    const variables = { DEDUP_MAX_RUN_MS: '5000', DEDUP_EFFECTS: 'external' };
    const { deliver, letters } = await started(variables, sink);
    await deliver('a', attributes);
    expect(await letters()).toMatchObject([{ key: 'a', reason: 'abandoned' }]);
    expect(sink.mock.calls.map(([, { signal }]) => signal.reason.message)).toEqual([
      'the handler exceeded maxRunMs (5000 ms)',
    ]);
  },
);

test("a route retries each message of an ordering key for the subscription's retention", async () => {
  const hour = 3_600_000;
  const service = virtualService({
    callMs: 1,
    ordering: true,
    metadata: {
      pushConfig: { pushEndpoint: 'https://orders.invalid/' },
      messageRetentionDuration: { seconds: 24 * 3_600 },
    },
  });
  const startMs = service.nowMs();
  const lastRunHours: Record<string, number> = {};
  const sink: Sink = ({ messageId }) => {
    lastRunHours[messageId] = (service.nowMs() - startMs) / hour;
    return fail();
  };
  const variables = {
    SUBSCRIPTION: 'orders',
    TASK_QUEUES: 'projects/shop/locations/here/queues/retries',
  };
  const route = await service.settled(service.startFifoFunction(variables, sink, 'route'));
  for (const messageId of ['a', 'b']) {
    const message = {
      messageId,
      orderingKey: 'k',
      publishTime: new Date(startMs).toISOString(),
      data: btoa('x'),
    };
    const body = { subscription: 'projects/shop/subscriptions/orders', message };
    await service.settled(route.push({ headers: {}, body }));
  }
  for (let step = 0; step < 100; step++) {
    await service.advance(hour / 2);
    await service.settled(Promise.resolve(route.commands?.['/sweep']?.()));
  }
  // The last seventh of the retention is a margin, and the wait behind `a` does not count.
  expect(lastRunHours).toEqual({ a: expect.closeTo(21, -0.5), b: expect.closeTo(42, -0.8) });
});
