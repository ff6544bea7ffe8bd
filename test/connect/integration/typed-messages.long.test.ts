import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { billOrders } from '../../../examples/typed-topic.ts';
import type { Delivered, StandardSchema, Toolkit } from '../../../src/entry/index.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const { connectedAnew, waitingKeys } = connections();

async function lettersOf(ptk: Toolkit, count: number) {
  await expect.poll(() => ptk.deadLetters.count()).toBe(count);
  const letters = [];
  for await (const letter of ptk.deadLetters.list()) letters.push(letter);
  return letters.sort((a, b) => a.key.localeCompare(b.key));
}

describe('subscribe with a schema', () => {
  test.each<[string, StandardSchema<unknown, { total: number }>, boolean]>([
    ['Zod', z.object({ total: z.string().regex(/^\d+$/).transform(Number) }), false],
    [
      'Valibot',
      v.objectAsync({
        total: v.pipeAsync(
          v.string(),
          v.checkAsync(async (text) => /^\d+$/.test(text)),
          v.transform(Number),
        ),
      }),
      true,
    ],
    ['ArkType', type({ total: 'string.integer.parse' }), false],
  ])(
    'of %s passes on the parsed value, and dead-letters invalid bodies without logging them',
    async (_, schema, transaction) => {
      const lines: unknown[] = [];
      const keep = (...line: unknown[]) => void lines.push(line);
      const ptk = await connectedAnew({
        log: { debug: keep, info: keep, warn: keep, error: keep },
      });
      const got: Delivered[] = [];
      await ptk.subscribe('orders', (message) => void got.push({ ...message }), {
        schema,
        retry: { attempts: 1 },
        fifo: { onPoison: 'deadLetter' },
        transaction: transaction as false,
      });
      await ptk.publish('orders', [
        { key: 'a', stream: 's', json: { total: 'secret' } },
        { key: 'b', text: 'secret' },
        { key: 'c', stream: 's', json: { total: '20' } },
      ]);
      const letters = await lettersOf(ptk, 2);
      expect(letters).toMatchObject([
        {
          reason: 'malformed',
          detail: 'the message does not fit the schema at $.total',
          message: { key: 'a', stream: 's', sequence: 1 },
        },
        { reason: 'malformed', detail: 'the message body is not valid JSON' },
      ]);
      await expect
        .poll(() => got)
        .toMatchObject([{ value: { total: 20 }, key: 'c', stream: 's', sequence: 2 }]);
      expect(JSON.stringify(lines)).not.toContain('secret');
    },
  );

  test('rejects an object that is not a Standard Schema', async () => {
    const ptk = await connectedAnew();
    await expect(
      ptk.subscribe('orders', () => {}, { schema: { parse() {} } as never }),
    ).rejects.toThrow('it must be a Standard Schema');
  });
});

test('a message of a publisher without the toolkit has a key and a value', async () => {
  const ptk = await connectedAnew();
  const got: unknown[] = [];
  await ptk.subscribe('orders', ({ key, value, stream }) => void got.push({ key, value, stream }));
  const id = await ptk.pubsub.topic('orders').publishMessage({ json: { a: 1 } });
  await expect
    .poll(() => got)
    .toEqual([{ key: `projects/${ptk.projectId}/subscriptions/orders/${id}`, value: { a: 1 } }]);
});

