import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import {
  day,
  deadLetters,
  hour,
  minute,
  publish,
  separateServices,
  subscribe,
} from '../support/separate-services.ts';

const { world } = separateServices();

describe('a subscription with its own database that is added later', () => {
  async function joined(prepare: (shop: Toolkit) => Promise<unknown>) {
    const { service, pass } = world();
    const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
    await publish(shop, 'old');
    await prepare(shop);
    await pass(hour);
    const { got } = await subscribe(billing);
    await pass(minute);
    await publish(shop, 'new');
    await pass(0);
    return { got, pass, billing };
  }
  const delayed = (shop: Toolkit, delayMs: number) =>
    shop.publish('orders', { stream: 's', id: 'charge', text: 'charge', delayMs });

  test('joins a running stream at once', async () => {
    expect((await joined(async () => {})).got).toEqual(['new']);
  });

  test('waits for an earlier message that is still delayed', async () => {
    const { got, pass, billing } = await joined((shop) => delayed(shop, 2 * hour));
    await pass(2 * hour, 4);
    expect([got, await deadLetters(billing)]).toEqual([['charge', 'new'], []]);
  });

  test('waits for an earlier message that was rescheduled to later', async () => {
    const { got, pass } = await joined(async (shop) => {
      await delayed(shop, minute);
      await shop.delays.reschedule('charge', { delayMs: 3 * hour });
    });
    await pass(3 * hour, 4);
    expect(got).toEqual(['charge', 'new']);
  });

  const second = 1_000;
  const reschedule = (shop: Toolkit) => shop.delays.reschedule('charge', { delayMs: hour });
  type Steps = { shop: Toolkit; pass(ms: number): Promise<void>; join(): Promise<void> };

  test.each<[string, (steps: Steps) => Promise<unknown>]>([
    [
      'less than a minute before its successor is numbered',
      async ({ shop, pass, join }) => {
        await reschedule(shop);
        await pass(40 * second).then(join);
        await publish(shop, 'new');
      },
    ],
    [
      'after its successor is published',
      async ({ shop, pass, join }) => {
        await pass(5 * second).then(join);
        await publish(shop, 'new');
        await reschedule(shop);
      },
    ],
    [
      'while its successor is delayed',
      async ({ shop, pass, join }) => {
        await shop.publish('orders', { stream: 's', text: 'new', delayMs: 20 * minute });
        await reschedule(shop);
        await pass(10 * minute).then(join);
      },
    ],
  ])('waits for a message that is rescheduled %s', async (_, run) => {
    const { service, pass } = world();
    const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
    await delayed(shop, 10 * second);
    let got: string[] = [];
    const join = async () => {
      ({ got } = await subscribe(billing));
    };
    await run({ shop, pass, join });
    await pass(70 * minute, 7);
    expect([got, await deadLetters(billing)]).toEqual([['charge', 'new'], []]);
  });

  test('does not wait for a message that was released before it joined, if the successor is delayed', async () => {
    const { service, pass } = world();
    const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
    await delayed(shop, 5 * second);
    await shop.publish('orders', { stream: 's', text: 'new', delayMs: 40 * second });
    await pass(20 * second);
    const { got } = await subscribe(billing);
    await pass(20 * minute, 4);
    expect(got).toEqual(['new']);
  });

  test('does not wait for an earlier message that was cancelled', async () => {
    const { got } = await joined(async (shop) => {
      await delayed(shop, 30 * day);
      await shop.delays.cancel('charge');
    });
    expect(got).toEqual(['new']);
  });
});

test("a filter that splits another service's stream is reported once", async () => {
  const { service, pass, errors } = world();
  const [shop, billing] = [(await service('shop')).ptk, (await service('billing')).ptk];
  await shop.pubsub.createTopic('orders');
  await shop.pubsub.createSubscription('orders', 'billing', { filter: 'attributes.type = "paid"' });
  await subscribe(billing);
  await pass(minute);
  for (const stream of ['s', 't'])
    for (const type of ['placed', 'paid'])
      await shop.publish('orders', { stream, text: type, attributes: { type } });
  await pass(2 * hour, 6);
  expect(errors).toEqual([expect.stringContaining('subscribe without a filter')]);
});

