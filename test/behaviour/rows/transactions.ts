import type { PoolClient } from 'pg';
import { expect } from 'vitest';
import {
  abc,
  batchesOf,
  deadAfter,
  fail,
  inTransaction,
  minute,
  oneHandlerPool,
  type Row,
  second,
  threeAttempts,
  unrelated,
  usesPool,
  whileBWaits,
} from '../row.ts';

export const transactionRows: readonly Row[] = [
  {
    title: 'send publishes only if its transaction commits',
    where: ({ transaction }) => transaction,
    async run({ start, publish, advance, expectResult, runsOf, downstream, cell }) {
      const next = await downstream();
      await next.start();
      await start(async ({ messages, names, context }) => {
        for (const message of messages) {
          const sent = {
            topic: next.subscription,
            stream: next.stream,
            text: 'receipt',
            attributes: { name: message.json() },
          };
          await context.send(sent, message);
        }
        if (names.includes('b') && runsOf('b').length < 2) await fail();
      }, threeAttempts);
      await publish(...abc);
      await next.expectResult(whileBWaits(cell));
      await advance(30 * second);
      await expectResult(abc);
      await next.expectResult(abc);
    },
  },
  {
    title: 'a cancellation commits only with the attempt that succeeds',
    where: inTransaction,
    tier: 'release',
    async run({ start, publish, advance, expectResult, downstream, calls, ptk }) {
      const { subscription: topic } = await downstream();
      const id = `${topic}/timeout`;
      await ptk.publish(topic, { id, text: 'timeout', delayMs: 3_600 * second });
      await start(async ({ context: { transaction } }) => {
        await ptk.delays.cancel(id, { transaction: transaction as never });
        if (calls.length === 1) await fail();
      }, threeAttempts);
      await publish('a');
      await expectResult([]);
      expect([calls.length, (await ptk.delays.get(id))?.state]).toEqual([1, 'pending']);
      await advance(30 * second);
      await expectResult(['a']);
      expect((await ptk.delays.get(id))?.state).toBe('cancelled');
    },
  },
  {
    title: 'send publishes a message without a stream',
    where: inTransaction,
    async run({ start, publish, expectResult, downstream }) {
      const next = await downstream();
      await next.start();
      const sent = { topic: next.subscription, text: 'receipt', attributes: { name: 'a' } };
      await start(async ({ messages, context }) => {
        for (const message of messages) await context.send(sent, message);
      });
      await publish('a');
      await expectResult(['a']);
      await next.expectResult(['a']);
    },
  },
  {
    title:
      'a failed attempt is not repeated because the write of the message before it was rejected',
    where: inTransaction,
    tier: 'long',
    async run({ start, publish, advance, expectResult, attemptsOf, rejectCommit }) {
      await publish('a', 'b');
      await start((call) => (call.names.includes('a') ? rejectCommit(call) : fail()), deadAfter(1));
      await advance(15 * second);
      await expectResult([], { a: 'attempts', b: 'attempts' });
      expect(['a', 'b'].map(attemptsOf)).toEqual([[1], [1]]);
    },
  },
  ...[
    { result: 'duplicate', text: '"a"', dead: {} },
    { result: 'conflict', text: '"changed"', dead: { a: 'conflict' } },
  ].map(
    ({ result, text, dead }): Row => ({
      title: `a message whose handler fails after another stream has committed its key is a ${result}`,
      // In the other configurations, the second message waits for the first one's lease or lock, so
      // this race cannot happen.
      where: (cell) => usesPool(cell) && cell.order === 'stream' && !cell.batch,
      tier: 'long',
      async run(consumer) {
        const { start, publish, untilCalls, hang, release, calls, ptk, subscription } = consumer;
        await start(() => (calls.length === 1 ? hang().then(fail) : undefined), deadAfter(1));
        await publish({ name: 'a', group: 'other', text });
        await untilCalls(1);
        await publish('a');
        await expect
          .poll(() => ptk.streams.status(subscription, consumer.stream))
          .toMatchObject({ last: 1 });
        release();
        await consumer.expectResult(['a'], dead);
      },
    }),
  ),
  {
    title: 'a rejected commit counts as an attempt, backs off and keeps its error',
    where: inTransaction,
    async run({ start, publish, advance, expectResult, attemptsOf, deadLetters, rejectCommit }) {
      await start(rejectCommit, deadAfter(2));
      await publish('a');
      await advance(15 * second);
      expect(attemptsOf('a')).toEqual([1]);
      await advance(15 * second);
      await expectResult([], { a: 'attempts' });
      expect(attemptsOf('a')).toEqual([1, 2]);
      expect(await deadLetters()).toMatchObject([
        { attempts: 2, error: { name: expect.any(String) } },
      ]);
    },
  },
  {
    title:
      "another service's error counts as an attempt, even with the code of Firestore's contention",
    where: inTransaction,
    async run({ start, publish, expectResult, calls }) {
      await start(
        () => Promise.reject(Object.assign(new Error('aborted by another service'), { code: 10 })),
        deadAfter(1),
      );
      await publish('a');
      await expectResult([], { a: 'attempts' });
      expect(calls).toHaveLength(1);
    },
  },
  {
    title: 'a handler that outlasts its Firestore transaction uses an attempt',
    where: ({ store, transaction }) => transaction && store !== 'postgres',
    tier: 'release',
    async run({
      start,
      publish,
      advance,
      expectResult,
      calls,
      hang,
      release,
      untilCalls,
      emulator,
    }) {
      const leaseMs = 60 * minute;
      await start(hang, {
        ...deadAfter(1),
        dedup: { leaseMs },
        fifo: { leaseMs, onPoison: 'deadLetter' },
      });
      await publish('a');
      await untilCalls(1);
      await emulator.time.advance(61 * second);
      release();
      await advance(minute);
      await expectResult([], { a: 'attempts' });
      expect(calls).toHaveLength(1);
    },
  },
  {
    title:
      'the signal aborts when Postgres ends the connection of a handler, and the attempt counts',
    where: usesPool,
    tier: 'long',
    async run({ start, publish, expectResult, calls, hang, release }) {
      await start(async ({ context }) => {
        await (context.transaction as PoolClient).query(
          'set local idle_in_transaction_session_timeout = 1',
        );
        await hang();
      }, deadAfter(1));
      await publish('a');
      await expect.poll(() => calls[0]?.context.signal.aborted).toBe(true);
      release();
      await expectResult([], { a: 'attempts' });
    },
  },
  {
    title: 'subscriptions that share a pool take turns',
    where: usesPool,
    tier: 'long',
    async run({
      start,
      publish,
      expectResult,
      calls,
      cell,
      newWorker,
      downstream,
      hang,
      release,
      untilCalls,
      emulator,
    }) {
      const worker = await newWorker({}, oneHandlerPool);
      const other = await downstream({ transaction: true });
      const backlog = Array.from({ length: 20 }, (_, index) => `m${index}`);
      const startedBefore = Promise.withResolvers<number>();
      await start(hang, { ...batchesOf(1, cell), concurrency: backlog.length }, worker);
      await other.start(() => startedBefore.resolve(calls.length), {}, worker);
      await publish(...unrelated(...backlog));
      await untilCalls(1);
      // Each `advance` returns once the messages have arrived and are only waiting for the handler.
      await emulator.time.advance(0);
      await other.publish('x');
      await emulator.time.advance(0);
      release();
      expect(await startedBefore.promise).toBeLessThan(backlog.length / 2);
      await expectResult(backlog);
    },
  },
];
