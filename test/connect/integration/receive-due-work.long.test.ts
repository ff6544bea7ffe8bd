import { expect, onTestFinished, test } from 'vitest';
import type { Receiver, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { retry } from '../../../src/entry/index.ts';
import { cloudTasksClient } from '../../../src/entry/tasks.ts';
import { envelope, push, served } from '../../support/clients/pushes.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { withQueue, emulator, tasks, backlog } = connections({ time: manualTime() });
const { connected, connectedAnew } = withQueue;
const minute = 60_000;
const advance = (ms: number) => emulator().time.advance(ms);
const publish = (ptk: Toolkit, text: string, attributes = {}) =>
  ptk.publish('orders', { key: text, text, stream: 's', attributes });

/** A service that answers 404 until it is started. */
async function service() {
  const publisher = await connectedAnew({ cpu: 'requests' });
  const [topic] = await publisher.pubsub.createTopic('orders');
  const { got, handle } = recorder();
  let [ptk, receiver]: [Toolkit?, Receiver?] = [];
  const pushEndpoint = await served(
    (request, response) =>
      void (receiver ? receiver.listener(request, response) : response.writeHead(404).end()),
  );
  return {
    publisher,
    got,
    createSubscription: (more = {}) =>
      topic.createSubscription('shipping', {
        pushConfig: { pushEndpoint },
        ackDeadlineSeconds: 60,
        ...more,
      }),
    async start(own: () => unknown = handle as never) {
      await ptk?.close();
      ptk = await connected({ cpu: 'requests' });
      receiver = await ptk.receive('shipping', own);
      return { ptk, receiver };
    },
  };
}

test('a message that backs off since before the first deployment is waited for', async () => {
  const { publisher, got, createSubscription, start } = await service();
  await createSubscription({
    retryPolicy: { minimumBackoff: { seconds: 600 }, maximumBackoff: { seconds: 600 } },
  });
  await publish(publisher, 'first');
  await advance(1_000);
  await start();
  await advance(1_000);
  await publish(publisher, 'second');
  await advance(11 * minute);
  expect(got).toEqual(['first', 'second']);
});

test('instances that live for four minutes join a running stream', async () => {
  const { publisher, got, createSubscription, start } = await service();
  await publish(publisher, 'old');
  await advance(60 * minute);
  await createSubscription();
  await start();
  await advance(1_000);
  await publish(publisher, 'new');
  for (const _ of [1, 2, 3]) await advance(4 * minute).then(() => start());
  expect(got).toEqual(['new']);
});

test('a subscription that is created after the service is read then, with its filter and its name', async () => {
  const { publisher, got, createSubscription, start } = await service();
  const { ptk, receiver } = await start();
  await createSubscription({ filter: 'attributes.type = "a"' });
  for (const [text, type] of Object.entries({ one: 'a', two: 'b', three: 'a' }))
    await publish(publisher, text, { type });
  await ptk.settled();
  expect([got, backlog('shipping')]).toEqual([['one', 'three'], 0]);
  expect(
    await push(receiver, { ...envelope('x'), subscription: 'projects/p/subscriptions/refunding' }),
  ).toBe(400);
});

test('repeated ticks share wake-up tasks for an outbox entry that is backing off', async () => {
  const { publisher, createSubscription, start } = await service();
  await createSubscription();
  const { ptk } = await start();
  await publisher.publish('gone', { key: 'a', text: 'a' });
  const dead = await connected({ relay: false });
  await userData(dead).transaction((transaction) =>
    dead.publish('gone', { key: 'b', text: 'b' }, { transaction }),
  );
  await storedIn(dead, 'outbox').update({
    attempts: 9,
    nextAttemptAtMs: emulator().time.nowMs() + 5 * minute,
  });
  for (const _ of [1, 2, 3, 4, 5]) await ptk.tick().then(() => advance(1_000));
  expect([1, 2]).toContain(tasks().length);
});

test('a wake-up task that is run early is recreated, and receiver.event accepts wake-ups', async () => {
  const { createSubscription, start } = await service();
  await createSubscription();
  let runs = 0;
  const { ptk, receiver } = await start(() => ++runs === 1 && retry({ delayMs: 60 * minute }));
  await push(receiver, envelope('a'));
  const client = cloudTasksClient(ptk.projectId, emulator().tasks.address);
  onTestFinished(() => client.close());
  const [{ name } = { name: '' }] = tasks();
  await client.runTask({ name });
  await expect.poll(() => tasks().map((task) => task.name === name)).toEqual([false]);
  await expect(
    receiver.event({ ptkWake: 1, subscription: 'shipping', atMs: 0 }),
  ).resolves.toBeUndefined();
  expect(runs).toBe(1);
});
