import { expect } from 'vitest';
import {
  abc,
  fail,
  minute,
  namesIn,
  onB,
  type Row,
  second,
  threeAttempts,
  unrelated,
} from '../row.ts';

export const deliveryRows: readonly Row[] = [
  {
    title: 'each message is handled once, as attempt 1, with its key as the idempotency key',
    async run({ start, publish, expectResult, calls }) {
      await start();
      await publish(...abc, 'd');
      await expectResult([...abc, 'd']);
      expect(calls.flatMap(({ idempotencyKeys }) => idempotencyKeys).sort()).toEqual([...abc, 'd']);
      expect(new Set(calls.map(({ context }) => context.attempt))).toEqual(new Set([1]));
    },
  },
  {
    title: 'a duplicate is dropped, whether it arrives with the original or later',
    async run({ start, publish, advance, expectResult }) {
      await start();
      await publish('a', { name: 'a', group: 'second' });
      await advance(minute);
      await publish('a', { name: 'a', group: 'third' }, { name: 'b', group: 'third' });
      await advance(minute);
      await expectResult(['a', 'b']);
    },
  },
  {
    title:
      'a key that is reused with other data becomes a dead letter, whose retry has a new idempotency key',
    async run({ start, publish, advance, expectResult, deadLetters, calls, ptk, subscription }) {
      await start();
      await publish('a');
      await ptk.settled();
      await publish({ name: 'b', key: 'a', group: 'other' }, { name: 'c', group: 'other' });
      await expectResult(['a', 'c'], { b: 'conflict' });
      expect(await deadLetters()).toMatchObject([{ attempts: 0 }]);
      expect(await ptk.deadLetters.retry({ consumer: subscription, reason: 'conflict' })).toBe(1);
      await advance(2 * second);
      await expectResult(['a', 'c', 'b']);
      expect(calls.flatMap(({ idempotencyKeys }) => idempotencyKeys)).toEqual([
        'a',
        'c',
        expect.stringMatching(/^a~/),
      ]);
    },
  },
  {
    title: 'a slow handler does not hold up other messages',
    async run({ start, publish, expectResult, calls }) {
      const otherStarted = Promise.withResolvers<void>();
      await start(({ names }) =>
        names.includes('b') ? otherStarted.promise : otherStarted.resolve(),
      );
      await publish('b');
      await expect.poll(() => calls.length).toBe(1);
      await publish({ name: 'x', group: 'other' });
      await expectResult(['b', 'x']);
    },
  },
  {
    title: 'two workers handle each message once, also after a failure',
    tier: 'long',
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf, newWorker, ptk }) {
      const handle = onB(() => (runsOf('b').length < 2 ? fail() : undefined));
      for (const worker of [ptk, await newWorker()]) await start(handle, threeAttempts, worker);
      await publish(...abc, { name: 'x', group: 'other' }, { name: 'y', group: 'other' });
      await advance(minute);
      await expectResult([...abc, 'x', 'y']);
      expect(attemptsOf('b')).toEqual([1, 2]);
    },
  },
  {
    title: 'redeliveries of a message whose handler hangs leave the other slots free',
    where: ({ transport }) => transport === 'push',
    tier: 'release',
    async run({
      start,
      publish,
      advance,
      expectResult,
      calls,
      ptk,
      subscription,
      hang,
      release,
      untilCalls,
      emulator,
    }) {
      await ptk.pubsub.subscription(subscription).setMetadata({ ackDeadlineSeconds: 10 });
      await start(onB(hang), {
        concurrency: 2,
        dedup: { leaseMs: 60 * minute },
        fifo: { leaseMs: 60 * minute },
      });
      await publish('b');
      await untilCalls(1);
      await emulator.time.advance(25 * second);
      await publish(...unrelated('x'));
      // A push that exceeds the concurrency limit is nacked, and is redelivered after the
      // subscription's back-off.
      await expect
        .poll(() => emulator.time.advance(second).then(() => namesIn(calls)))
        .toContain('x');
      release();
      await advance(minute);
      await expectResult(['b', 'x']);
    },
  },
];
