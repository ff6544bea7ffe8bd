import { expect, test, vi } from 'vitest';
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
  await ptk.publish('orders', ordered('5', { stream: 's' }));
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
  'an ordering key keeps its order across streams and plain messages: %s',
  async (way) => {
    const ptk = await withTopic();
    const streams = ['a', 'b', undefined, 'a', 'a', undefined, 'b'];
    const messages = streams.map((stream, index) => ordered(String(index + 1), { stream }));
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
    { key: 'later', stream: 'a', text: '', delayMs: 3_600_000 },
    ordered('1', { stream: 'a' }),
    ordered('2'),
  ]);
  expect(arrived()).toEqual(['1', '2']);
});

test('an ordering key that cannot order is warned about once, with the fix', async () => {
  const log = { debug() {}, info() {}, warn: vi.fn(), error() {} };
  const ptk = await withTopic({ log });
  await commit(ptk, ordered('1'), ordered('2', { stream: 'account-7' }));
  await ptk.publish('orders', ordered('3', { stream: 'account-7', delayMs: 3_600_000 }));
  expect(log.warn).not.toHaveBeenCalled();
  for (const key of ['4', '5']) await ptk.publish('orders', ordered(key, { delayMs: 3_600_000 }));
  await commit(ptk, ordered('6', { stream: 'a' }), ordered('7', { stream: 'b' }));
  expect(log.warn.mock.calls.map(([, text]) => text)).toEqual([
    expect.stringMatching(/does not order delayed messages.*same stream/),
    expect.stringMatching(
      /does not order messages of different streams in a transaction.*same stream/,
    ),
  ]);
});
