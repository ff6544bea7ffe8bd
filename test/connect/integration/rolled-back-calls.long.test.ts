import type { Transaction } from '@google-cloud/firestore';
import { expect, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Published } from '../../../src/runtime/context/message.ts';
import type { SentMessage } from '../../../src/runtime/publish/send.ts';
import { RolledBackError } from '../../../src/shared/core/rolled-back.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

type Context = { transaction: Transaction; send(message: SentMessage): Promise<Published> };

const inStream = (key: string) => ({ key, text: key, stream: 'hot' });

/**
 * Fails one attempt of a handler while its toolkit calls are still queued behind an earlier call.
 * That earlier call waits for a schema validation, which finishes only after the rollback. Unlike a
 * lock, this blocks the calls on both Postgres and Firestore.
 */
async function failWhileBlocked(
  handle: (ptk: Toolkit, context: Context) => unknown,
  options: { readonly timeoutMs?: number } = {},
) {
  const ptk = await connectedAnew();
  const events = recorder();
  await ptk.subscribe('audit', events.handle, { topic: 'events' });
  await ptk.publish('events', inStream('first'));
  await ptk.publish('reminders', { key: 'kept', text: '', delayMs: 3_600_000 });
  const rolledBack = Promise.withResolvers<void>();
  onTestFinished(() => rolledBack.resolve());
  const validate = (value: unknown) => rolledBack.promise.then(() => ({ value }));
  const slow = ptk.topic('events', {
    schema: { '~standard': { version: 1, vendor: 'test', validate } },
  });
  await ptk.subscribe(
    'orders',
    (_, context) => {
      void slow.publish({}, { key: 'slow', transaction: context.transaction });
      return handle(ptk, context);
    },
    { transaction: true, retry: { attempts: 1 }, ...options },
  );
  await ptk.publish('orders', { key: 'a', text: '' });
  await expect.poll(() => ptk.deadLetters.count()).toBe(1);
  rolledBack.resolve();
  return { ptk, events };
}

/** Collects how calls end. A call that is still pending has no entry. */
function outcomes() {
  const ended: Record<string, unknown> = {};
  const watch = (name: string, call: Promise<unknown>): void =>
    void call.then(
      (result) => Object.assign(ended, { [name]: result }),
      (error: unknown) => Object.assign(ended, { [name]: error }),
    );
  return { ended, watch };
}

test('the blocked calls of a handler that has thrown resolve, and are rolled back', async () => {
  const { ended, watch } = outcomes();
  const dueAt = new Date(Date.now() + 3_600_000);
  const { ptk, events } = await failWhileBlocked((ptk, { transaction, send }) => {
    const how = { transaction };
    const topic = ptk.topic<string>('events', { key: (value) => value, stream: () => 'hot' });
    const delayed = { key: 'late', text: '', deliverAt: dueAt };
    watch('one', ptk.publish('events', inStream('one'), how));
    watch('list', ptk.publish('events', [inStream('two'), delayed], how));
    watch('typed', topic.publish('three', how));
    watch('typedList', topic.publish(['four'], how));
    watch('sent', send({ topic: 'events', ...inStream('five') }));
    watch('cancel', ptk.delays.cancel('reminders/kept', how));
    throw new Error('planned');
  });
  await expect
    .poll(() => ended)
    .toEqual({
      one: { key: 'one' },
      list: [{ key: 'two' }, { key: 'late', id: 'events/late', dueAt }],
      typed: { key: 'three' },
      typedList: [{ key: 'four' }],
      sent: { key: 'five' },
      cancel: 'cancelled',
    });
  expect(await ptk.publish('events', inStream('last'))).toMatchObject({ sequence: 2 });
  await events.until(2);
  expect(events.got).toEqual(['first', 'last']);
  expect(await ptk.delays.get('events/late')).toBeUndefined();
  expect(await ptk.delays.get('reminders/kept')).toMatchObject({ state: 'pending' });
});

test('a function that nobody awaits runs to its end, although its calls are rolled back', async () => {
  const keys: string[] = [];
  await failWhileBlocked((ptk, { transaction }) => {
    const publishAll = async () => {
      for (const key of ['one', 'two'])
        keys.push((await ptk.publish('events', inStream(key), { transaction })).key);
    };
    void publishAll();
    throw new Error('planned');
  });
  await expect.poll(() => keys).toEqual(['one', 'two']);
});

test('an invalid call behind a blocked one rejects, without an unhandled rejection', async () => {
  const { ended, watch } = outcomes();
  await failWhileBlocked((ptk, { transaction }) => {
    const withoutKey = () => ptk.topic('events').publish({}, { transaction });
    void withoutKey();
    watch('invalid', withoutKey());
    throw new Error('planned');
  });
  await expect.poll(() => ended.invalid).toBeInstanceOf(RolledBackError);
});

test('the blocked calls of a handler that is still running reject, awaited or not', async () => {
  const { ended, watch } = outcomes();
  await failWhileBlocked(
    async (ptk, { transaction, send }) => {
      const publishing = ptk.publish('events', inStream('one'), { transaction });
      watch('publish', publishing);
      watch('sent', send({ topic: 'events', ...inStream('two') }));
      watch('cancel', ptk.delays.cancel('reminders/kept', { transaction }));
      void ptk.publish('events', inStream('three'), { transaction });
      void send({ topic: 'events', ...inStream('four') });
      await publishing;
    },
    { timeoutMs: 1_000 },
  );
  const error: unknown = expect.any(RolledBackError);
  await expect.poll(() => ended).toEqual({ publish: error, sent: error, cancel: error });
});
