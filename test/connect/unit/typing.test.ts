import type { Transaction } from '@google-cloud/firestore';
import type { type } from 'arktype';
import type { PoolClient } from 'pg';
import type * as v from 'valibot';
import { expectTypeOf, test } from 'vitest';
import type { z } from 'zod';
import type {
  Delivered,
  deadLetter,
  Outgoing,
  Published,
  SubscribeOptions,
  Toolkit,
  Topic,
  TransactionContext,
  TransactionHandler,
} from '../../../src/entry/index.ts';
import type { PostgresTopic } from '../../../src/entry/postgres.ts';

// These are compile-time tests, which `npm run types` checks. The functions are never called.

type In = { id: string; at: string };
type Out = { id: string; at: Date };
type Schemas = {
  zod: z.ZodType<Out, In>;
  valibot: v.GenericSchemaAsync<In, Out>;
  ark: type<{ id: string }>;
};

test('a schema types the value of subscribe', () => {
  expectTypeOf(
    (
      ptk: Toolkit,
      { zod, valibot, ark }: Schemas,
      options: SubscribeOptions & { transaction: true },
      old: TransactionHandler,
    ) => {
      void ptk.subscribe('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<Out>(), {
        schema: zod,
      });
      void ptk.subscribe('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<Out>(), {
        schema: valibot,
      });
      void ptk.subscribe('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<{ id: string }>(), {
        schema: ark,
      });
      void ptk.subscribe(
        'a',
        ({ value }, { transaction }) =>
          expectTypeOf({ value, transaction }).toEqualTypeOf<{
            value: Out;
            transaction: Transaction;
          }>(),
        { schema: zod, transaction: true },
      );
      void ptk.subscribe('a', ({ value, key, stream, sequence }) => {
        expectTypeOf(value).toBeAny();
        expectTypeOf({ key, stream, sequence }).toEqualTypeOf<{
          key: string;
          stream: string | undefined;
          sequence: number | undefined;
        }>();
      });
      void ptk.subscribe('a', (_: Delivered<Out>) => {});
      void ptk.subscribe('a', old, options);
      // @ts-expect-error: the handler gets the output
      void ptk.subscribe('a', (_: Delivered<In>) => {}, { schema: zod });
      // @ts-expect-error: no schema
      void ptk.subscribe('a', () => {}, { schema: {} });
    },
  ).toBeFunction();
});

