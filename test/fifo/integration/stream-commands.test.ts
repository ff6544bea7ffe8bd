import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, waitingKeys } = connections();

describe('a blocked stream', () => {
  test('is listed with its subscription, and can be resumed, replayed and reset', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    let isMended = false;
    await ptk.subscribe('other', handle, { topic: 'orders' });
    await ptk.subscribe(
      'shipping',
      async (message) => {
        if (message.text() === 'b' && !isMended) throw new Error('no price');
        await handle(message);
      },
      { topic: 'orders', retry: { attempts: 1, minMs: 0 } },
    );
    await ptk.publish(
      'orders',
      ['a', 'b', 'c'].map((text) => ({ key: text, text, stream: 'order-17' })),
    );
    await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
    expect(await ptk.streams.blocked()).toMatchObject([
      { subscription: 'shipping', stream: 'order-17', state: 'blocked', last: 1 },
    ]);
    await expect
      .poll(() => ptk.streams.status('other', 'order-17'))
      .toMatchObject({ subscription: 'other', last: 3 });
    expect(await ptk.streams.skip('shipping', 'order-17', 7)).toMatchObject({ kind: 'refused' });
    isMended = true;
    expect(await ptk.streams.resume('shipping', 'order-17')).toMatchObject({ kind: 'done' });
    await until(6);
    expect(got.sort()).toEqual(['a', 'a', 'b', 'b', 'c', 'c']);
    await expect
      .poll(() => ptk.streams.status('shipping', 'order-17'))
      .toMatchObject({ state: 'idle', last: 3 });
    expect(await ptk.streams.blocked()).toEqual([]);
    expect(await ptk.streams.replay('shipping', 'order-17', 2)).toMatchObject({
      kind: 'done',
      status: { last: 1 },
    });
    expect(await ptk.streams.reset('shipping', 'order-17', { to: 3 })).toMatchObject({
      kind: 'done',
      status: { last: 3 },
    });
  });
});

test('resumeAll resumes the blocked streams of one subscription, and does not wait for their handlers', async () => {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  const mayEnd = Promise.withResolvers<void>();
  let isDown = true;
  const options = { topic: 'orders', retry: { attempts: 1, minMs: 0 } };
  await ptk.subscribe('other', () => Promise.reject(new Error('down')), options);
  await ptk.subscribe(
    'crm',
    (message) =>
      isDown ? Promise.reject(new Error('down')) : mayEnd.promise.then(() => handle(message)),
    { ...options, consumer: 'sales' },
  );
  await ptk.publish(
    'orders',
    ['a', 'b'].map((stream) => ({ stream, text: stream })),
  );
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(4);
  isDown = false;
  await expect(ptk.streams.resumeAll('crm', { cause: 'down' })).rejects.toThrow('id of a cause');
  expect(await ptk.streams.resumeAll('crm', { cause: 'diverted' })).toBe(0);
  expect(await ptk.streams.resumeAll('crm')).toBe(2);
  expect(await ptk.streams.resumeAll('crm')).toBe(0);
  mayEnd.resolve();
  await until(2);
  expect(got.sort()).toEqual(['a', 'b']);
  expect(await ptk.streams.blocked()).toMatchObject([{ consumer: 'other' }, { consumer: 'other' }]);
});

test('the attempts of a message in a stream back off, also on a subscription without a retry policy', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'billing');
  const runsAtMs: number[] = [];
  await ptk.subscribe('billing', () => {
    if (runsAtMs.push(Date.now()) === 1) throw new Error('down');
  });
  await ptk.publish('billing', { stream: 's', text: 'a' });
  await expect.poll(() => runsAtMs).toHaveLength(2);
  const [firstMs = 0, secondMs = 0] = runsAtMs;
  // The first back-off is a second. A busy machine only makes it longer.
  expect(secondMs - firstMs).toBeGreaterThan(900);
});

describe('a message that is skipped', () => {
  /** Subscribes, and blocks stream `s` at its first message, whose key is `payment`. */
  async function block(ptk: Toolkit): Promise<void> {
    const fail = () => Promise.reject(new Error('no price'));
    await ptk.subscribe('billing', fail, { topic: 'orders', retry: { attempts: 1, minMs: 0 } });
    await ptk.publish('orders', { key: 'payment', stream: 's', text: 'payment' });
    await expect
      .poll(() => ptk.streams.status('billing', 's'))
      .toMatchObject({ state: 'blocked', parked: 1, heldMs: 0 });
  }

  test.each(['the subscriber', 'another process'])(
    'by %s goes to the topic of the subscription’s dead-letter policy',
    async (who) => {
      const ptk = await connectedAnew();
      await Promise.all([ptk.pubsub.createTopic('orders'), ptk.pubsub.createTopic('dead')]);
      await ptk.pubsub.createSubscription('dead', 'dead');
      const deadLetterPolicy = {
        deadLetterTopic: `projects/${ptk.projectId}/topics/dead`,
        maxDeliveryAttempts: 100,
      };
      await ptk.pubsub.createSubscription('orders', 'billing', { deadLetterPolicy });
      await block(ptk);
      const operator = who === 'the subscriber' ? ptk : await connected({ create: false });
      expect(await operator.streams.skip('billing', 's', 1)).toMatchObject({ kind: 'done' });
      expect(waitingKeys('dead')).toEqual(['payment']);
    },
  );

  test('uses the dead-letter policy of the named subscription, even if parked by another', async () => {
    const ptk = await connectedAnew();
    await block(ptk);
    await Promise.all([ptk.pubsub.createTopic('refunds'), ptk.pubsub.createTopic('dead')]);
    await ptk.pubsub.createSubscription('dead', 'dead');
    const deadLetterPolicy = {
      deadLetterTopic: `projects/${ptk.projectId}/topics/dead`,
      maxDeliveryAttempts: 100,
    };
    await ptk.pubsub.createSubscription('refunds', 'billing-v2', { deadLetterPolicy });
    await ptk.subscribe('billing-v2', () => {}, { consumer: 'billing' });
    expect(await ptk.streams.skip('billing-v2', 's', 1)).toMatchObject({ kind: 'done' });
    expect(waitingKeys('dead')).toEqual(['payment']);
  });

  test('goes to dead-letters where connect may create that topic', async () => {
    const ptk = await connectedAnew();
    await block(ptk);
    expect(await ptk.streams.skip('billing', 's', 1)).toMatchObject({ kind: 'done' });
    expect(waitingKeys('dead-letters')).toEqual(['payment']);
  });

  test('by another process is stored where there is no dead-letter topic', async () => {
    const ptk = await connectedAnew();
    await block(ptk);
    const strict = await connected({ create: false });
    expect(await strict.streams.skip('billing', 's', 1)).toMatchObject({
      kind: 'done',
      status: { last: 1, parked: 0 },
    });
    expect(
      await strict.deadLetters.count({ consumer: 'billing', key: 'payment', reason: 'skipped' }),
    ).toBe(1);
  });

  test('needs no dead-letter topic if it has not arrived', async () => {
    const ptk = await connectedAnew({ create: false });
    const reset = () => ptk.streams.reset('billing', 's', { epoch: 1, to: 0 });
    await expect(reset()).rejects.toThrow('does not know the consumer billing');
    await createSubscription(ptk, 'billing');
    await reset();
    expect(await ptk.streams.skip('billing', 's', 1)).toMatchObject({
      kind: 'done',
      status: { last: 1 },
    });
  });
});
