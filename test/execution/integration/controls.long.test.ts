import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { PubSub } from '@google-cloud/pubsub';
import { PubSub as OldestPubSub } from 'pubsub-oldest';
import { expect, onTestFinished, test } from 'vitest';
import { healthServer } from '../../../examples/health.ts';
import { orderingReportedByStream } from '../../../src/shared/backends/google/pubsub-internals.ts';
import { deadLetter } from '../../../src/shared/core/delivery.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connected, connectedAnew, emulator, backlog } = connections();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: hangMs, interval: 10 });
const numbered = (count: number, more: object = {}) =>
  Array.from({ length: count }, (_, n) => ({ text: String(n + 1), ...more }));

test('a paused worker leaves messages to another worker, and receives again after resume', async () => {
  const [first, second] = [await connectedAnew(), await connected()];
  const [paused, other] = [recorder(), recorder()];
  const subscribed = await first.subscribe('orders', paused.handle);
  subscribed.pause();
  expect(await first.health()).toEqual({
    ok: true,
    subscriptions: [{ name: 'orders', ok: true, state: 'paused', paused: true }],
  });
  const helper = await second.subscribe('orders', other.handle);
  await first.publish('orders', numbered(10));
  await other.until(10);
  await helper.close();
  expect(paused.got).toEqual([]);
  subscribed.resume();
  await first.publish('orders', { text: 'later' });
  await paused.until(1);
});

test.each([false, true])(
  'a stream stops after its current message, and its parked messages go on after resume (transaction: %s)',
  async (transaction) => {
    const ptk = await connectedAnew();
    const got: string[] = [];
    let isBroken = true;
    const subscribed = await ptk.subscribe(
      'orders',
      (message) => {
        if (isBroken) throw new Error('503');
        if (got.push(message.text()) === 2) subscribed.pause();
      },
      {
        transaction: transaction as false,
        retry: { attempts: 1 },
        fifo: { holdMs: 0 },
        pull: { sweepEveryMs: 3_600_000 },
      },
    );
    await ptk.publish('orders', numbered(5, { stream: 's' }));
    await eventually(() => backlog('orders')).toBe(0);
    isBroken = false;
    // `resume` runs the stream's waiting messages before it resolves.
    await ptk.streams.resume('orders', 's');
    expect(got).toEqual(['1', '2']);
    subscribed.resume();
    await eventually(() => got).toEqual([...'12345']);
  },
);

test('a worker with a rate leaves the backlog to another one, and its close does not wait for the rate', async () => {
  const [first, second] = [await connectedAnew(), await connected()];
  const [slow, free] = [recorder(), recorder()];
  const subscribed = await first.subscribe('orders', slow.handle, { rate: { perSecond: 0.01 } });
  await first.publish('orders', numbered(30));
  await slow.until(1);
  await second.subscribe('orders', free.handle);
  await free.until(27);
  await subscribed.close();
  await free.until(29);
  expect(slow.got).toHaveLength(1);
});

test('the retry of a dead letter waits for the rate', async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  const refuse = () => deadLetter('refused', `run ${++runs}`);
  const subscribed = await ptk.subscribe('orders', refuse, { rate: { perSecond: 0.01 } });
  await ptk.publish('orders', { text: 'a' });
  await eventually(() => ptk.deadLetters.retry({})).toBe(1);
  await ptk.deadLetters.count();
  await subscribed.close();
  expect(runs).toBe(1);
  const { handle, until } = recorder();
  await ptk.subscribe('orders', handle);
  await until(1);
});

test('the example answers 503 while a subscription is gone, and 200 once it is back', async () => {
  const ptk = await connectedAnew();
  const { handle, until } = recorder();
  await ptk.subscribe('orders', handle);
  const server = healthServer(ptk).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const probe = async () =>
    (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).status;
  await ptk.publish('orders', { text: 'a' });
  await until(1);
  expect(await probe()).toBe(200);
  await ptk.pubsub.subscription('orders').delete();
  await eventually(() => ptk.health()).toMatchObject({
    ok: false,
    subscriptions: [{ name: 'orders', ok: false, state: 'gone' }],
  });
  expect(await probe()).toBe(503);
  await ptk.pubsub.createSubscription('orders', 'orders');
  await ptk.publish('orders', { text: 'b' });
  await eventually(probe).toBe(200);
  await ptk.close();
  expect(await ptk.health()).toEqual({ ok: false, subscriptions: [] });
});

test.each([
  ['newest', PubSub],
  ['oldest', OldestPubSub as unknown as typeof PubSub],
])(
  'the %s client exposes a disconnected streaming pull and the ordering setting',
  async (_, Client) => {
    const projectId = newProjectId();
    const pubsub = new Client({
      projectId,
      apiEndpoint: emulator().pubsub.address,
      emulatorMode: true,
    });
    onTestFinished(() => pubsub.close());
    const ptk = await connected({ projectId, pubsub });
    const mend = emulator().faults.add({ kind: 'fail-before', rpc: 'Subscriber.StreamingPull' });
    await ptk.subscribe('orders', () => {});
    const state = async () => (await ptk.health()).subscriptions[0]?.state;
    await eventually(state).toBe('disconnected');
    mend();
    await eventually(state).toBe('running');

    const [ordered] = await pubsub
      .topic('orders')
      .createSubscription('ordered', { enableMessageOrdering: true });
    await ptk.publish('orders', { text: 'a' });
    await once(ordered, 'message');
    expect(orderingReportedByStream(ordered)).toBe(true);
    await Promise.all([ordered.close(), ptk.close()]);
  },
);
