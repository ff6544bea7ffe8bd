import { expect, test } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { emulator, connected, connectedAnew, waitingKeys } = connections();

const keysUpTo = (last: number) => Array.from({ length: last }, (_, index) => String(index + 1));
const ordered = (key: string, more?: Outgoing): Outgoing => ({
  key,
  orderingKey: 'account-7',
  text: key,
  ...more,
});
const commit = (ptk: Toolkit, ...calls: (Outgoing | Outgoing[])[]) =>
  userData(ptk).transaction((transaction) =>
    Promise.all(calls.map((one) => ptk.publish('orders', [one].flat(), { transaction }))),
  );
const slowFirstPublish = () =>
  emulator().faults.add({ kind: 'slow-call', rpc: 'Publisher.Publish', times: 1, delayMs: 200 });

async function withTopic(options?: ConnectOptions) {
  const ptk = await connectedAnew(options);
  await createSubscription(ptk, 'orders');
  return ptk;
}

/**
 * The keys that have reached the topic, in order, without duplicates that the outbox relay may have
 * published.
 */
const arrived = () => [...new Set(waitingKeys('orders'))];

test('an ordering key keeps the order of the calls and lists of a transaction', async () => {
  const ptk = await withTopic();
  const messages = keysUpTo(250).map((key) => ordered(key));
  slowFirstPublish();
  await commit(ptk, ...messages.slice(0, 10), messages.slice(10));
  await expect.poll(() => arrived().length, { timeout: hangMs }).toBe(250);
  expect(arrived()).toEqual(keysUpTo(250));
});

test('an ordering key keeps the order of successive transactions of two processes', async () => {
  const [one, other] = [await withTopic({ relay: false }), await connected({ relay: false })];
  await commit(other, ordered('1'), ordered('2'), ordered('3'));
  for (const key of keysUpTo(8).slice(3))
    await commit(Number(key) % 2 === 0 ? one : other, ordered(key));
  await one.flush();
  expect(arrived()).toEqual(keysUpTo(8));
});

test("an ordering key keeps the order of a handler's sends", async () => {
  const ptk = await withTopic();
  const sendAll = (send: (message: Outgoing & { topic: string }) => unknown) =>
    Promise.all(
      keysUpTo(12).map((text) => send({ topic: 'orders', orderingKey: 'account-7', text })),
    );
  await ptk.subscribe('carts', async (_, { send }) => void (await sendAll(send)), {
    transaction: true,
  });
  await ptk.publish('carts', { text: 'cart' });
  await expect.poll(() => arrived().length, { timeout: hangMs }).toBe(12);
  const waiting = emulator().pubsub.messages(`projects/${ptk.projectId}/subscriptions/orders`);
  expect([...new Set(waiting.map(({ message }) => String(message.data)))]).toEqual(keysUpTo(12));
});

test('a message does not overtake those that its process has committed under its ordering key', async () => {
  const ptk = await withTopic({ relay: false });
  await commit(ptk, ordered('1'));
  await Promise.all([ptk.publish('orders', ordered('2')), ptk.publish('orders', ordered('3'))]);
  await commit(ptk, ordered('4'));
  await ptk.publish('orders', ordered('5', { stream: 'account-7' }));
  expect(arrived()).toEqual(keysUpTo(5));
});

test('a key that is committed again under an ordering key is published again, and no counter is left', async () => {
  const ptk = await withTopic({ relay: false });
  await commit(ptk, ordered('1'));
  await commit(ptk, ordered('1', { text: 'other data' }));
  await ptk.flush();
  expect(waitingKeys('orders')).toEqual(['1', '1']);
  expect(await storedIn(ptk, 'streams').count()).toBe(0);
});

test.each(['list', 'calls'])(
  'an ordering key keeps its order across its stream and plain messages: %s',
  async (way) => {
    const ptk = await withTopic();
    const messages = keysUpTo(7).map((key) =>
      ordered(key, { stream: Number(key) % 3 === 0 ? undefined : 'account-7' }),
    );
    slowFirstPublish();
    await (way === 'list'
      ? ptk.publish('orders', messages)
      : Promise.all(messages.map((message) => ptk.publish('orders', message))));
    expect(arrived()).toEqual(keysUpTo(7));
  },
);

test('a delayed message in a list does not change the order of an ordering key', async () => {
  const ptk = await withTopic();
  await ptk.publish('orders', [
    { key: 'later', stream: 'account-7', text: '', delayMs: 3_600_000 },
    ordered('1', { stream: 'account-7' }),
    ordered('2'),
  ]);
  expect(arrived()).toEqual(['1', '2']);
});

test('an ordering key that a delay or a stream would defeat is refused, with its whole list', async () => {
  const ptk = await withTopic();
  const refused = (call: Promise<unknown>, which: string) =>
    expect(call).rejects.toMatchObject({
      code: 'MALFORMED_MESSAGE',
      message: expect.stringContaining(`orderingKey does not order ${which}`),
    });
  for (const how of [{ delayMs: 0 }, { id: 'i' }, { deliverAt: new Date(), stream: 'a' }]) {
    await refused(ptk.publish('orders', [ordered('1'), ordered('2', how)]), 'delayed messages');
    await refused(commit(ptk, ordered('3', how)), 'delayed messages');
  }
  const mixed = [ordered('4'), ordered('5', { stream: 'a' })];
  await refused(ptk.publish('orders', mixed), 'messages of different streams');
  await refused(commit(ptk, mixed), 'messages of different streams');
  await refused(
    ptk.delays.schedule('orders', { ...ordered('6'), id: 'i' }, { everyMs: 60_000 }),
    'recurring',
  );
  await commit(ptk, ordered('7', { stream: 'account-7' }));
  await ptk.publish('orders', ordered('8', { stream: 'account-7', delayMs: 3_600_000 }));
  await ptk.publish('orders', ordered('9', { orderingKey: '', delayMs: 3_600_000 }));
  await ptk.flush();
  expect(arrived()).toEqual(['7']);
});

test('a handler may pass on the stream and ordering key that it received, but not add a stream', async () => {
  const ptk = await withTopic();
  await ptk.subscribe(
    'carts',
    async ({ key, data, attributes, stream, orderingKey }, { send }) => {
      const copy = { topic: 'orders', data, attributes, orderingKey };
      await send({ ...copy, key: `${key} derived` });
      await send({ ...copy, key: `${key} same`, stream });
    },
    { transaction: true },
  );
  const refusal = Promise.withResolvers<unknown>();
  await ptk.subscribe(
    'other',
    ({ data, orderingKey }, { send }) =>
      send({ topic: 'orders', data, orderingKey, stream: 'new' }),
    { topic: 'carts', transaction: true, onError: refusal.resolve },
  );
  const carts = ptk.pubsub.topic('carts', { messageOrdering: true });
  for (const [key, stream] of Object.entries({ 1: 'a', 2: 'account-7' })) {
    const attributes = { 'ptk-key': key, 'ptk-stream': stream, 'ptk-epoch': '1', 'ptk-seq': '1' };
    await carts.publishMessage({ data: Buffer.from(key), attributes, orderingKey: 'account-7' });
  }
  await expect
    .poll(() => arrived().toSorted(), { timeout: hangMs })
    .toEqual(['1 derived', '1 same', '2 derived', '2 same']);
  expect(String(await refusal.promise)).toContain('does not order messages of different streams');
});
