import { expect, vi } from 'vitest';
import { ack, type ConnectOptions, type Delivered, deadLetter } from '../../../src/entry/index.ts';
import {
  anyJson,
  batchesOf,
  deadAfter,
  fail,
  fullBatchesOf,
  inTransaction,
  namesIn,
  onB,
  type Row,
  second,
  unrelated,
} from '../row.ts';

type Hooks = Pick<ConnectOptions, 'middleware' | 'onError' | 'onDeadLetter'>;
type OnError = NonNullable<Hooks['onError']>;

const keysOf = ({ messages }: { readonly messages: readonly Delivered[] }) =>
  messages.map(({ key }) => key).sort();

export const hookRows: readonly Row[] = [
  {
    title:
      "the hooks of connect run before the subscription's, and middleware surrounds every attempt",
    async run({ start, publish, advance, expectResult, subscription, newWorker }) {
      const events: string[] = [];
      const seen: unknown[] = [];
      const hooksOf = (owner: string): Hooks => ({
        middleware: [
          async (call, next) => {
            events.push(`${owner} before`);
            seen.push([call.subscription, keysOf(call), call.attempt, call.signal.aborted]);
            try {
              return await next();
            } finally {
              events.push(`${owner} after`);
            }
          },
        ],
        onError: () => void events.push(`${owner} onError`),
        onDeadLetter: () => void events.push(`${owner} onDeadLetter`),
      });
      await start(
        () => {
          events.push('handler');
          return fail();
        },
        { ...deadAfter(2), ...hooksOf('own') },
        await newWorker(hooksOf('connect')),
      );
      await publish('a');
      await advance(30 * second);
      await expectResult([], { a: 'attempts' });
      const attempt = [
        'connect before',
        'own before',
        'handler',
        'own after',
        'connect after',
        'connect onError',
        'own onError',
      ];
      expect(events).toEqual([...attempt, ...attempt, 'connect onDeadLetter', 'own onDeadLetter']);
      expect(seen).toEqual([1, 1, 2, 2].map((number) => [subscription, ['a'], number, false]));
    },
  },
  {
    title:
      "the handler's outcome stands unless a middleware throws or returns a verdict, and a middleware must not just skip it",
    async run({ start, publish, expectResult, calls, cell }) {
      const cases: Record<string, (next: () => Promise<unknown>) => Promise<unknown>> = {
        throws: fail,
        skips: async () => {},
        answers: async () => deadLetter('filtered', 'by the middleware'),
        swallows: (next) => next().catch(() => {}),
        replaces: (next) => next().catch(() => deadLetter('replaced', 'by the middleware')),
        forgets: async (next) => void (await next()),
      };
      await start(
        ({ names }) =>
          names.includes('forgets') ? deadLetter('refused', 'by the handler') : fail(),
        {
          ...deadAfter(1),
          ...batchesOf(1, cell),
          middleware: [async (call, next) => cases[keysOf(call).join()]?.(next)],
        },
      );
      await publish(...unrelated(...Object.keys(cases)));
      await expectResult([], {
        throws: 'attempts',
        skips: 'attempts',
        answers: 'filtered',
        swallows: 'attempts',
        replaces: 'replaced',
        forgets: 'refused',
      });
      expect(namesIn(calls).sort()).toEqual(['forgets', 'replaces', 'swallows']);
    },
  },
  {
    title: "in a transaction, a middleware's ack commits nothing of a handler that did not succeed",
    where: inTransaction,
    async run({ start, publish, expectResult, cell }) {
      const handlers: Record<string, () => unknown> = {
        throws: fail,
        rejects: () => (cell.batch ? [fail()] : fail()),
        refuses: () => deadLetter('refused', 'by the handler'),
        succeeds: () => {},
      };
      await start(({ names }) => handlers[names.join()]?.(), {
        ...deadAfter(1),
        ...batchesOf(1, cell),
        middleware: [
          async (call, next) => {
            if (keysOf(call).join() !== 'skipped') await next().catch(() => {});
            return ack('skipped');
          },
        ],
      });
      await publish(...unrelated(...Object.keys(handlers), 'skipped'));
      await expectResult(['succeeds'], {
        throws: 'attempts',
        rejects: 'attempts',
        refuses: 'refused',
      });
    },
  },
  {
    title: 'onError gets the original error, the delivered messages, the attempt and what follows',
    leaves: 'a dead letter or a blocked stream',
    async run({ start, publish, advance, cell, ptk, subscription }) {
      const error = new RangeError('failed on purpose');
      const onError = vi.fn<OnError>();
      await start(() => Promise.reject(error), { retry: deadAfter(2).retry, onError });
      await publish('a');
      await advance(30 * second);
      await ptk.settled();
      expect(
        onError.mock.calls.map(([given, { messages }]) => [given === error, messages[0]?.json()]),
      ).toEqual([
        [true, 'a'],
        [true, 'a'],
      ]);
      expect(onError.mock.calls.map(([, failure]) => failure)).toMatchObject([
        { subscription, attempt: 1, next: 'retry' },
        { subscription, attempt: 2, next: cell.order === 'stream' ? 'block' : 'deadLetter' },
      ]);
    },
  },
  {
    title: 'onError gets the error of a rejected commit',
    where: inTransaction,
    leaves: 'a dead letter',
    async run({ start, publish, cell, ptk, rejectCommit }) {
      const onError = vi.fn<OnError>();
      await start(rejectCommit, { ...deadAfter(1), onError });
      await publish('a');
      await ptk.settled();
      expect(onError.mock.calls).toMatchObject([
        [{ code: cell.store === 'postgres' ? '23505' : 5 }, { attempt: 1, next: 'deadLetter' }],
      ]);
    },
  },
  {
    title: 'onError gets the error of a timeout',
    tier: 'long',
    leaves: 'a dead letter',
    async run({ start, publish, ptk, hang }) {
      const onError = vi.fn<OnError>();
      await start(hang, { ...deadAfter(1), timeoutMs: 1, onError });
      await publish('a');
      await ptk.settled();
      expect(onError.mock.calls).toMatchObject([
        [{ name: 'TimeoutError' }, { attempt: 1, next: 'deadLetter' }],
      ]);
    },
  },
  {
    title: 'onError is called once for a batch that is split, and then for the message that failed',
    where: ({ batch }) => batch,
    async run({ start, publish, expectResult, calls }) {
      const onError = vi.fn<OnError>();
      await start(onB(fail), { ...fullBatchesOf(2), ...deadAfter(1), onError });
      await publish(...unrelated('a', 'b'));
      await expect.poll(() => calls[0]?.names).toHaveLength(2);
      await expectResult(['a'], { b: 'attempts' });
      expect(onError.mock.calls.map(([, failure]) => [keysOf(failure), failure.next])).toEqual([
        [['a', 'b'], 'retry'],
        [['b'], 'deadLetter'],
      ]);
    },
  },
  {
    title:
      'onDeadLetter runs after a verdict, a conflict or an invalid body is stored, and onError does not',
    leaves: 'three dead letters',
    async run({ start, publish, deadLetters, ptk, subscription }) {
      const onError = vi.fn<OnError>();
      const seen: unknown[] = [];
      await start(
        onB(() => deadLetter('refused', 'no such customer')),
        {
          ...deadAfter(1),
          schema: anyJson,
          onError,
          async onDeadLetter(letter) {
            const isStored = (await deadLetters()).some(({ reason }) => reason === letter.reason);
            seen.push([
              letter.message.attributes.name,
              letter.reason,
              letter.subscription,
              isStored,
            ]);
          },
        },
      );
      await publish('a', 'b', { name: 'c', text: '{' });
      await ptk.settled();
      await publish({ name: 'd', key: 'a', group: 'other' });
      await ptk.settled();
      expect(seen.sort()).toEqual([
        ['b', 'refused', subscription, true],
        ['c', 'malformed', subscription, true],
        ['d', 'conflict', subscription, true],
      ]);
      expect(onError).not.toHaveBeenCalled();
    },
  },
  {
    title:
      'errors of onError and onDeadLetter are logged and change nothing, and settled waits for both',
    tier: 'long',
    async run({ start, publish, expectResult, attemptsOf, ptk, logged, roundTrip }) {
      const failing = (text: string) => async () => {
        for (let count = 0; count < 10; count++) await roundTrip();
        throw new Error(text);
      };
      await start(onB(fail), {
        ...deadAfter(1),
        onError: failing('tracker is down'),
        onDeadLetter: failing('pager is down'),
      });
      await publish('b');
      await ptk.settled();
      expect([logged('tracker is down').length, logged('pager is down').length]).toEqual([1, 1]);
      await publish('c');
      await expectResult(['c'], { b: 'attempts' });
      expect(attemptsOf('b')).toEqual([1]);
    },
  },
];