describe('two publishers of one stream name', () => {
  test.each([0, minute])('are ordered separately, if they start %i ms apart', async (apartMs) => {
    const { service, pass } = world();
    const [shop, payments] = [await service('shop'), await service('payments')];
    const billing = await service('billing');
    const { got, failing } = await subscribe(billing.ptk, { retry: { attempts: 1 } });
    await pass(minute);
    failing.add('shop 2');
    await publish(shop.ptk, 'shop 1', 'shop 2', 'shop 3');
    await pass(apartMs);
    await publish(payments.ptk, 'payments 1');
    await payments.ptk.publish('orders', { stream: 's', id: 'x', text: 'cancelled', delayMs: day });
    await publish(payments.ptk, 'payments 3');
    await payments.ptk.delays.cancel('x');
    await pass(0);
    expect(got).toEqual(['shop 1', 'payments 1', 'payments 3']);

    failing.clear();
    await billing.ptk.streams.resume('billing', 's');
    await pass(0);
    expect([got.slice(3), await deadLetters(billing.ptk)]).toEqual([['shop 2', 'shop 3'], []]);
  });
});

describe('one stream name on two topics', () => {
  const message = (text: string) => ({ stream: 's', key: text, text });
  const ways = {
    publish: (ptk: Toolkit, topic: string, text: string) => ptk.publish(topic, message(text)),
    'a transaction': (ptk: Toolkit, topic: string, text: string) =>
      ptk.transaction((transaction) => ptk.publish(topic, message(text), { transaction })),
    'a delay': (ptk: Toolkit, topic: string, text: string) =>
      ptk.publish(topic, { ...message(text), delayMs: 1_000 }),
  };

  test.each(Object.entries(ways))(
    'is ordered on each, also under the same keys, by %s',
    async (_, send) => {
      const { service, pass } = world();
      const { ptk } = await service('shop');
      const [orders, invoices] = [
        await subscribe(ptk),
        await subscribe(ptk, { topic: 'invoices' }, 'books'),
      ];
      await pass(minute);
      for (const text of ['a', 'b'])
        await Promise.all(['orders', 'invoices'].map((topic) => send(ptk, topic, text)));
      expect(await send(ptk, 'invoices', 'b')).toMatchObject({ sequence: 2 });
      await pass(minute);
      expect([orders.got, invoices.got]).toEqual([
        ['a', 'b'],
        ['a', 'b'],
      ]);
    },
  );

  test('lets a handler send in the stream of its message', async () => {
    const { service, pass } = world();
    const { ptk } = await service('shop');
    await ptk.subscribe(
      'billing',
      async ({ stream, text }, { send }) =>
        void (await send({ topic: 'invoices', stream, text: text() })),
      { topic: 'orders', transaction: true },
    );
    const { got } = await subscribe(ptk, { topic: 'invoices' }, 'books');
    await pass(minute);
    await publish(ptk, 'a', 'b');
    await pass(0);
    expect(got).toEqual(['a', 'b']);
  });
});

test('a stream continues when its publisher moves between Firestore and Postgres', async () => {
  const { service, pass } = world();
  const [before, billing] = [await service('shop'), await service('billing')];
  const { got } = await subscribe(billing.ptk);
  await pass(minute);
  await publish(before.ptk, 'a', 'b');
  await pass(minute);
  await publish((await service('moved', {}, !onPostgres)).ptk, 'c', 'd', 'e');
  await pass(0);
  expect([got, await deadLetters(billing.ptk)]).toEqual([['a', 'b', 'c', 'd', 'e'], []]);
});
