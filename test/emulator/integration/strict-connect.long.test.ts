import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/entry/index.ts';
import { deadLetter } from '../../../src/shared/core/delivery.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { useEmulator } from '../../../src/testing/use-emulator.ts';

const running = useEmulator(
  { beforeAll, afterEach, afterAll },
  { strict: true, connect: { projectId: 'shop' } },
);

test('the toolkit’s own queries pass on a strict emulator, and the owner’s permissions are listed', async () => {
  const { ptk, permissionsUsed } = running();
  const handled: unknown[] = [];
  await ptk.subscribe('billing', (message) => void handled.push(message.json()), {
    topic: 'orders',
  });
  for (const json of [1, 2])
    await ptk.firestore.runTransaction((transaction) =>
      ptk.publish('orders', { key: `k${json}`, stream: 's', json }, { transaction }),
    );
  await ptk.settled();
  expect(handled).toEqual([1, 2]);
  expect(permissionsUsed()).toContainEqual({
    account: 'owner',
    permission: 'pubsub.topics.publish',
    resource: 'projects/shop/topics/orders',
  });
});

test('connect acts as an account when it is given the account’s variables', async () => {
  const emulator = running();
  for (const topic of ['orders', 'refunds']) await emulator.ptk.publish(topic, { json: 0 });
  const { env } = await emulator.account('app@shop.iam.gserviceaccount.com', [
    { role: 'roles/datastore.user' },
    { role: 'roles/pubsub.viewer' },
    { role: 'roles/pubsub.publisher', on: 'projects/shop/topics/orders' },
  ]);
  const ptk = await connect({ projectId: 'shop', emulator: { ...emulator, env } });
  try {
    await ptk.publish('orders', { json: 1 });
    await expect(ptk.publish('refunds', { json: 1 })).rejects.toThrow('roles/pubsub.publisher');
  } finally {
    await ptk.close();
  }
});

test('a dead letter is stored and acked although the account may not use the default dead-letter topic', async () => {
  const emulator = running();
  await (await emulator.ptk.pubsub.createTopic('orders'))[0].createSubscription('billing');
  const on = 'projects/shop/subscriptions/billing';
  const grants = [
    { role: 'roles/datastore.user' },
    { role: 'roles/pubsub.subscriber', on },
    { role: 'roles/pubsub.viewer', on },
  ];
  const { env } = await emulator.account('app@shop.iam.gserviceaccount.com', grants);
  const ptk = await connect({ projectId: 'shop', emulator: { ...emulator, env }, log: silentLog });
  try {
    await ptk.subscribe('billing', () => deadLetter('refused', 'no'));
    await emulator.ptk.publish('orders', { json: 1 });
    await expect.poll(() => emulator.pubsub.backlog(on)).toBe(0);
    expect(await ptk.deadLetters.count()).toBe(1);
  } finally {
    await ptk.close();
  }
});
