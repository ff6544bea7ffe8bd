import { once } from 'node:events';
import { expect, vi } from 'vitest';
import type { Call } from '../consumer.ts';
import {
  abc,
  anyJson,
  batchesOf,
  deadAfter,
  fail,
  fullBatchesOf,
  isOrdered,
  minute,
  namesIn,
  onB,
  type Row,
  second,
  threeAttempts,
  unrelated,
  usesPool,
} from '../row.ts';

/**
 * This timeout runs on the real clock. A handler that does not hang returns before any timer can
 * fire, so a busy machine cannot change the result.
 */
const timeoutMs = 10;
const abortReason = ({ context }: Call): unknown => context.signal.reason?.name;

export const timeoutRows: readonly Row[] = [
  {
    title:
      'timeoutMs aborts a first delivery and its stored retry, and each is a failed attempt that frees its slot',
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf, deadLetters, hang }) {
      await start(onB(hang), { ...deadAfter(2), timeoutMs, concurrency: 1 });
      await publish('b');
      await advance(15 * second);
      expect(attemptsOf('b')).toEqual([1]);
      await publish('c');
      await advance(30 * second);
      await expectResult(['c'], { b: 'attempts' });
      expect(attemptsOf('b')).toEqual([1, 2]);
      expect(runsOf('b').map(abortReason)).toEqual(['TimeoutError', 'TimeoutError']);
      expect(await deadLetters()).toMatchObject([{ attempts: 2, error: { name: 'TimeoutError' } }]);
    },
  },
  {
    title: 'a result that arrives after the timeout is not committed',
    tier: 'long',
    async run({ start, publish, advance, expectResult, attemptsOf, ptk, hang, release }) {
      await start(hang, { ...threeAttempts, timeoutMs });
      await publish('a');
      await ptk.settled();
      release();
      await advance(15 * second);
      await expectResult([]);
      await advance(15 * second);
      await expectResult(['a']);
      expect(attemptsOf('a')).toEqual([1, 2]);
    },
  },
  {
    title: 'what a handler writes or sends in its transaction after the timeout has no effect',
    where: ({ transaction }) => transaction,
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls, write, downstream, hang }) {
      const next = await downstream();
      await next.start();
      await start(hang, { ...deadAfter(1), timeoutMs });
      await publish('a');
      await expectResult([], { a: 'attempts' });
      const [call] = calls as [Call];
      const sent = { topic: next.subscription, text: 'late', attributes: { name: 'late' } };
      await Promise.allSettled([
        write(call, 'late'),
        (async () => call.context.send(sent, call.messages[0] as never))(),
      ]);
      await advance(minute);
      await expectResult([], { a: 'attempts' });
      await next.expectResult([]);
    },
  },
  {
    title: 'timeoutMs applies to a message that was stored behind a retry',
    where: isOrdered,
    tier: 'release',
    async run({ start, publish, advance, expectResult, calls, runsOf, ptk, hang }) {
      await start((call) => (calls.length === 1 ? fail() : onB(hang)(call)), {
        ...deadAfter(2),
        timeoutMs,
        concurrency: 1,
      });
      await publish('a');
      await ptk.settled();
      await publish('b', 'c');
      await advance(90 * second);
      await expectResult(['a', 'c'], { b: 'attempts' });
      expect(runsOf('b').map(abortReason)).toEqual(['TimeoutError', 'TimeoutError']);
    },
  },
  {
    title: 'timeoutMs applies to the retry of a dead letter',
    tier: 'long',
    async run({
      start,
      publish,
      advance,
      expectResult,
      calls,
      deadLetters,
      ptk,
      subscription,
      hang,
    }) {
      await start(
        onB(() => (calls.length === 1 ? fail() : hang())),
        { ...deadAfter(1), timeoutMs, concurrency: 1 },
      );
      await publish('b');
      await ptk.settled();
      await ptk.deadLetters.retry({ consumer: subscription });
      await advance(2 * second);
      await publish('c');
      await expectResult(['c'], { b: 'attempts' });
      expect(await deadLetters()).toMatchObject([{ attempts: 2, error: { name: 'TimeoutError' } }]);
    },
  },
  {
    title: 'a batch that times out is split, and only the message that hangs uses an attempt',
    where: ({ batch }) => batch,
    async run({ start, publish, expectResult, calls, attemptsOf, hang }) {
      await start(onB(hang), { ...fullBatchesOf(3), ...deadAfter(1), timeoutMs });
      await publish(...unrelated(...abc));
      await expect.poll(() => calls[0]?.names).toHaveLength(3);
      await expectResult(['a', 'c'], { b: 'attempts' });
      expect(attemptsOf('b')).toEqual([1]);
    },
  },
  {
    title: 'a timeout cancels the running statement, which releases its locks for the retry',
    where: usesPool,
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls, subscription }) {
      const lock = `SELECT pg_advisory_xact_lock(hashtext('${subscription}'))`;
      const handle = ({ context }: Call) => {
        const client = context.transaction as { query(text: string): Promise<unknown> };
        if (calls.length === 1) return client.query(`${lock}; SELECT pg_sleep(600)`);
        // Not awaited: the COMMIT queues behind this statement on the same connection.
        return void client.query(lock);
      };
      await start(handle, { ...deadAfter(2), timeoutMs });
      await publish('a');
      await advance(30 * second);
      await expectResult(['a']);
    },
  },
  {
    title:
      'after a timeout, external effects are reconciled instead of repeated, and reconcile times out too',
    where: ({ transaction }) => !transaction,
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls, cell, hang }) {
      const reconcile = vi
        .fn(async () => 'done' as const)
        .mockReturnValueOnce(new Promise(() => {}));
      // In a stream, the timeout and the failed `reconcile` each use up an attempt, as they would
      // after a crash.
      const attempts = cell.order === 'stream' ? 3 : 1;
      await start(hang, {
        ...deadAfter(attempts),
        ...batchesOf(2, cell),
        timeoutMs,
        effects: 'external',
        reconcile,
      });
      await publish(...unrelated('a', 'b'));
      await expect.poll(() => namesIn(calls).length).toBeGreaterThanOrEqual(2);
      await advance(30 * minute);
      await expectResult([]);
      expect([namesIn(calls).sort(), reconcile.mock.calls.length]).toEqual([['a', 'b'], 3]);
    },
  },
  {
    title: 'without reconcile, onError reports a timeout with external effects as a dead letter',
    where: ({ transaction }) => !transaction,
    tier: 'long',
    async run({ start, publish, advance, expectResult, hang }) {
      const onError = vi.fn();
      await start(hang, { ...threeAttempts, timeoutMs, effects: 'external', onError });
      await publish('a');
      await advance(30 * minute);
      await expectResult([], { a: 'abandoned' });
      expect(onError.mock.calls.map(([, { next }]) => next)).toEqual(['deadLetter']);
    },
  },
  {
    title: 'storeTimeoutMs ends the wait for a commit, and the message still has one effect',
    where: ({ transaction }) => transaction,
    tier: 'release',
    async run({
      start,
      publish,
      advance,
      expectResult,
      emulator,
      logged,
      stallCommit,
      hang,
      release,
    }) {
      let endStall: (() => unknown) | undefined;
      const limit = { storeTimeoutMs: 4 * second };
      const handle = async (call: Call) => {
        await hang();
        endStall ??= await stallCommit(call);
      };
      await start(handle, { ...threeAttempts, dedup: limit, fifo: limit });
      await publish('a');
      release();
      await expect.poll(() => logged('the transaction gave no answer')).not.toEqual([]);
      await endStall?.();
      await emulator.time.advance(second);
      await advance(11 * minute);
      await expectResult(['a']);
    },
  },
  {
    title: 'a handler that ends when timeoutMs aborts its signal has failed',
    tier: 'release',
    async run({ start, publish, expectResult, calls, ptk }) {
      await start(
        onB(({ context: { signal } }) => once(signal, 'abort').then(() => signal.throwIfAborted())),
        { ...deadAfter(1), timeoutMs: second, concurrency: 1 },
      );
      await publish('b');
      await expect.poll(() => calls.map(abortReason)).toEqual(['TimeoutError']);
      await ptk.settled();
      await publish('c');
      await expectResult(['c'], { b: 'attempts' });
    },
  },
  {
    title:
      'a subscription is hung while the calls for as many messages as it has slots ignore their timeout, until a call returns',
    tier: 'long',
    leaves: 'two messages that timed out',
    async run({ start, publish, advance, ptk, hang }) {
      const schema = {
        '~standard': { ...anyJson['~standard'], validate: async (value: unknown) => ({ value }) },
      };
      const options = { ...deadAfter(2), timeoutMs, concurrency: 2, schema };
      await start(({ names }) => (names.includes('c') ? undefined : hang()), options);
      for (const [name, state] of Object.entries({ a: 'running', b: 'hung', c: 'running' })) {
        await publish(name);
        await advance(30 * second);
        await ptk.settled();
        const ok = state === 'running';
        expect(await ptk.health()).toMatchObject({ ok, subscriptions: [{ ok, state }] });
      }
    },
  },
];
