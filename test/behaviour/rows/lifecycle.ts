import { once } from 'node:events';
import { expect, vi } from 'vitest';
import type { Call } from '../consumer.ts';
import {
  abc,
  batchesOf,
  deadAfter,
  fail,
  isOrdered,
  minute,
  namesIn,
  onB,
  oneHandlerPool,
  type Row,
  second,
  threeAttempts,
  unrelated,
  usesPool,
  waitsBetween,
} from '../row.ts';

const stops = ['pause', 'close'] as const;

const untilAborted = ({ context: { signal } }: Call) =>
  signal.aborted ? fail() : once(signal, 'abort').then(fail);

export const lifecycleRows: readonly Row[] = [
  {
    title: 'no handler starts between pause and resume',
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls }) {
      const subscribed = await start();
      subscribed.pause();
      await publish(...abc);
      await advance(second);
      expect(calls).toEqual([]);
      subscribed.resume();
      await advance(minute);
      await expectResult(abc);
    },
  },
  {
    title: 'no handler starts during a pause for all workers, also in a worker that starts later',
    tier: 'release',
    async run({ ptk, subscription, start, publish, advance, expectResult, newWorker, calls }) {
      await start();
      await ptk.subscriptions.pause(subscription);
      await start(undefined, {}, await newWorker());
      await publish(...abc);
      await advance(minute);
      expect(calls).toEqual([]);
      await ptk.subscriptions.resume(subscription);
      await advance(minute);
      await expectResult(abc);
    },
  },
  {
    title: "with onPoison 'retry', a blocked stream continues in order once its handler works",
    tier: 'release',
    where: ({ order }) => order === 'stream',
    async run({ ptk, start, publish, advance, expectResult }) {
      let handle = onB(fail);
      await start((call) => handle(call), { ...threeAttempts, fifo: { onPoison: 'retry' } });
      await publish(...abc);
      await advance(3 * minute);
      expect(await ptk.streams.blocked()).toMatchObject([{ state: 'blocked', last: 1 }]);
      handle = () => undefined;
      await advance(3 * minute);
      await expectResult(abc);
    },
  },
  {
    title: 'close aborts a handler that outlasts its timeout, which uses no attempt',
    tier: 'long',
    async run({ start, publish, advance, expectResult, newWorker, calls, attemptsOf, cell }) {
      const onError = vi.fn();
      const first = await start(untilAborted, { ...deadAfter(2), closeTimeoutMs: 1, onError });
      await publish('a');
      await expect.poll(() => calls.length).toBe(1);
      await first.close();
      expect(calls[0]?.context.signal.aborted).toBe(true);
      await publish('b');
      await start(undefined, { ...deadAfter(2), ...batchesOf(1, cell) }, await newWorker());
      await advance(2 * minute);
      await expectResult(['a', 'b']);
      expect(attemptsOf('a')).toEqual([1, 1]);
      expect(onError).not.toHaveBeenCalled();
    },
  },
  {
    title: 'with one attempt, a message that close has aborted runs again only from a batch',
    tier: 'long',
    async run({ start, publish, advance, expectResult, newWorker, calls, cell }) {
      const options = { ...deadAfter(1), ...batchesOf(2, cell) };
      const first = await start(untilAborted, { ...options, closeTimeoutMs: 1 });
      await publish(...unrelated('a', 'b'));
      await expect.poll(() => namesIn(calls)).toHaveLength(2);
      await first.close();
      await start(undefined, options, await newWorker());
      await advance(2 * minute);
      if (cell.batch) await expectResult(['a', 'b']);
      else await expectResult([], { a: 'attempts', b: 'attempts' });
      expect(namesIn(calls)).toHaveLength(cell.batch ? 4 : 2);
    },
  },
  {
    title: 'after close has aborted a handler, external effects are reconciled instead of repeated',
    where: ({ transaction }) => !transaction,
    tier: 'long',
    async run({ start, publish, advance, expectResult, newWorker, calls, cell }) {
      const reconcile = vi.fn(async () => 'done' as const);
      const options = {
        ...deadAfter(2),
        ...batchesOf(2, cell),
        effects: 'external',
        reconcile,
      } as const;
      const first = await start(untilAborted, { ...options, closeTimeoutMs: 1 });
      await publish(...unrelated('a', 'b'));
      await expect.poll(() => namesIn(calls)).toHaveLength(2);
      await first.close();
      await advance(11 * minute);
      await start(undefined, options, await newWorker());
      await advance(2 * minute);
      await expectResult([]);
      expect([namesIn(calls).length, reconcile.mock.calls.length]).toEqual([2, 2]);
    },
  },
  {
    title: 'close abandons a handler that ignores its signal, and its late failure is retried',
    tier: 'release',
    async run({ start, publish, advance, expectResult, newWorker, calls, hang, release }) {
      const first = await start(() => hang().then(fail), { ...threeAttempts, closeTimeoutMs: 1 });
      await publish('a');
      await expect.poll(() => calls.length).toBe(1);
      await first.close();
      await start(undefined, threeAttempts, await newWorker());
      // Time advances only once the delivery has been acked or nacked.
      await advance(15 * second);
      release();
      await publish('b');
      await advance(3 * minute);
      await expectResult(['a', 'b']);
    },
  },
  {
    title: 'another worker continues once the leases of an abandoned handler have expired',
    tier: 'release',
    async run({
      ptk,
      subscription,
      start,
      publish,
      advance,
      expectResult,
      newWorker,
      calls,
      hang,
    }) {
      // A lease lasts at least as long as the ack deadline.
      await ptk.pubsub.subscription(subscription).setMetadata({ ackDeadlineSeconds: 60 });
      const worker = await newWorker();
      const first = await start(hang, { ...threeAttempts, closeTimeoutMs: 1 }, worker);
      await publish('a');
      await expect.poll(() => calls.length).toBe(1);
      await Promise.all([first.close(), worker.close()]);
      await start(undefined, threeAttempts);
      await publish('b');
      // Lease renewals follow the real clock, so advancing the manual clock expires the leases. The
      // second advance ends the redelivery's back-off.
      await advance(70 * second);
      await advance(3 * minute);
      await expectResult(['a', 'b']);
    },
  },
  {
    title: "a worker's first retry runs on time elsewhere, although it was stored during close",
    tier: 'long',
    async run({ start, publish, advance, expectResult, newWorker, calls, hang, release }) {
      const first = await start(() => hang().then(fail), threeAttempts, await newWorker());
      await publish('a');
      await expect.poll(() => calls).toHaveLength(1);
      await start(undefined, threeAttempts);
      const closed = first.close();
      release();
      await closed;
      await advance(minute);
      await expectResult(['a']);
      expect(waitsBetween(calls)[0]).toBeLessThanOrEqual(22 * second);
    },
  },
  ...stops.map(
    (stop): Row => ({
      title: `after ${stop}, no message of a stored backlog starts, and another worker continues at once`,
      where: isOrdered,
      tier: 'long',
      ...(stop === 'pause' && { leaves: 'a paused worker' }),
      async run({ start, publish, advance, expectResult, calls, cell, newWorker, endBackOff }) {
        const options = {
          retry: { minMs: 60 * minute, maxMs: 60 * minute },
          ...batchesOf(1, cell),
        };
        let stopped: unknown;
        const first = await start(async ({ names }) => {
          if (calls.length === 1) await fail();
          if (names.includes('b')) stopped = first[stop]();
        }, options);
        await publish(...abc, 'd');
        await advance(15 * second);
        await endBackOff('a');
        await advance(2 * second);
        await stopped;
        await expectResult(['a', 'b']);
        await start(undefined, options, await newWorker());
        // With push, the load balancer still sends every second request to the paused receiver, so
        // the test allows more time.
        await advance(cell.transport === 'push' ? minute : 2 * second);
        await expectResult([...abc, 'd']);
        expect(namesIn(calls)).toEqual(['a', ...abc, 'd']);
      },
    }),
  ),
  ...stops.map(
    (stop): Row => ({
      title: `after ${stop}, a message that waits for a slot or a connection does not start, and keeps its attempt`,
      tier: 'release',
      ...(stop === 'pause' && { leaves: 'a paused worker' }),
      async run({
        start,
        publish,
        advance,
        expectResult,
        calls,
        cell,
        ptk,
        newWorker,
        hang,
        release,
        untilCalls,
        emulator,
      }) {
        const options = { ...deadAfter(1), ...batchesOf(1, cell) };
        const first = await start(
          hang,
          { ...options, concurrency: usesPool(cell) ? 10 : 1 },
          await newWorker({}, oneHandlerPool),
        );
        await publish('a', 'b', ...unrelated('x'));
        await untilCalls(1);
        // `advance(0)` returns once the other messages have arrived and are only waiting for the
        // handler.
        await emulator.time.advance(0);
        const stopped = first[stop]();
        release();
        await stopped;
        await ptk.settled();
        expect(calls).toHaveLength(1);
        // With push, the load balancer would still send every second request to the paused
        // receiver.
        if (cell.transport === 'push') await first.close();
        await start(undefined, options);
        await advance(30 * second);
        await expectResult(['a', 'b', 'x']);
      },
    }),
  ),
];
