import { expect, onTestFinished, vi } from 'vitest';
import { nack, retry } from '../../../src/entry/index.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { Cell } from '../cells.ts';
import {
  abc,
  batchesOf,
  fail,
  isOrdered,
  minute,
  onB,
  type Row,
  second,
  threeAttempts,
  waitsBetween,
  whileBWaits,
} from '../row.ts';

/**
 * The configurations that must keep working while the database is unavailable, unless the option
 * `retry` is set.
 */
const needsNoDatabase = ({ store, order, transaction }: Cell) =>
  store === 'redis' && order === 'orderingKey' && !transaction;

export const retryRows: readonly Row[] = [
  {
    title: 'a duplicate that waits for longer than its key is remembered does not run',
    where: isOrdered,
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls, emulator }) {
      const day = 24 * 60 * minute;
      const untilMs = emulator.time.nowMs() + 10 * day;
      await start(
        onB(({ atMs }) => (atMs < untilMs ? retry({ delayMs: 10 * day }) : undefined)),
        threeAttempts,
      );
      await publish({ name: 'a', group: 'other' });
      await expectResult(['a']);
      await publish('b');
      await expectResult(['a']);
      await publish({ name: 'copy', key: 'a', text: '"a"' }, 'c');
      for (let step = 0; step < 5; step++) await advance(2.5 * day);
      await expectResult(abc);
      expect(calls.flatMap(({ names }) => names)).not.toContain('copy');
    },
  },
  {
    title: 'without the retry option, a message that fails is delivered again',
    tier: 'long',
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf }) {
      await start(onB(() => (runsOf('b').length < 3 ? fail() : undefined)));
      await publish(...abc);
      await advance(2 * minute);
      await expectResult(abc);
      expect(attemptsOf('b')).toEqual([1, 2, 3]);
    },
  },
  {
    title:
      'an error and a nack each count as an attempt of that message alone, and back off exponentially',
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf, calls, cell }) {
      const handle = () =>
        runsOf('b').length < 2 ? fail() : runsOf('b').length === 2 ? nack('failed') : undefined;
      await start(onB(handle), { retry: { minMs: 20 * second } });
      await publish(...abc);
      await advance(15 * second);
      await expectResult(whileBWaits(cell));
      await advance(70 * second);
      await expectResult(abc);
      expect(attemptsOf('b')).toEqual([1, 2, 3]);
      const [firstWaitMs, secondWaitMs] = waitsBetween(runsOf('b'));
      expect(firstWaitMs).toBeGreaterThanOrEqual(20 * second);
      expect(secondWaitMs).toBeGreaterThanOrEqual(40 * second);
      expect(
        calls.filter(({ names, context }) => !names.includes('b') && context.attempt > 1),
      ).toEqual([]);
    },
  },
  {
    title:
      'a stream is blocked after the last attempt until it is resumed, and other streams continue',
    where: ({ order }) => order === 'stream',
    async run({ start, publish, advance, expectResult, runsOf, ptk, subscription, stream }) {
      await start(
        onB(() => (runsOf('b').length <= 3 ? fail() : undefined)),
        threeAttempts,
      );
      await publish(...abc);
      await advance(90 * second);
      await publish({ name: 'x', group: 'other' });
      await expectResult(['a', 'x']);
      expect(await ptk.streams.status(subscription, stream)).toMatchObject({
        state: 'blocked',
        last: 1,
        attempts: 3,
        parked: 2,
        blocked: { failure: { name: 'RangeError' } },
        diagnosis: { cause: 'attempts-exhausted' },
      });
      await ptk.streams.resume(subscription, stream);
      await advance(2 * second);
      await expectResult([...abc, 'x']);
    },
  },
  {
    title:
      'retry() postpones a message without using an attempt, and only its stream or ordering key waits',
    async run({ start, publish, advance, expectResult, calls, cell, ptk }) {
      await start(() => (calls.length === 1 ? retry({ delayMs: minute }) : undefined), {
        retry: { attempts: 1 },
      });
      await publish('b');
      await ptk.settled();
      await publish('c', { name: 'x', group: 'other' });
      await advance(minute - 1);
      await expectResult(cell.order === 'plain' ? ['c', 'x'] : ['x']);
      await advance(2 * second);
      await expectResult(['b', 'c', 'x']);
      expect(
        calls.filter(({ names }) => names.includes('b')).map(({ context }) => context.attempt),
      ).toEqual([1, 1]);
    },
  },
  {
    title: 'a body that is larger than a Firestore document is intact in its retry',
    tier: 'long',
    async run({ start, publish, advance, expectResult, runsOf, cell }) {
      const text = '0123456789'.repeat(110_000);
      await start(() => (runsOf('b').length === 1 ? fail() : undefined), threeAttempts);
      // In a stream, only a delayed message may exceed 1 MB.
      await publish({ name: 'b', text, ...(cell.order === 'stream' && { delayMs: 1 }) });
      await advance(minute);
      await expectResult(['b']);
      expect(runsOf('b').map(({ messages }) => messages[0]?.text() === text)).toEqual([true, true]);
    },
  },
  {
    title: 'a stored retry runs after a restart',
    async run({ start, publish, advance, expectResult, newWorker, calls, cell }) {
      const first = await start(onB(fail), threeAttempts);
      await publish(...abc);
      await advance(15 * second);
      await expectResult(whileBWaits(cell));
      await first.close();
      await start(undefined, threeAttempts, await newWorker());
      await advance(30 * second);
      await expectResult(abc);
      expect(calls.findLast(({ names }) => names.includes('b'))?.context.attempt).toBe(2);
    },
  },
  {
    title: 'after a restart, retryNow or streams.resume ends a back-off',
    tier: 'long',
    async run({ start, publish, advance, expectResult, newWorker, cell, subscription, stream }) {
      const first = await start(onB(fail), threeAttempts);
      await publish(...abc);
      await advance(15 * second);
      await expectResult(whileBWaits(cell));
      await first.close();
      const worker = await newWorker();
      await start(undefined, threeAttempts, worker);
      if (cell.order === 'stream') await worker.streams.resume(subscription, stream);
      else expect(await worker.retryNow(subscription, 'b')).toMatchObject({ outcome: 'requested' });
      await advance(2 * second);
      await expectResult(abc);
      expect(await worker.retryNow(subscription, 'b')).toMatchObject({
        outcome: 'refused',
        reason: 'done',
      });
    },
  },
  {
    title: "the subscription's dead-letter policy does not lower the limit of a stored message",
    where: (cell) => cell.order !== 'stream' && !needsNoDatabase(cell),
    tier: 'release',
    leaves: 'two dead letters',
    async run({ start, publish, advance, calls, attemptsOf, cell, ptk, subscription, downstream }) {
      const dead = await downstream();
      const deadLetterTopic = `projects/${ptk.projectId}/topics/${dead.subscription}`;
      await ptk.pubsub
        .subscription(subscription)
        .setMetadata({ deadLetterPolicy: { deadLetterTopic, maxDeliveryAttempts: 5 } });
      await start(() => (calls.length === 1 ? retry({ delayMs: 15 * second }) : fail()), {
        ...batchesOf(1, cell),
        retry: { attempts: 6 },
      });
      await publish('a');
      await ptk.settled();
      await publish('b');
      await advance(4 * minute);
      expect(attemptsOf('a')).toEqual([1, 1, 2, 3, 4, 5, 6]);
      expect(attemptsOf('b')).toEqual([1, 2, 3, 4, 5, 6]);
    },
  },
  {
    title: 'an ordering key with only Redis leaves retry() to Pub/Sub, and a warning names the fix',
    where: needsNoDatabase,
    tier: 'release',
    async run({ start, publish, advance, expectResult, calls, cell, logged }) {
      await start(
        () => (calls.length === 1 ? retry({ delayMs: 15 * second }) : undefined),
        batchesOf(1, cell),
      );
      await publish('a', 'b');
      await advance(4 * minute);
      await expectResult(['a', 'b']);
      expect(logged('give connect a database')).toHaveLength(1);
    },
  },
  {
    title: 'repeated retry() without a delay backs off',
    tier: 'release',
    async run({ start, publish, advance, expectResult, calls, attemptsOf }) {
      let isReady = false;
      await start(
        () => (isReady || calls.length > 25 ? undefined : retry({ delayMs: 0 })),
        threeAttempts,
      );
      await publish('a');
      await advance(2 * second);
      await expectResult([]);
      isReady = true;
      await advance(minute);
      await expectResult(['a']);
      expect(new Set(attemptsOf('a'))).toEqual(new Set([1]));
    },
  },
  {
    title: 'a failed message keeps its back-off when later messages arrive',
    tier: 'long',
    leaves: 'a message in its back-off',
    async run({ start, publish, advance, attemptsOf, ptk }) {
      await start(onB(fail), { retry: { minMs: 10 * second }, fifo: { holdMs: 0 } });
      await publish('b');
      await advance(5 * second);
      await publish('c');
      await advance(4 * second);
      await ptk.settled();
      expect(attemptsOf('b')).toEqual([1]);
    },
  },
  {
    title: 'streams.resume runs a failed message at once, however short its back-off',
    where: ({ order }) => order === 'stream',
    async run({ start, publish, advance, expectResult, calls, ptk, subscription, stream }) {
      await ptk.pubsub.subscription(subscription).setMetadata({
        retryPolicy: { minimumBackoff: { seconds: 5 }, maximumBackoff: { seconds: 5 } },
      });
      await start(() => (calls.length === 1 ? fail() : undefined));
      await publish('a');
      await ptk.settled();
      await ptk.streams.resume(subscription, stream);
      await advance(second);
      expect(calls).toHaveLength(2);
      await advance(minute);
      await expectResult(['a']);
    },
  },
  {
    title:
      'a backlog behind a retry runs without a break, even if it takes longer than a request may',
    where: (cell) => isOrdered(cell) && cell.transport === 'pull',
    tier: 'release',
    async run({
      start,
      publish,
      advance,
      expectResult,
      calls,
      cell,
      newWorker,
      untilCalls,
      endBackOff,
    }) {
      const { monotonicMs } = system.clock;
      const clock = vi
        .spyOn(system.clock, 'monotonicMs')
        .mockImplementation(() => monotonicMs() + (calls.length > 2 ? 31 * second : 0));
      onTestFinished(() => clock.mockRestore());
      const worker = await newWorker();
      const options = {
        ...threeAttempts,
        ...batchesOf(1, cell),
        pull: { sweepEveryMs: 10 * minute },
      };
      await start(() => (calls.length === 1 ? fail() : undefined), options, worker);
      await publish(...abc, 'd');
      await advance(15 * second);
      await endBackOff('a', worker);
      await untilCalls(5);
      await expectResult([...abc, 'd']);
    },
  },
];