describe('a typed topic', () => {
  const Order = z.object({ id: z.string(), total: z.number() });
  const order = (id: string) => ({ id, total: 1 });

  test('sends the input, so that the example’s transformation runs once', async () => {
    const billed: unknown[] = [];
    await billOrders(await connectedAnew(), async (...call) => void billed.push(call));
    await expect.poll(() => billed).toEqual([['order-17', new Date('2026-01-01T09:00:00Z')]]);
  });

  test('derives keys and streams, and takes the options of a message', async () => {
    const ptk = await connectedAnew();
    const orders = ptk.topic('orders', {
      schema: Order,
      key: ({ id }) => id,
      stream: ({ total }) => `s${total}`,
    });
    const got: unknown[] = [];
    await orders.subscribe(
      'billing',
      ({ key, sequence, attributes }) => void got.push([key, sequence, attributes.via]),
      {
        transaction: true,
      },
    );
    expect(await orders.publish([order('a'), order('b'), order('a')])).toMatchObject([
      { sequence: 1 },
      { sequence: 2 },
      { sequence: 1 },
    ]);
    await userData(ptk).transaction((transaction) =>
      orders.publish(order('c'), { transaction, key: 'own', attributes: { via: 'web' } }),
    );
    await orders.publish(order('d'), { id: 'later', delayMs: 3_600_000, stream: 'other' });
    expect(await ptk.delays.get('later')).toMatchObject({ state: 'pending' });
    await expect
      .poll(() => got)
      .toEqual([
        ['a', 1, undefined],
        ['b', 2, undefined],
        ['own', 3, 'web'],
      ]);
  });

  test('publishes a value outside any stream if the stream function returns undefined', async () => {
    const ptk = await connectedAnew();
    const orders = ptk.topic<string>('orders', {
      key: (step) => step,
      stream: (step) => (step === 'reminded' ? undefined : 'order-17'),
    });
    const got: unknown[] = [];
    await orders.subscribe('billing', ({ key, sequence }) => void got.push([key, sequence]));
    await orders.publish('reminded', { delayMs: 86_400_000 });
    await orders.publish('paid');
    await expect.poll(() => got).toEqual([['paid', 1]]);
  });

  test.each(['stream', 'key'])('refuses %s: null if the topic derives it', async (name) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'orders');
    await ptk.topic('orders').publish('no functions', { [name]: null });
    const orders = ptk.topic('orders', { key: String, stream: () => 'order-17' });
    for (const call of [orders.publish, orders.message])
      await expect(call(1, { [name]: null })).rejects.toThrow(`${name}: null does not turn off`);
  });

  test('send takes its messages, and an invalid value fails the attempt', async () => {
    const ptk = await connectedAnew();
    const invoices = ptk.topic('invoices', { schema: z.array(z.number()), stream: () => 's' });
    const got: Delivered[] = [];
    const errors: unknown[] = [];
    await invoices.subscribe('mail', (message) => void got.push(message));
    await ptk.subscribe(
      'orders',
      async (_, { send, attempt }) => {
        if (attempt === 1) await send(invoices.message([]) as never);
        // @ts-expect-error The schema types the value.
        if (attempt === 2) await invoices.message(['x']);
        await send(await invoices.message([1, 2]));
        await send({ topic: 'invoices', stream: 's', json: [3] });
      },
      { transaction: true, retry: { minMs: 1 }, onError: (error) => void errors.push(error) },
    );
    await ptk.publish('orders', { key: 'a', json: {} });
    await expect
      .poll(() => got)
      .toMatchObject([
        { value: [1, 2], sequence: 1 },
        { value: [3], sequence: 2 },
      ]);
    expect(errors.map(String)).toEqual([
      expect.stringContaining('write send(await topic.message(value))'),
      expect.stringContaining('does not fit the schema at $[0]'),
    ]);
  });

  test('publishes nothing from a rejected call', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'orders');
    const orders = ptk.topic('orders', { schema: Order, key: ({ id }) => id });
    const refusals: [() => Promise<unknown>, string][] = [
      [
        () => orders.publish([order('a'), { id: 'b', total: 'x' as never }]),
        'index 1 of the list: the value does not fit the schema at $.total (Invalid input: expected',
      ],
      [
        () => orders.publish([order('a'), order('b')], { key: 'k' } as never),
        'key identifies one message',
      ],
      [() => orders.publish(order('a'), { delay: 1 } as never), 'Did you mean delayMs?'],
      [() => orders.publish(undefined as never), 'the value is undefined'],
      [
        () => ptk.topic('orders', { key: (value) => value.missing }).publish({}),
        'the key of the value is of type undefined',
      ],
      [
        () => ptk.topic('orders', { stream: (value) => value.id }).publish({ id: null }),
        'the stream of the value is of type null',
      ],
      // The Date would reach subscribers as a JSON string, which does not fit the schema.
      [
        () =>
          ptk.topic('orders', { schema: z.object({ at: z.date() }) }).publish({ at: new Date() }),
        'does not fit the schema at $.at',
      ],
      [
        () => ptk.topic('orders', { schema: z.array(z.number()) }).publish([1, 2] as never),
        'as [value]',
      ],
      [
        () => orders.subscribe('orders', () => {}, { topic: 'other' } as never),
        'has no option topic',
      ],
      [async () => ptk.topic('orders', { keys: () => '' } as never), 'Did you mean key?'],
    ];
    for (const [call, text] of refusals) await expect(call()).rejects.toThrow(text);
    await ptk.topic('orders', { schema: z.array(z.number()), key: String }).publish([[1, 2]]);
    expect(waitingKeys('orders')).toEqual(['1,2']);
  });

  /** A topic whose validation of the value `slow` blocks until `release` is called. */
  function slowTopic(ptk: Toolkit) {
    const { promise, resolve: release } = Promise.withResolvers<boolean>();
    const schema = z
      .object({ id: z.string() })
      .refine(async ({ id }) => (id === 'slow' ? promise : id !== 'bad'));
    return {
      topic: ptk.topic('orders', { schema, key: ({ id }) => id, stream: () => 's' }),
      release: () => release(true),
    };
  }

  test('keeps the order of calls, and copies their values, however long validation takes', async () => {
    const ptk = await connectedAnew();
    const { topic, release } = slowTopic(ptk);
    const value = { id: 'slow' };
    const calls = Promise.all([
      topic.publish(value),
      topic.publish({ id: 'bad' }).catch(() => 'refused'),
      topic.publish(Object.assign(value, { id: 'fast' })),
      ptk.publish('orders', { key: 'plain', stream: 's', json: {} }),
    ]);
    await ptk.publish('other', { stream: 't', json: {} });
    release();
    expect(await calls).toMatchObject([
      { key: 'slow', sequence: 1 },
      'refused',
      { key: 'fast', sequence: 2 },
      { key: 'plain', sequence: 3 },
    ]);
  });

  test('makes commit and close wait for a publish that is still being validated', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'orders');
    await ptk.publish('orders', { key: 'first', stream: 's', json: {} });
    const within = slowTopic(ptk);
    // The toolkit cannot hold back a COMMIT that the application sends to Postgres itself.
    await (onPostgres ? ptk : userData(ptk)).transaction(async (transaction) => {
      void within.topic.publish({ id: 'slow' }, { transaction });
      void userData(ptk).get('a/b').then(within.release);
    });
    await ptk.flush();
    const last = slowTopic(ptk);
    void last.topic.publish({ id: 'slow' }, { key: 'last' });
    const closing = ptk.close();
    last.release();
    await closing;
    expect(new Set(waitingKeys('orders'))).toEqual(new Set(['first', 'slow', 'last']));
    await expect(last.topic.publish({ id: 'bad' })).rejects.toThrow('closed');
  });
});
