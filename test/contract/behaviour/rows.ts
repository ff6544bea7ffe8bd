import { once } from 'node:events';
import { expect } from 'vitest';
import { ack, deadLetter, nack, retry, type StandardSchema } from '../../../src/entry/index.ts';
import type { Cell } from './cells.ts';
import type { Call, Consumer, Handle } from './consumer.ts';

export type Row = {
  readonly title: string;
  /** Limits the row to the cells that have the feature. Do not use it to hide a cell that fails. */
  readonly where?: (cell: Cell) => boolean;
  /** The pairwise selection of this row runs in the long tier, to keep `npm test` short. */
  readonly isLong?: true;
  run(consumer: Consumer): Promise<void>;
};

const second = 1_000;
const minute = 60 * second;
const abc = ['a', 'b', 'c'];
/** Each back-off is 20 seconds. */
const threeAttempts = { retry: { attempts: 3, minMs: 20 * second, maxMs: 20 * second } };
/** A smaller batch starts only when the row waits for the work that is due. */
const fullBatchesOf = (size: number) => ({ ...threeAttempts, batch: { size, waitMs: 10 * minute } });

const fail = () => Promise.reject(new RangeError('failed on purpose'));
/** Calls without the message `b` succeed. */
const onB =
  (handle: Handle): Handle =>
  (call) =>
    call.names.includes('b') ? handle(call) : undefined;
/** Of `a`, `b` and `c`, the messages that are handled while `b` waits. */
const whileBWaits = ({ order }: Cell) => (order === 'plain' ? ['a', 'c'] : ['a']);
const storesDeadLetters = ({ store }: Cell) => store !== 'redis';
/** A batch holds only one message of an ordering key, and the pushes of one stream share a batch only if they arrive together. */
const oneGroupFillsBatch = ({ order, transport }: Cell) => order === 'plain' || (order === 'stream' && transport === 'pull');
const waitsBetween = (calls: readonly Call[]) => calls.slice(1).map(({ atMs }, index) => atMs - Number(calls[index]?.atMs));

