import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { messageIdKey, payloadKey } from '../../../src/entry/keys.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';
import { acceptNew } from '../support/redrive-command.ts';

const { connectedAnew, environment, waitingKeys, backlog } = connections();

/** A consumer of `orders` that fails for the texts in `failing`, and records the others. */
async function consumer(ptk: Toolkit, name: string, options: object = {}, failing: string[] = []) {
  const state = { failing, handled: [] as string[] };
  await ptk.subscribe(
    name,
    (message) => {
      const { text } = message.json() as { text: string };
      if (state.failing.includes(text)) throw new Error('planned');
      state.handled.push(text);
    },
    { topic: 'orders', ...options },
  );
  return state;
}

const givesUp = { retry: { attempts: 1 }, fifo: { onPoison: 'deadLetter' } };

/** Publishes as a program without the toolkit does. */
const publishPlain = (ptk: Toolkit, text: string, attributes: Record<string, string> = {}) =>
  ptk.pubsub.topic('orders').publishMessage({ json: { text }, attributes });

const numbered = (seq: number) => ({ 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': `${seq}` });

const republish = (subscription: string, ...flags: string[]) =>
  acceptNew(environment(), subscription, '--topic', 'orders', ...flags);

async function redriveOne(ptk: Toolkit, subscription = 'dead-letters') {
  expect(await republish(subscription, '--limit', '1', '--consumer', 'billing')).toContain(
    '"accepted":1',
  );
  await ptk.settled();
}

const byText = { key: payloadKey('$.text') };
test.each([
  ['has no key', {}, {}, {}],
  ['has no key, and its own consumer has a key rule', {}, byText, {}],
  [
    'has a key, and the other consumer uses the id',
    { 'ptk-key': 'k' },
    {},
    { key: messageIdKey() },
  ],
  [
    'was forwarded from another topic, and the other consumer uses the id',
    { 'ptk-key': 'k', 'ptk-origin-id': '0' },
    {},
    { key: messageIdKey() },
  ],
])(
  'two redrives are duplicates to another consumer if the message %s',
  async (_, attributes, own, other) => {
    const ptk = await connectedAnew();
    const billing = await consumer(ptk, 'billing', { ...givesUp, ...own }, ['a']);
    const mail = await consumer(ptk, 'mail', other);
    await publishPlain(ptk, 'a', attributes);
    await ptk.settled();
    await redriveOne(ptk);
    billing.failing = [];
    await redriveOne(ptk);
    expect([billing.handled, mail.handled]).toEqual([['a'], ['a']]);
  },
);

test('a consumer that never received the message handles its redrive', async () => {
  const ptk = await connectedAnew();
  await consumer(ptk, 'billing', givesUp, ['a']);
  await publishPlain(ptk, 'a');
  await ptk.settled();
  const successor = await consumer(ptk, 'successor');
  await redriveOne(ptk);
  expect(successor.handled).toEqual(['a']);
});

test("a redrive of a message without a key that Pub/Sub's policy forwarded is a duplicate to another consumer", async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'forwarded');
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'billing', {
    deadLetterPolicy: {
      deadLetterTopic: `projects/${ptk.projectId}/topics/forwarded`,
      maxDeliveryAttempts: 5,
    },
    retryPolicy: { minimumBackoff: { nanos: 1e6 }, maximumBackoff: { nanos: 1e6 } },
  });
  // Like a service that stores no retries, this layer records its failures and nacks.
  const parts = { system, log: silentLog };
  const { records } = storeOf(ptk, system.clock).store;
  const busy = startPull({
    ...parts,
    subscription: ptk.pubsub.subscription('billing'),
    deadLetters: { publish: () => expect.unreachable() },
    handle: createDedup({ ...parts, consumer: 'billing', store: records })(() =>
      Promise.reject(new Error('planned')),
    ),
  });
  const mail = await consumer(ptk, 'mail');
  await Promise.all([publishPlain(ptk, 'a'), publishPlain(ptk, 'b')]);
  await expect.poll(() => waitingKeys('forwarded')).toEqual([undefined, undefined]);
  await busy.close();
  const billing = await consumer(ptk, 'billing');
  await republish('forwarded', '--limit', '2');
  await ptk.settled();
  expect([billing.handled.sort(), mail.handled.sort()]).toEqual([
    ['a', 'b'],
    ['a', 'b'],
  ]);
});

test.each([
  ['has keys', (seq: number) => ({ ...numbered(seq), 'ptk-key': `k${seq}` })],
  ['has no keys', numbered],
])(
  'a redrive without a sequence number keeps the order of a blocked consumer whose stream %s',
  async (_, attributesOf) => {
    const ptk = await connectedAnew();
    const billing = await consumer(ptk, 'billing', givesUp, ['b']);
    const mail = await consumer(ptk, 'mail', { retry: { attempts: 1 } }, ['a']);
    const audit = await consumer(ptk, 'audit');
    for (const [index, text] of ['a', 'b', 'c'].entries())
      await publishPlain(ptk, text, attributesOf(index + 1));
    await expect.poll(() => billing.handled).toEqual(['a', 'c']);
    await expect.poll(() => ptk.streams.status('mail', 's')).toMatchObject({ state: 'blocked' });
    billing.failing = [];
    await republish('dead-letters', '--limit', '1', '--consumer', 'billing');
    await expect.poll(() => billing.handled).toEqual(['a', 'c', 'b']);
    await expect.poll(() => backlog('mail') + backlog('audit')).toBe(0);
    mail.failing = [];
    await ptk.streams.resume('mail', 's');
    await ptk.settled();
    expect([mail.handled, audit.handled]).toEqual([
      ['a', 'b', 'c'],
      ['a', 'b', 'c'],
    ]);
    expect(waitingKeys('dead-letters')).toEqual([]);
  },
);

test('a redrive without a sequence number is a duplicate in the compact stream of another consumer', async () => {
  const ptk = await connectedAnew();
  const billing = await consumer(ptk, 'billing', givesUp, ['a']);
  const mail = await consumer(ptk, 'mail');
  await publishPlain(ptk, 'a', { ...numbered(1), 'ptk-key': 'a', 'ptk-numbered-once': 'true' });
  await ptk.settled();
  billing.failing = [];
  await redriveOne(ptk);
  expect([billing.handled, mail.handled]).toEqual([['a'], ['a']]);
});

test("a handler that copies a redriven message's attributes publishes separate messages", async () => {
  const ptk = await connectedAnew();
  const items: string[] = [];
  await ptk.subscribe('items', ({ key }) => void items.push(key));
  let isFixed = false;
  const split = async ({ attributes }: { attributes: Record<string, string> }) => {
    if (!isFixed) throw new Error('planned');
    for (const key of ['x', 'y'])
      await ptk.pubsub
        .topic('items')
        .publishMessage({ json: {}, attributes: { ...attributes, 'ptk-key': key } });
  };
  await ptk.subscribe('billing', split, { topic: 'orders', retry: { attempts: 1 } });
  await publishPlain(ptk, 'a');
  await ptk.settled();
  isFixed = true;
  await redriveOne(ptk);
  expect(items.sort()).toEqual(['x', 'y']);
});

test('a consumer that began after a stream has ended handles a redrive without a sequence number', async () => {
  const ptk = await connectedAnew();
  await consumer(ptk, 'billing', givesUp, ['b']);
  for (const [index, text] of ['a', 'b'].entries())
    await publishPlain(ptk, text, numbered(index + 1));
  await ptk.settled();
  const successor = await consumer(ptk, 'successor');
  await redriveOne(ptk);
  await expect.poll(() => successor.handled).toEqual(['b']);
});
