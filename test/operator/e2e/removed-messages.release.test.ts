import { expect, onTestFinished, test } from 'vitest';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { createSubscription } from '../../support/setups/connected.ts';
import { minute } from '../../support/setups/incident-setup.ts';
import { control, day, marked, openErasing, secret } from '../support/erase-setup.ts';
import { placesWith } from '../support/raw-database.ts';

/**
 * Sets up a subscription that retains acked messages. Until the test calls `recover`, the handler
 * dead-letters keys that start with `declined`, and postpones keys that start with `waits`.
 */
async function openRetaining(settings: object = {}) {
  const stage = await openErasing(10 * minute);
  const [ptk, operator] = [await stage.start(), await stage.start()];
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { retainAckedMessages: true, ...settings });
  const ran: string[] = [];
  let hasBug = true;
  const worker = await ptk.subscribe('crm', (message) => {
    if (hasBug && message.key.startsWith('declined')) return deadLetter('declined');
    if (hasBug && message.key.startsWith('waits')) return retry({ delayMs: day });
    return void ran.push(`${message.key} ${message.text()}`);
  });
  const from = new Date(stage.time.nowMs());
  await stage.advance(minute);
  const settling = (work: Promise<unknown>) => work.then(() => ptk.settled());
  return {
    ...stage,
    ptk,
    operator,
    worker,
    ran,
    recover() {
      hasBug = false;
      ran.length = 0;
    },
    async publish(...messages: object[]) {
      for (const message of messages) await settling(ptk.publish('orders', message as never));
    },
    seek: () => settling(ptk.pubsub.subscription('crm').seek(from)),
    async replay() {
      await stage.beforeFix();
      await settling(ptk.subscriptions.replay('crm', { from }));
    },
  };
}

test('discarded messages and their copies stay discarded, and the originals of conflicts are replayed', async () => {
  const { ptk, operator, publish, advance, recover, seek, replay, ran } = await openRetaining();
  await publish({ key: 'declined', text: 'a' }, { key: 'reused', text: 'first' });
  await advance(1_000);
  await publish(
    { key: 'declined', text: 'a' },
    { key: 'reused', text: 'second' },
    { key: 'declined-in-stream', stream: 's', text: 'a' },
    { key: 'reused', stream: 's', text: 'third' },
    { key: 'next', stream: 's', text: 'a' },
  );
  expect(await operator.deadLetters.discard({ subscription: 'crm' })).toBe(4);
  recover();
  await seek();
  expect([ran, await ptk.deadLetters.count()]).toEqual([[], 0]);
  await replay();
  expect([ran.sort(), await ptk.deadLetters.count()]).toEqual([['next a', 'reused first'], 0]);
});

test('a message that is published again runs, before or directly after the discard', async () => {
  const { ptk, worker, publish, advance, recover, ran } = await openRetaining();
  await publish({ key: 'declined-1', text: 'a' });
  await advance(1_000);
  await publish({ key: 'declined-2', text: 'a' });
  worker.pause();
  recover();
  await publish({ key: 'declined-1', text: 'a' });
  await ptk.deadLetters.discard({ key: 'declined-2' });
  await publish({ key: 'declined-2', text: 'a' });
  await advance(minute);
  await ptk.deadLetters.discard({ key: 'declined-1' });
  worker.resume();
  await advance(minute);
  await ptk.settled();
  expect(ran.sort()).toEqual(['declined-1 a', 'declined-2 a']);
});

test.each(['stream', 'orderingKey'])(
  'no seek or replay revives an erased %s, and its new messages run',
  async (field) => {
    const { ptk, publish, erase, recover, seek, replay, ran } = await openRetaining({
      enableMessageOrdering: field === 'orderingKey',
    });
    await publish(
      ...['done', 'declined', 'waits', 'queued'].map((key) =>
        marked(secret, { key, [field]: 'c7' }),
      ),
      marked(control, { key: 'other', [field]: 'c7@example.com' }),
    );
    const later = { key: 'later', delayMs: day, stream: 'c7', [field]: 'c7' };
    await ptk.publish('orders', marked(secret, later));
    await erase('--stream', 'c7', '--yes');
    recover();
    await publish({ key: 'new', text: 'a', [field]: 'c7' });
    await seek();
    expect(ran.splice(0)).toEqual(['new a']);
    await replay();
    expect(ran.sort()).toEqual(['new a', `other ${control}`]);
    expect(await placesWith(ptk, secret)).toEqual([]);
  },
);

test('erase tells the messages of its last moment from those that follow it', async () => {
  const { publish, catchUp, cli, recover, seek, ran } = await openRetaining();
  await catchUp();
  await publish({ key: 'declined', text: 'old' });
  expect((await cli('erase', '--key', 'declined', '--yes')).code).toBe(0);
  recover();
  await seek();
  await publish({ key: 'declined', text: 'new' });
  expect(ran).toEqual(['declined new']);
});