test('a topic publishes the input of its schema, and its functions and handlers get the output', () => {
  expectTypeOf(
    (ptk: Toolkit, { zod }: Schemas, input: In, output: Out, transaction: Transaction) => {
      const topic = ptk.topic('t', {
        schema: zod,
        key: ({ at }) => at.toISOString(),
        stream: ({ id }) => id,
      });
      expectTypeOf(topic).toEqualTypeOf<Topic<In, Out>>();
      expectTypeOf(topic.publish(input, { delayMs: 1, id: 'i', transaction })).toEqualTypeOf<
        Promise<Published>
      >();
      expectTypeOf(topic.publish([input])).toEqualTypeOf<Promise<Published[]>>();
      void topic.subscribe('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<Out>());
      void topic.subscribe(
        'a',
        ({ value }, { send }) => send({ topic: 'u', json: value.at.getTime() }),
        { transaction: true },
      );
      // @ts-expect-error: the output is no input
      void topic.publish(output);
      // @ts-expect-error: a list has no one key
      void topic.publish([input], { key: 'k' });
      // @ts-expect-error: the handler gets the output
      void topic.subscribe('a', (_: Delivered<In>) => {});
      // @ts-expect-error: the topic has the schema
      void topic.subscribe('a', () => {}, { schema: zod });
      // @ts-expect-error: a key is a string
      ptk.topic('t', { schema: zod, key: ({ at }) => at });
    },
  ).toBeFunction();
});

test('a topic without a schema has the type that it is given, and an array is always a list', () => {
  expectTypeOf((ptk: Toolkit) => {
    expectTypeOf(ptk.topic('t').publish({ any: 1 })).toEqualTypeOf<Promise<Published>>();
    expectTypeOf(ptk.topic('t').publish([1])).toEqualTypeOf<Promise<Published[]>>();
    void ptk
      .topic<In>('t', { key: ({ id }) => id })
      .subscribe('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<In>());
    void ptk.topic<number[]>('t').publish([[1, 2]]);
    // @ts-expect-error: two messages, neither of which is an array
    void ptk.topic<number[]>('t').publish([1, 2]);
  }).toBeFunction();
});

declare function wrap<M, C>(
  handle: (message: M, context: C) => unknown,
): (message: M, context: C) => unknown;
declare function wrapAll<Args extends unknown[], R>(
  handle: (...args: Args) => R,
): (...args: Args) => Promise<R>;
declare function wrapKeyed<M extends { key: string }, C, R>(
  handle: (message: M, context: C) => R,
): (message: M, context: C) => R;
declare function wrapSame<H extends (...args: never[]) => unknown>(handle: H): H;

test('a generic wrapper keeps the types of a handler without a schema', () => {
  expectTypeOf((ptk: Toolkit, transaction: boolean) => {
    void ptk.subscribe(
      'a',
      wrap((message) => expectTypeOf(message).toEqualTypeOf<Delivered>()),
    );
    void ptk.receive(
      'a',
      wrapKeyed((message) => expectTypeOf(message).toEqualTypeOf<Delivered>()),
      { transaction },
    );
    void ptk.subscribe(
      'a',
      wrapAll((message, context) =>
        expectTypeOf([message, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered, Transaction]
        >(),
      ),
      { transaction: true },
    );
    void ptk.receive(
      'a',
      wrap((messages) => expectTypeOf(messages).toEqualTypeOf<Delivered[]>()),
      { batch: {} },
    );
    void ptk.subscribe(
      'a',
      wrap((messages, context) =>
        expectTypeOf([messages, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered[], Transaction]
        >(),
      ),
      { batch: {}, transaction: true },
    );
    void ptk.receive(
      'a',
      wrapSame((message) => expectTypeOf(message).toEqualTypeOf<Delivered>()),
    );
  }).toBeFunction();
});

test('a generic wrapper keeps the types of a handler with a schema', () => {
  expectTypeOf((ptk: Toolkit, { zod: schema }: Schemas, transaction: boolean) => {
    void ptk.subscribe(
      'a',
      wrap((message) => expectTypeOf(message).toEqualTypeOf<Delivered<Out>>()),
      { schema },
    );
    void ptk.receive(
      'a',
      wrapKeyed((message) => expectTypeOf(message).toEqualTypeOf<Delivered<Out>>()),
      { schema, transaction },
    );
    void ptk.subscribe(
      'a',
      wrapAll((message, context) =>
        expectTypeOf([message, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered<Out>, Transaction]
        >(),
      ),
      { schema, transaction: true },
    );
    void ptk.receive(
      'a',
      wrap((messages) => expectTypeOf(messages).toEqualTypeOf<Delivered<Out>[]>()),
      { schema, batch: {} },
    );
    void ptk.subscribe(
      'a',
      wrap((messages, context) =>
        expectTypeOf([messages, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered<Out>[], Transaction]
        >(),
      ),
      { schema, batch: {}, transaction: true },
    );
  }).toBeFunction();
});

test('a generic wrapper keeps the types of a handler of a typed topic', () => {
  expectTypeOf((topic: Topic<In, Out>, transaction: boolean) => {
    void topic.subscribe(
      'a',
      wrap((message) => expectTypeOf(message).toEqualTypeOf<Delivered<Out>>()),
    );
    void topic.receive(
      'a',
      wrapKeyed((message) => expectTypeOf(message).toEqualTypeOf<Delivered<Out>>()),
      { transaction },
    );
    void topic.subscribe(
      'a',
      wrapAll((message, context) =>
        expectTypeOf([message, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered<Out>, Transaction]
        >(),
      ),
      { transaction: true },
    );
    void topic.receive(
      'a',
      wrap((messages) => expectTypeOf(messages).toEqualTypeOf<Delivered<Out>[]>()),
      { batch: {} },
    );
    void topic.subscribe(
      'a',
      wrap((messages, context) =>
        expectTypeOf([messages, context.transaction] as const).toEqualTypeOf<
          readonly [Delivered<Out>[], Transaction]
        >(),
      ),
      { batch: {}, transaction: true },
    );
    void topic.receive(
      'a',
      wrapSame((message) => expectTypeOf(message).toEqualTypeOf<Delivered<Out>>()),
    );
  }).toBeFunction();
});

test('the value has the type of an explicit type argument, or of a generic schema', () => {
  expectTypeOf(
    <T>(
      ptk: Toolkit,
      options: SubscribeOptions<T>,
      topic: Topic<T>,
      handle: (message: Delivered<T>) => void,
    ) => {
      void ptk.subscribe<Out>('a', ({ value }) => expectTypeOf(value).toEqualTypeOf<Out>());
      void ptk.subscribe('a', handle, options);
      void topic.subscribe('a', wrap(handle));
      // @ts-expect-error: unknown option
      void ptk.subscribe('a', wrap(handle), { topic: 't', transactional: true });
    },
  ).toBeFunction();
});

test('an application can create, select and recognize dead letters with its own reason', () => {
  expectTypeOf(async (ptk: Toolkit, giveUp: typeof deadLetter) => {
    giveUp('no-customer', 'customer 17');
    for await (const { reason } of ptk.deadLetters.list({ reason: 'no-customer' }))
      if (reason === 'no-customer') await ptk.deadLetters.retry({ reason });
  }).toBeFunction();
});

test('the exported types describe a topic and a handler method on Postgres', () => {
  expectTypeOf((ptk: Toolkit<PoolClient>) => {
    const orders: PostgresTopic<In> = ptk.topic<In>('orders');
    const handle = ({ value }: Delivered<In>, { transaction }: TransactionContext<PoolClient>) =>
      ptk.delays.cancel(value.id, { transaction });
    void orders.subscribe('billing', handle, { transaction: true });
  }).toBeFunction();
});

test('publish returns one result for a message, and a list for any kind of array', () => {
  expectTypeOf(
    <List extends readonly Outgoing[]>(
      ptk: Toolkit,
      generic: List,
      untyped: ReturnType<JSON['parse']>,
    ) => {
      expectTypeOf(ptk.publish('a', { json: {} })).resolves.toEqualTypeOf<Published>();
      expectTypeOf(ptk.publish('a', untyped)).resolves.toEqualTypeOf<Published>();
      expectTypeOf(ptk.publish('a', [])).resolves.toEqualTypeOf<Published[]>();
      expectTypeOf(ptk.publish('a', [{ json: {} }] as const)).resolves.toEqualTypeOf<Published[]>();
      expectTypeOf(ptk.publish('a', generic)).resolves.toEqualTypeOf<Published[]>();
      expectTypeOf<Outgoing[]>().toExtend<Parameters<Toolkit['publish']>[1]>();
    },
  ).toBeFunction();
});
