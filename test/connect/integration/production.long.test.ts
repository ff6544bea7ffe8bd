import type { Transaction } from '@google-cloud/firestore';
import { expect, test, vi } from 'vitest';
import { openToolkit } from '../../../src/connect/open.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, emulator, waitingKeys, tasks } = connections({ production: true });

test('nothing is created, and no caller is trusted, unless the program says so', async () => {
  const ptk = await connectedAnew();
  await expect(ptk.publish('orders', { key: 'a', text: '' })).rejects.toMatchObject({
    code: 'NOT_FOUND',
  });
  await expect(ptk.receive('shipping', () => {})).rejects.toThrow('who may push');
  const tick = await ptk.work.fetch(new Request('http://127.0.0.1/', { method: 'POST' }));
  expect(tick.status).toBe(403);
});

test('with create: true, messages arrive once, in order and later, without a queue or a warning', async () => {
  const warn = vi.fn();
  const ptk = await connectedAnew({ create: true, log: { ...silentLog, warn, error: warn } });
  const keys: unknown[] = [];
  await ptk.subscribe('billing', ({ key }) => void keys.push(key), { topic: 'orders' });
  for (const key of ['a', 'a']) await ptk.publish('orders', { key, text: '' });
  await ptk.publish('orders', { key: 'first', stream: 's', text: '', delayMs: 300 });
  await ptk.publish('orders', { key: 'second', stream: 's', text: '' });
  await expect.poll(() => keys.filter((key) => key !== 'a')).toEqual(['first', 'second']);
  await ptk.settled();
  expect([keys.length, tasks(), warn.mock.calls]).toEqual([3, [], []]);
});

test('with create: true, a publisher creates no topic, and succeeds once the subscriber has started', async () => {
  const ptk = await connectedAnew({ create: true });
  const message = { key: 'a', text: '' };
  for (const call of [
    () => ptk.publish('orders', message),
    () => ptk.publish('orders', { ...message, delayMs: 1 }),
    () => ptk.transaction((transaction) => ptk.publish('orders', message, { transaction })),
    () => ptk.delays.schedule('orders', { ...message, id: 'a' }, { everyMs: 60_000 }),
  ])
    await expect(call()).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: expect.stringMatching(/^topic orders does not exist.*Start the subscriber first/),
    });
  expect((await ptk.pubsub.getTopics())[0]).toEqual([]);
  const received = Promise.withResolvers<unknown>();
  await ptk.subscribe('orders', ({ key }) => received.resolve(key));
  await ptk.publish('orders', message);
  expect(await received.promise).toBe('a');
});

test("a subscriber creates its topic although a publisher's look-up of it is under way", async () => {
  const ptk = await connectedAnew({ create: true });
  emulator().faults.add({ kind: 'slow-call', rpc: 'Publisher.GetTopic', times: 1, delayMs: 500 });
  const publishing = ptk.publish('orders', { text: '' }).catch(() => {});
  await expect(ptk.subscribe('orders', () => {})).resolves.toBeDefined();
  await publishing;
});

test('a burst of messages for one document commits with few repeated runs', async () => {
  const ptk = await connectedAnew({ create: true });
  const revenue = ptk.firestore.doc('totals/revenue');
  let runs = 0;
  const add = async (_: unknown, { transaction }: { transaction: Transaction }) => {
    runs += 1;
    const total = (await transaction.get(revenue)).get('total') ?? 0;
    transaction.set(revenue, { total: total + 1 });
  };
  await ptk.subscribe('orders', add, { transaction: true });
  await ptk.publish(
    'orders',
    Array.from({ length: 50 }, (_, n) => ({ key: `order-${n}`, text: '' })),
  );
  await expect.poll(async () => (await revenue.get()).get('total'), { interval: 100 }).toBe(50);
  expect(runs).toBeLessThan(150);
});

test("a dead letter is published although the service rejects 31 days of retention, as Google's emulator does", async () => {
  const warn = vi.fn();
  const ptk = await connectedAnew({ create: true, log: { ...silentLog, warn } });
  await ptk.subscribe('orders', () => deadLetter('refused', 'no customer'));
  const rejection = new Error('3 INVALID_ARGUMENT: message_retention_duration out of bounds');
  const create = vi.spyOn(ptk.pubsub, 'createSubscription');
  create.mockRejectedValueOnce(Object.assign(rejection, { code: 3 }));
  await ptk.publish('orders', { key: 'a', text: '' });
  await expect.poll(() => waitingKeys('dead-letters').length).toBeGreaterThan(0);
  expect(create.mock.calls[1]?.[2]).not.toHaveProperty('messageRetentionDuration');
  expect(warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('7 days'));
});

test('STORE=postgres without the database option is refused', async () => {
  const environment = { ...emulator().env, GOOGLE_CLOUD_PROJECT: 'shop', STORE: 'postgres' };
  await expect(openToolkit({}, environment)).rejects.toThrow('pass database');
});