test('erase reaches a stream message that waits in memory behind a running handler', async () => {
  const { start, catchUp, json } = await openErasing(minute);
  const logged: string[] = [];
  const ptk = await start({ log: { ...silentLog, info: (_, text) => void logged.push(text) } });
  await createSubscription(ptk, 'crm', 'orders');
  for (const key of ['slow', 'erased', 'next'])
    await ptk.publish('orders', { key, stream: 's', text: 'a' });
  // When this message runs, the earlier messages have arrived.
  await ptk.publish('orders', { key: 'last', text: 'a' });
  await catchUp();
  const ran: string[] = [];
  const slow = Promise.withResolvers<void>();
  onTestFinished(() => slow.resolve());
  await ptk.subscribe(
    'crm',
    async ({ key }) => {
      ran.push(key);
      if (key === 'slow') await slow.promise;
    },
    { fifo: { holdMs: 30_000 } },
  );
  await expect.poll(() => ran.toSorted()).toEqual(['last', 'slow']);
  expect((await json('erase', '--key', 'erased', '--yes')).erase.counts.parked).toBe(0);
  await expect.poll(() => logged).toContain('erased or discarded message dropped');
  slow.resolve();
  await ptk.settled();
  expect(ran.slice(2)).toEqual(['next']);
});

test('a replayed sender revives neither a discarded nor an erased message', async () => {
  const { ptk, time, advance, erase, beforeFix, recover, ran } = await openRetaining();
  await ptk.pubsub.createTopic('carts');
  await ptk.pubsub.createSubscription('carts', 'checkout', { retainAckedMessages: true });
  let runs = 0;
  await ptk.subscribe(
    'checkout',
    async (_, { send }) => {
      await send({ topic: 'orders', key: 'declined', text: `run ${++runs}` });
      await send({ topic: 'orders', key: 'waits', text: 'a' });
      await send({ topic: 'orders', key: 'later', text: secret, delayMs: day });
    },
    { transaction: true },
  );
  const from = time.nowMs();
  await ptk.publish('carts', { text: 'a' });
  await advance(minute);
  await ptk.settled();
  await ptk.deadLetters.discard({ key: 'declined' });
  for (const key of ['waits', 'later']) await erase('--key', key, '--yes');
  recover();
  await beforeFix();
  await ptk.subscriptions.replay('checkout', { from });
  await ptk.settled();
  expect([runs, ran, await placesWith(ptk, secret)]).toEqual([2, [], []]);
});

test('a replay does not run a second copy of a discarded stream message', async () => {
  const { ptk, publish, advance, recover, replay, ran } = await openRetaining();
  const seen: Record<string, string>[] = [];
  await ptk.subscribe('audit', ({ attributes }) => void seen.push(attributes), { topic: 'orders' });
  await publish(...['1', 'declined', '3'].map((key) => ({ key, stream: 's', text: 'a' })));
  await advance(5_000);
  await ptk.pubsub
    .topic('orders')
    .publishMessage({ data: Buffer.from('a'), attributes: { ...seen[1] } });
  await ptk.settled();
  await advance(minute);
  await ptk.deadLetters.discard({ key: 'declined' });
  recover();
  await replay();
  expect(ran).toEqual(['1 a', '3 a']);
});

test('erasing an ordering key removes the error details of its discarded messages', async () => {
  const { ptk, publish, erase } = await openRetaining();
  await ptk.pubsub.createSubscription('orders', 'ordered', { enableMessageOrdering: true });
  await ptk.subscribe('ordered', () => Promise.reject(new Error(secret)), {
    retry: { attempts: 1 },
    errorDetails: true,
  });
  await publish({ key: 'k', orderingKey: 'c7', text: 'a' });
  await ptk.deadLetters.discard({ key: 'k' });
  expect(await placesWith(ptk, secret)).not.toEqual([]);
  await erase('--stream', 'c7', '--yes');
  expect(await placesWith(ptk, secret)).toEqual([]);
});

/**
 * Publishes each of `texts` under the key `invoice`. Each fails its only attempt, and then the
 * handler is fixed.
 */
async function openExhausted(...texts: string[]) {
  const stage = await openErasing(10 * minute);
  const ptk = await stage.start();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { retainAckedMessages: true });
  const from = new Date(stage.time.nowMs());
  const ran: string[] = [];
  let hasBug = true;
  await ptk.subscribe(
    'crm',
    (message) => {
      if (hasBug) throw new Error('down');
      ran.push(message.text());
    },
    { retry: { attempts: 1 } },
  );
  const publish = async (text: string) => {
    await stage.advance(minute);
    await ptk.publish('orders', { key: 'invoice', text });
    await ptk.settled();
  };
  for (const text of texts) await publish(text);
  await stage.advance(minute);
  hasBug = false;
  return {
    ptk,
    ran,
    publish,
    async discard(text: string) {
      for await (const { id, message } of ptk.deadLetters.list())
        if (message.text() === text) return expect(await ptk.deadLetters.discard({ id })).toBe(1);
      throw new Error(`no dead letter has the text ${text}`);
    },
    async seek() {
      await ptk.pubsub.subscription('crm').seek(from);
      await ptk.settled();
    },
  };
}

test('after a discard, a new publish runs although its key has used all attempts, and a seek runs nothing', async () => {
  const { ptk, ran, publish, discard, seek } = await openExhausted('a');
  await discard('a');
  await seek();
  expect(ran).toEqual([]);
  await publish('a');
  expect([ran, await ptk.deadLetters.count()]).toEqual([['a'], 0]);
});

test('a discard gives no attempt to another dead letter of its key', async () => {
  const { ptk, ran, publish, discard, seek } = await openExhausted('a', 'corrected');
  await discard('a');
  await seek();
  expect([ran, await ptk.deadLetters.count()]).toEqual([[], 1]);
  await discard('corrected');
  await publish('corrected');
  expect(ran).toEqual(['corrected']);
});
