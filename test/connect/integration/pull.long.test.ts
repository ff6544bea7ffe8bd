import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { PubSub } from '@google-cloud/pubsub';
import { PubSub as OldestPubSub } from 'pubsub-oldest';
import { expect, onTestFinished, test } from 'vitest';
import { newProjectId } from '../../support/data/unique-names.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, emulator, waitingKeys } = connections();

/** A handler that waits until the gate opens. */
function gated() {
  const { promise, resolve: open } = Promise.withResolvers<void>();
  const { got, handle, until } = recorder();
  return {
    got,
    until,
    open,
    handle: (message: { text(): string }) => handle(message).then(() => promise),
  };
}
const numbered = (count: number) =>
  Array.from({ length: count }, (_, n) => ({ key: `k${n}`, text: String(n) }));

test('the emulator allows 100 streams on a connection to Pub/Sub', async () => {
  const session = connectHttp2(`http://${emulator().pubsub.address}`);
  onTestFinished(() => session.destroy());
  expect(await once(session, 'remoteSettings')).toMatchObject([{ maxConcurrentStreams: 100 }]);
});

const clients: [string, typeof PubSub][] = [
  ['newest', PubSub],
  ['oldest', OldestPubSub as unknown as typeof PubSub],
];

test.each(searchSize({ usual: clients.slice(0, 1), search: clients }))(
  'more subscriptions than a connection has streams are handled and acked, with a user’s %s client',
  async (_, Client) => {
    const projectId = newProjectId();
    const pubsub = new Client({
      projectId,
      apiEndpoint: emulator().pubsub.address,
      emulatorMode: true,
    });
    const ptk = await connected({ projectId, pubsub });
    const { handle, until } = recorder();
    const names = Array.from({ length: 101 }, (_, n) => `worker-${n}`);
    await Promise.all(names.map((name) => ptk.subscribe(name, handle, { topic: 'orders' })));
    await ptk.publish('orders', { text: 'a' });
    await until(names.length);
    const unacked = () =>
      names.filter(
        (name) => emulator().pubsub.backlog(`projects/${projectId}/subscriptions/${name}`) > 0,
      );
    await expect.poll(unacked).toEqual([]);
    await ptk.close();
    expect(pubsub.isOpen).toBe(true);
    await pubsub.close();
  },
);

test('a worker whose handlers are busy leaves the backlog to a second worker', async () => {
  const [first, second] = [await connectedAnew(), await connected()];
  const [busy, free] = [gated(), recorder()];
  try {
    await first.subscribe('renderer', busy.handle, { topic: 'videos', concurrency: 2 });
    await first.publish('videos', numbered(40));
    await busy.until(2);
    await second.subscribe('renderer', free.handle, { topic: 'videos' });
    await free.until(32);
  } finally {
    busy.open();
  }
  await expect.poll(() => busy.got.length + free.got.length).toBe(40);
});

test('a burst that waits in one stream does not hold up other messages', async () => {
  const ptk = await connectedAnew();
  const [slow, other] = [gated(), recorder()];
  const burst = numbered(40).map((message) => ({ ...message, stream: 'order-17' }));
  try {
    const handle: typeof slow.handle = (message) =>
      (message.text() === 'other' ? other : slow).handle(message);
    await ptk.subscribe('billing', handle, {
      topic: 'orders',
      concurrency: 2,
      fifo: { holdMs: 30_000 },
    });
    await ptk.publish('orders', burst);
    await ptk.publish('orders', { text: 'other' });
    await other.until(1);
    expect(await storedIn(ptk, 'parked').count()).toBe(0);
  } finally {
    slow.open();
  }
  await slow.until(40);
  expect(slow.got).toEqual(burst.map(({ text }) => text));
});

test('a list with one ordering key reaches the subscription in order, though its first request is slow', async () => {
  const ptk = await connectedAnew();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'billing', { enableMessageOrdering: true });
  emulator().faults.add({ kind: 'slow-call', rpc: 'Publisher.Publish', times: 1, delayMs: 500 });
  const list = numbered(450).map((message) => ({ ...message, orderingKey: 'account' }));
  await ptk.publish('orders', list);
  expect(waitingKeys('billing')).toEqual(list.map(({ key }) => key));
});
