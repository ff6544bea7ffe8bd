import { expect, onTestFinished, vi } from 'vitest';
import { deadLetter, type Message, retry, type StandardSchema } from '../../../src/entry/index.ts';
import * as bodyLimit from '../../../src/shared/execution/scheduling/body-limit.ts';
import type { Handle } from '../consumer.ts';
import {
  abc,
  anyJson,
  batchesOf,
  countingOverlap,
  deadAfter,
  fail,
  hasNoStream,
  isOrdered,
  minute,
  namesIn,
  onB,
  type Row,
  second,
  threeAttempts,
  unrelated,
} from '../row.ts';

export const deadLetterRows: readonly Row[] = [
  {
    title: 'a message becomes a dead letter after its last attempt, and later messages continue',
    async run({ start, publish, advance, expectResult, attemptsOf, deadLetters }) {
      await start(onB(fail), { ...threeAttempts, fifo: { onPoison: 'deadLetter' } });
      await publish(...abc);
      await advance(minute);
      await expectResult(['a', 'c'], { b: 'attempts' });
      expect(attemptsOf('b')).toEqual([1, 2, 3]);
      expect(await deadLetters()).toMatchObject([
        { key: 'b', attempts: 3, error: { name: 'RangeError' } },
      ]);
    },
  },
  {
    title:
      'deadLetter() gives up on that message at once, and each retry of the dead letter runs it once',
    async run({ start, publish, advance, expectResult, runsOf, deadLetters, ptk, subscription }) {
      let handle: Handle = () => deadLetter('refused', 'no such customer');
      await start(
        onB((call) => handle(call)),
        threeAttempts,
      );
      await publish(...abc);
      await expectResult(['a', 'c'], { b: 'refused' });
      expect(runsOf('b')).toHaveLength(1);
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
    tier: 'long',
    async run({ start, publish, advance, expectResult, calls }) {
      await start(
        () =>
          calls.length === 1 ? retry({ delayMs: 0 }) : deadLetter('refused', 'no such customer'),
        threeAttempts,
      );
      await publish('a');
      await advance(minute);
      await expectResult([], { a: 'refused' });
      expect(calls).toHaveLength(2);
    },
  },
  {
    title: 'a body that is not JSON becomes a dead letter when the handler parses it',
    where: hasNoStream,
    async run({ start, publish, expectResult, runsOf }) {
      await start(({ messages }) => void messages.map((message) => message.json()), threeAttempts);
      await publish('a', { name: 'b', text: '{' }, 'c');
      await expectResult(['a', 'c'], { b: 'malformed' });
      expect(runsOf('b')).toHaveLength(1);
    },
  },
  {
    title: 'a message that cannot be read keeps its place in its stream, until a fixed worker runs',
    where: (cell) => !hasNoStream(cell),
    async run({ start, publish, advance, expectResult }) {
      let isFixed = false;
      const key = ({ attributes }: Message) => {
        if (attributes.name === 'c' && !isFixed) throw new TypeError('no key');
        return attributes.name;
      };
      await start(({ messages }) => void messages.map((message) => isFixed || message.json()), {
        retry: { minMs: 20 * second },
        key,
      });
      await publish(
        'a',
        { name: 'b', text: '{' },
        ...['c', 'd'].map((name) => ({ name, group: 'other' })),
        'e',
      );
      await advance(10 * second);
      await expectResult(['a']);
      isFixed = true;
      await advance(minute);
      await expectResult(['a', 'b', 'c', 'd', 'e']);
    },
  },
  {
    title:
      'a body that violates the schema becomes a dead letter, and the handler gets the output for the others',
    async run({ start, publish, expectResult, calls }) {
      const validate = async (value: unknown) =>
        value === 'b' ? { issues: [{ message: 'invalid' }] } : { value: `valid ${value}` };
      const schema: StandardSchema<unknown, string> = {
        '~standard': { version: 1, vendor: 'test', validate },
      };
      await start(undefined, { schema, ...deadAfter(1) });
      await publish(...abc);
      await expectResult(['a', 'c'], { b: 'malformed' });
      expect(new Set(calls.flatMap(({ messages }) => messages.map(({ value }) => value)))).toEqual(
        new Set(['valid a', 'valid c']),
      );
    },
  },
  {
    title: 'a corrected message with the key of a dead letter runs as attempt 1',
    async run({ start, publish, expectResult, attemptsOf }) {
      await start(onB(fail), deadAfter(1));
      await publish('b');
      await expectResult([], { b: 'attempts' });
      await publish({ name: 'corrected', key: 'b', group: 'other' });
      await expectResult(['corrected'], { b: 'attempts' });
      expect(attemptsOf('corrected')).toEqual([1]);
    },
  },
  {
    title:
      "deadLetter() may be thrown, and may have the application's reason, an error or no argument",
    async run({ start, publish, expectResult, calls, cell }) {
      const untyped = deadLetter as (reason?: unknown) => unknown;
      const handlers: Record<string, () => unknown> = {
        a: () => Promise.reject(deadLetter('no-customer', 'customer 17')),
        b: () => untyped(new RangeError('no such customer')),
        c: () => untyped(),
      };
      await start(({ names }) => handlers[String(names[0])]?.(), {
        ...threeAttempts,
        ...batchesOf(1, cell),
      });
      await publish(...abc);
      await expectResult([], { a: 'no-customer', b: 'refused', c: 'refused' });
      expect(calls).toHaveLength(3);
    },
  },
  {
    title: 'a dead letter counts the runs of its handler, and retryNow recognizes it',
    where: hasNoStream,
    async run({ start, publish, expectResult, deadLetters, ptk, subscription }) {
      await start(() => deadLetter('refused', 'no such customer'), { schema: anyJson });
      await publish('a', { name: 'b', text: '{' });
      await expectResult([], { a: 'refused', b: 'malformed' });
      expect(
        Object.fromEntries((await deadLetters()).map(({ name, attempts }) => [name, attempts])),
      ).toEqual({ a: 1, b: 0 });
      expect(await ptk.retryNow(subscription, 'a')).toMatchObject({
        outcome: 'refused',
        reason: 'dead-letter',
      });
    },
  },
  {
    title: 'dead letters of one stream or ordering key are retried in order, one call at a time',
    where: isOrdered,
    tier: 'long',
    async run({ start, publish, advance, expectResult, ptk, subscription, roundTrip }) {
      const names = [...abc, 'd', 'e'];
      const { handle, mostAtOnce } = countingOverlap(roundTrip);
      let isFixed = false;
      await start(() => (isFixed ? handle() : deadLetter('refused', 'not yet')));
      await publish(...names);
      await ptk.settled();
      isFixed = true;
      expect(await ptk.deadLetters.retry({ consumer: subscription })).toBe(names.length);
      await advance(10 * second);
      await expectResult(names);
      expect(mostAtOnce()).toBe(1);
    },
  },
  {
    title: 'the retry of a dead letter waits until its body fits the memory limit',
    tier: 'long',
    async run({ start, publish, expectResult, calls, ptk, subscription, ...consumer }) {
      const text = 'x'.repeat(70_000);
      const { createBodyLimit } = bodyLimit;
      const roomForOne = vi
        .spyOn(bodyLimit, 'createBodyLimit')
        .mockImplementation((payloads) => createBodyLimit(payloads, text.length));
      onTestFinished(() => roomForOne.mockRestore());
      await start(
        () => (calls.length <= 2 ? deadLetter('refused', 'not yet') : consumer.hang()),
        batchesOf(1, consumer.cell),
      );
      await publish(...unrelated('a', 'b').map((draft) => ({ ...draft, text })));
      await ptk.settled();
      await ptk.deadLetters.retry({ consumer: subscription });
      const ticked = ptk.tick();
      await expect.poll(() => calls.length).toBeGreaterThan(2);
      // `advance(0)` returns once the second retry has either started, or is only waiting for the
      // first retry to finish.
      await consumer.emulator.time.advance(0);
      expect(namesIn(calls)).toHaveLength(3);
      consumer.release();
      await ticked;
      await expectResult(['a', 'b']);
    },
  },
  {
    title: "a stream's fence does not decrease after the retry of a dead letter",
    where: (cell) => cell.order === 'stream' && !cell.batch,
    async run({ start, publish, advance, expectResult, calls, ptk, subscription }) {
      await start(() => (calls.length === 1 ? deadLetter('refused', 'not yet') : undefined));
      await publish('a');
      await ptk.settled();
      await ptk.deadLetters.retry({ consumer: subscription });
      await advance(2 * second);
      await publish('b');
      await expectResult(['a', 'b']);
      expect(calls[2]?.context.fence).toBeGreaterThanOrEqual(Number(calls[1]?.context.fence));
    },
  },
  {
    title: "a stream's last attempt is not repeated while its dead letter cannot be published",
    where: ({ order }) => order === 'stream',
    tier: 'long',
    leaves: 'a dead letter',
    async run({ start, publish, advance, calls, ptk, subscription, newWorker }) {
      const deadLetterTopic = `${subscription}-dead`;
      const [topic] = await ptk.pubsub.createTopic(deadLetterTopic);
      await topic.createSubscription(deadLetterTopic);
      await start(onB(fail), deadAfter(1), await newWorker({ deadLetterTopic, create: false }));
      await topic.delete();
      await publish('b');
      await advance(minute);
      await topic.create();
      await topic.createSubscription(`${deadLetterTopic}-again`);
      await publish('c');
      await advance(3 * minute);
      expect(namesIn(calls)).toEqual(['b', 'c']);
    },
  },
  {
    title:
      "a rejected message keeps the subscription's back-off while its dead letter cannot be published",
    tier: 'long',
    leaves: 'a dead letter that is not published',
    async run({ start, publish, advance, calls, ptk, subscription, newWorker, untilCalls }) {
      const deadLetterTopic = `${subscription}-dead`;
      const [topic] = await ptk.pubsub.createTopic(deadLetterTopic);
      await topic.createSubscription(deadLetterTopic);
      await start(
        () => deadLetter('refused', ''),
        { retry: { attempts: 1 } },
        await newWorker({ deadLetterTopic, create: false }),
      );
      await topic.delete();
      await publish('b');
      await untilCalls(1);
      await advance(9 * second);
      expect(calls).toHaveLength(1);
    },
  },
  {
    title: 'a tick does not wait for a running retry of a dead letter',
    where: ({ transport }) => transport === 'pull',
    tier: 'long',
    async run({ start, publish, expectResult, calls, ptk, subscription, hang, release }) {
      await start(() => (calls.length === 1 ? fail() : hang()), deadAfter(1));
      await publish('a');
      await ptk.settled();
      await ptk.deadLetters.retry({ consumer: subscription });
      await expect.poll(() => calls).toHaveLength(2);
      await ptk.tick();
      release();
      await expectResult(['a']);
    },
  },
];