/** The behaviour table. A row uses only the public API, and expects the same result in every cell. */
export const rows: readonly Row[] = [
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
    title: 'a key that is reused with other data becomes a dead letter, whose retry has a new idempotency key',
    async run({ start, publish, advance, expectResult, deadLetters, calls, cell, ptk, subscription }) {
      await start();
      await publish('a');
      await ptk.settled();
      await publish({ name: 'b', key: 'a', group: 'other' }, { name: 'c', group: 'other' });
      await expectResult(['a', 'c'], { b: 'conflict' });
      if (!storesDeadLetters(cell)) return;
      expect(await deadLetters()).toMatchObject([{ attempts: 0 }]);
      expect(await ptk.deadLetters.retry({ consumer: subscription, reason: 'conflict' })).toBe(1);
      await advance(2 * second);
      await expectResult(['a', 'c', 'b']);
      expect(calls.flatMap(({ idempotencyKeys }) => idempotencyKeys)).toEqual(['a', 'c', expect.stringMatching(/^a~/)]);
    },
  },
  {
    title: 'without the retry option, a message that fails is delivered again',
    isLong: true,
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf }) {
      await start(onB(() => (runsOf('b').length < 3 ? fail() : undefined)));
      await publish(...abc);
      await advance(2 * minute);
      await expectResult(abc);
      expect(attemptsOf('b')).toEqual([1, 2, 3]);
    },
  },
  {
    title: 'an error and a nack each count as an attempt of that message alone, and back off exponentially',
    async run({ start, publish, advance, expectResult, runsOf, attemptsOf, calls, cell }) {
      const handle = () => (runsOf('b').length < 2 ? fail() : runsOf('b').length === 2 ? nack('failed') : undefined);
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
      expect(calls.filter(({ names, context }) => !names.includes('b') && context.attempt > 1)).toEqual([]);
    },
  },
  {
    title: 'a message becomes a dead letter after its last attempt, and later messages continue',
    async run({ start, publish, advance, expectResult, attemptsOf, deadLetters, cell }) {
      await start(onB(fail), { ...threeAttempts, fifo: { onPoison: 'deadLetter' } });
      await publish(...abc);
      await advance(minute);
      await expectResult(['a', 'c'], { b: 'attempts' });
      expect(attemptsOf('b')).toEqual([1, 2, 3]);
      if (storesDeadLetters(cell)) expect(await deadLetters()).toMatchObject([{ key: 'b', attempts: 3, error: { name: 'RangeError' } }]);
    },
  },
  {
    title: 'a stream is blocked after the last attempt until it is resumed, and other streams continue',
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
    title: 'retry() postpones a message without using an attempt, and only its stream or ordering key waits',
    async run({ start, publish, advance, expectResult, calls, cell, ptk }) {
      await start(() => (calls.length === 1 ? retry({ delayMs: minute }) : undefined), { retry: { attempts: 1 } });
      await publish('b');
      await ptk.settled();
      await publish('c', { name: 'x', group: 'other' });
      await advance(minute - 1);
      await expectResult(cell.order === 'plain' ? ['c', 'x'] : ['x']);
      await advance(2 * second);
      await expectResult(['b', 'c', 'x']);
      expect(calls.filter(({ names }) => names.includes('b')).map(({ context }) => context.attempt)).toEqual([1, 1]);
    },
  },
  {
    title: 'deadLetter() gives up on that message at once, and each retry of the dead letter runs it once',
    async run({ start, publish, advance, expectResult, runsOf, deadLetters, cell, ptk, subscription }) {
      let handle: Handle = () => deadLetter('refused', 'no such customer');
      await start(
        onB((call) => handle(call)),
        threeAttempts,
      );
      await publish(...abc);
      await expectResult(['a', 'c'], { b: 'refused' });
      expect(runsOf('b')).toHaveLength(1);
      if (!storesDeadLetters(cell)) return;
      handle = fail;
      await ptk.deadLetters.retry({ consumer: subscription });
      await advance(minute);
      expect(await deadLetters()).toMatchObject([{ name: 'b', error: { name: 'RangeError' } }]);
      handle = () => {};
      await ptk.deadLetters.retry({ consumer: subscription });
      await advance(2 * second);
      await expectResult(['a', 'c', 'b']);
      expect(runsOf('b')).toHaveLength(3);
    },
  },
  {
    title: 'deadLetter() also gives up on a stored retry',
    isLong: true,
    async run({ start, publish, advance, expectResult, calls }) {
      await start(() => (calls.length === 1 ? retry({ delayMs: 0 }) : deadLetter('refused', 'no such customer')), threeAttempts);
      await publish('a');
      await advance(minute);
      await expectResult([], { a: 'refused' });
      expect(calls).toHaveLength(2);
    },
  },
  {
    title: 'a body that is not JSON becomes a dead letter when the handler parses it',
    async run({ start, publish, expectResult, runsOf }) {
      await start(({ messages }) => void messages.map((message) => message.json()), threeAttempts);
      await publish('a', { name: 'b', text: '{' }, 'c');
      await expectResult(['a', 'c'], { b: 'malformed' });
      expect(runsOf('b')).toHaveLength(1);
    },
  },
  {
    title: 'a body that violates the schema becomes a dead letter, and the handler gets the output for the others',
    async run({ start, publish, expectResult, calls }) {
      const validate = async (value: unknown) => (value === 'b' ? { issues: [{ message: 'invalid' }] } : { value: `valid ${value}` });
      const schema: StandardSchema<unknown, string> = { '~standard': { version: 1, vendor: 'test', validate } };
      await start(undefined, { schema });
      await publish(...abc);
      await expectResult(['a', 'c'], { b: 'malformed' });
      expect(new Set(calls.flatMap(({ messages }) => messages.map(({ value }) => value)))).toEqual(new Set(['valid a', 'valid c']));
    },
  },
  {
    title: 'a body that is larger than a Firestore document is intact in its retry',
    isLong: true,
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
    title: 'send publishes only if its transaction commits',
    where: ({ transaction }) => transaction,
    async run({ start, publish, advance, expectResult, runsOf, downstream, cell }) {
      const next = await downstream();
      await next.start();
      await start(async ({ messages, names, context }) => {
        for (const message of messages) {
          const sent = { topic: next.subscription, stream: next.stream, text: 'receipt', attributes: { name: message.json() } };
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
    title: 'a slow handler does not hold up other messages',
    async run({ start, publish, expectResult, calls }) {
      const otherStarted = Promise.withResolvers<void>();
      await start(({ names }) => (names.includes('b') ? otherStarted.promise : otherStarted.resolve()));
      await publish('b');
      await expect.poll(() => calls.length).toBe(1);
      await publish({ name: 'x', group: 'other' });
      await expectResult(['b', 'x']);
    },
  },
  {
    title: 'no handler starts between pause and resume',
    isLong: true,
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
    title: 'close aborts a handler that outlasts its timeout, and another worker continues',
    isLong: true,
    async run({ start, publish, advance, expectResult, newWorker, calls }) {
      const untilAborted = ({ context: { signal } }: Call) => (signal.aborted ? fail() : once(signal, 'abort').then(fail));
      const first = await start(untilAborted, { ...threeAttempts, closeTimeoutMs: 1 });
      await publish('a');
      await expect.poll(() => calls.length).toBe(1);
      await first.close();
      expect(calls[0]?.context.signal.aborted).toBe(true);
      await publish('b');
      await start(undefined, threeAttempts, await newWorker());
      await advance(2 * minute);
      await expectResult(['a', 'b']);
    },
  },
  {
    title: 'two workers handle each message once, also after a failure',
    isLong: true,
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
    isLong: true,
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
      expect(await worker.retryNow(subscription, 'b')).toMatchObject({ outcome: 'refused', reason: 'done' });
    },
  },
  {
    title: 'a batch may return one verdict for each message',
    where: ({ batch }) => batch,
    async run({ start, publish, advance, expectResult, calls }) {
      const verdicts: Record<string, unknown> = {
        a: undefined,
        b: retry({ delayMs: minute }),
        c: deadLetter('refused', 'no'),
        d: ack('processed'),
      };
      await start(({ names }) => names.map((name) => verdicts[name]), fullBatchesOf(4));
      await publish(...Object.keys(verdicts).map((name) => ({ name, group: name })));
      await expect.poll(() => calls[0]?.names).toHaveLength(4);
      await expectResult(['a', 'd'], { c: 'refused' });
      verdicts.b = undefined;
      await advance(minute + 2 * second);
      await expectResult(['a', 'b', 'd'], { c: 'refused' });
    },
  },
  {
    title: 'in a transaction, the rest of a stream waits for a message whose verdict in the batch is retry()',
    where: ({ batch, order, transaction }) => batch && transaction && order === 'stream',
    async run({ start, publish, advance, expectResult, calls, cell }) {
      const verdicts: Record<string, unknown> = { b: retry({ delayMs: minute }) };
      await start(({ names }) => names.map((name) => verdicts[name]), fullBatchesOf(3));
      await publish(...abc);
      if (oneGroupFillsBatch(cell)) await expect.poll(() => calls[0]?.names).toEqual(abc);
      await advance(15 * second);
      await expectResult(['a']);
      verdicts.b = undefined;
      await advance(minute);
      await expectResult(abc);
    },
  },
  {
    title: 'a single retry() postpones a whole batch without splitting it',
    where: ({ batch }) => batch,
    async run({ start, publish, advance, expectResult, calls, cell }) {
      await start(() => (calls.length === 1 ? retry({ delayMs: minute }) : undefined), fullBatchesOf(3));
      await publish(...abc.map((name) => (oneGroupFillsBatch(cell) ? name : { name, group: name })));
      await expect.poll(() => calls[0]?.names).toHaveLength(3);
      await advance(15 * second);
      await expectResult([]);
      await advance(minute);
      await expectResult(abc);
    },
  },
];

export const rowsOf = (cell: Cell): Row[] => rows.filter(({ where }) => where?.(cell) ?? true);
