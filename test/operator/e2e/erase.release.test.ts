import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { collected } from '../../support/data/collected.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { minute } from '../../support/setups/incident-setup.ts';
import { until } from '../../support/time/until.ts';
import {
  control,
  day,
  erasing,
  failing,
  large,
  marked,
  openErasing,
  secret,
  subscribeAll,
} from '../support/erase-setup.ts';
import { placesWith, rawRecordsOf, recordsWith } from '../support/raw-database.ts';

const idsWith = async (ptk: Toolkit, marker: string) =>
  (await recordsWith(ptk, marker)).map(({ place, id }) => `${place} ${id}`).sort();
const letters = async (ptk: Toolkit) =>
  (await collected(ptk.deadLetters.list())).map(({ key, reason }) => `${key} ${reason}`);

test.each(['key', 'stream'] as const)(
  'erase --%s leaves the marker nowhere in the database, and other messages as they were',
  async (by) => {
    const stage = await openErasing(20 * minute);
    const ptk = await stage.start({ errorDetails: true });
    const ran: string[] = [];
    await subscribeAll(ptk, ran);
    await ptk.pubsub.createTopic('reminders');
    const { store } = storeOf(ptk, stage.time);
    for (const marker of [secret, control]) {
      const name = marker === secret ? 'gone' : 'kept';
      const named = (key: string) =>
        by === 'key' ? { key: name } : { key: `${name}-${key}`, stream: name };
      await ptk.publish(
        'orders',
        marked(marker, { key: `${name}-0`, stream: name, ...(by === 'key' && { key: name }) }),
      );
      await ptk.publish(
        'reminders',
        marked(marker, { ...named('a'), id: `${name}-a`, delayMs: 9 * day }),
      );
      const long = { ...named('b'), id: `${name}-b`, delayMs: 9 * day, text: large(marker) };
      await ptk.publish('reminders', marked(marker, long));
      await ptk.settled();
      const id = dedupIdOf({ consumer: 'done', key: by === 'key' ? name : `${name}-0` });
      const run = await store.records.get(id);
      if (run)
        await store.records.put(id, { ...run.record, result: `["${marker}"]` }, run.version, day);
      if (by === 'stream') continue;
      const recurring = { ...marked(marker, { key: name }), id: `${name}-c` };
      await ptk.delays.schedule('reminders', recurring, { everyMs: 9 * day });
      // These subscriptions make the toolkit store a message that has no stream, for example as a
      // retry or a dead letter.
      await ptk.subscribe(`${name}-waits`, () => retry({ delayMs: day }), { topic: name });
      await ptk.subscribe(`${name}-dead`, () => deadLetter('refused', marker), { topic: name });
      const backOff = { seconds: 600 };
      await ptk.pubsub.createSubscription(name, `${name}-nacks`, {
        retryPolicy: { minimumBackoff: backOff, maximumBackoff: backOff },
      });
      await ptk.subscribe(`${name}-nacks`, failing);
      await ptk.publish(name, marked(marker, { key: name, text: large(marker) }));
      await ptk.settled();
    }
    await ptk.close();
    const operator = await stage.start();
    await stage.catchUp();
    const planted = ['cursors', 'dead_letters', 'dedup', 'delays', 'outbox', 'parked', 'payloads'];
    expect(await placesWith(operator, secret)).toEqual(expect.arrayContaining(planted));
    const [before, kept] = [await rawRecordsOf(operator), await recordsWith(operator, control)];

    const preview = await stage.erase(`--${by}`, 'gone');
    expect(preview).toMatchObject({ isPreview: true, counts: { deadLetters: expect.any(Number) } });
    expect(await rawRecordsOf(operator)).toEqual(before);

    const erased = await stage.erase(`--${by}`, 'gone', '--yes');
    expect(erased).toMatchObject({
      isPreview: false,
      left: [],
      counts: { parked: preview.counts.parked },
    });
    expect(await idsWith(operator, secret)).toEqual([]);
    expect(await recordsWith(operator, control)).toEqual(kept);
    const again = await stage.cli('erase', `--${by}`, 'gone', '--yes');
    expect(again).toEqual({
      code: 0,
      text: expect.stringMatching(/holds no body.*Pub\/Sub's backlog/s),
    });
  },
);

test('a blocked stream continues without the erased message, and a redelivery runs nothing twice', async () => {
  const stage = await openErasing(0);
  const ptk = await stage.start({ errorDetails: true });
  const ran: string[] = [];
  await ptk.subscribe(
    'crm',
    (message) => (message.key === 'b' ? failing(message) : void ran.push(message.key)),
    {
      topic: 'orders',
      retry: { attempts: 1 },
    },
  );
  await ptk.pubsub.createSubscription('orders', 'copies');
  for (const key of ['a', 'b', 'c'])
    await ptk.publish('orders', marked(key === 'c' ? control : secret, { key, stream: 's' }));
  await ptk.publish('orders', marked(secret, { key: 'd' }));
  await ptk.settled();
  for (const key of ['a', 'b', 'd']) await stage.erase('--key', key, '--yes');
  await until('the rest of the stream', () => ran.includes('c'));

  for (const { message } of stage.emulator.pubsub.messages(
    `projects/${ptk.projectId}/subscriptions/copies`,
  ))
    await ptk.pubsub
      .topic('orders')
      .publishMessage({ data: Buffer.from(message.data), attributes: message.attributes });
  await ptk.publish('orders', marked(secret, { key: 'a', stream: 's' }));
  await ptk.settled();
  expect([ran.toSorted(), await letters(ptk), await idsWith(ptk, secret)]).toEqual([
    ['a', 'c', 'd'],
    [],
    [],
  ]);
  expect(await ptk.streams.status('crm', 's')).toMatchObject({ state: 'idle', last: 3, parked: 0 });
});

test('more parked messages than a page holds are erased in every origin and topic, and none runs', async () => {
  const stage = await openErasing(0);
  const [ptk, other] = [await stage.start(), await stage.startElsewhere()];
  stage.provider.isDown = true;
  for (const topic of ['orders', 'invoices'])
    await ptk.subscribe(topic, stage.charge, { retry: { attempts: 1 } });
  const many = Array.from({ length: 230 }, (_, at) =>
    marked(secret, { key: `k${at}`, stream: 'ann' }),
  );
  await ptk.publish('orders', many);
  await ptk.settled();
  await ptk.publish('invoices', marked(secret, { key: 'i', stream: 'ann' }));
  await other.publish('orders', marked(secret, { key: 'o', stream: 'ann' }));
  await ptk.publish(
    'orders',
    ['ann@example.com', 'anna'].map((stream) => marked(control, { key: stream, stream })),
  );
  await ptk.settled();
  stage.provider.isDown = false;

  expect(await stage.erase('--stream', 'ann', '--yes')).toMatchObject({
    counts: { parked: 232 },
    streams: ['ann', 'ann@invoices'],
  });
  await expect.poll(() => storedIn(ptk, 'parked').count()).toBe(2);
  await ptk.publish('orders', { stream: 'ann', text: 'next' });
  await other.publish('orders', { stream: 'ann', text: 'next' });
  await ptk.settled();
  expect([stage.effects, await idsWith(ptk, secret)]).toEqual([['next', 'next'], []]);
});

test.each(['shared', 'separate'] as const)(
  'with %s databases, a filtered subscriber passes an erased delayed message and an unpublished one',
  async (databases) => {
    const stage = await openErasing(0, databases);
    const ptk = await stage.start({ relay: false });
    await ptk.pubsub.createTopic('orders');
    await ptk.pubsub.createSubscription('orders', 'crm', { filter: 'attributes.kind = "order"' });
    await ptk.subscribe('crm', stage.charge);
    const publisher = await stage.startPublisher();
    const message = (key: string, more = {}) => ({
      key,
      stream: 's',
      text: key,
      attributes: { kind: 'order', note: secret },
      ...more,
    });
    await publisher.publish('orders', message('first'));
    await publisher.publish('orders', message('delayed', { delayMs: day }));
    await publisher.flush();
    await publisher.close();
    const dying = await stage.startPublisher({ relay: false });
    await userData(dying, stage.publishesOnPostgres).transaction((transaction) =>
      dying.publish('orders', message('pending'), { transaction }),
    );
    await dying.close();

    const erase = erasing(stage, stage.atPublisher);
    expect(await erase('--key', 'pending', '--yes')).toMatchObject({
      left: [],
      counts: { outbox: 1 },
    });
    await expect.poll(() => storedIn(ptk, 'parked').count()).toBe(1);
    expect((await recordsWith(ptk, secret)).filter(({ place }) => place === 'parked')).toEqual([]);
    expect(await erase('--key', 'delayed', '--yes')).toMatchObject({
      left: [],
      counts: { delays: 1 },
    });
    const next = await stage.startPublisher();
    await next.publish('orders', message('last'));
    await until('the last message', () => stage.effects.includes('last'));
    await stage.time.advance(2 * day);
    await ptk.settled();
    expect([stage.effects, await letters(ptk)]).toEqual([['first', 'last'], []]);
  },
);

test('subscriptions that never get an erased message do not wait for it', async () => {
  const stage = await openErasing(20 * minute);
  const ptk = await stage.start();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'filtered', { filter: 'NOT attributes:note' });
  await ptk.subscribe('filtered', stage.charge);
  await stage.time.advance(minute);
  await ptk.publish('orders', marked(secret, { key: 'a', stream: 's' }));
  await ptk.flush();
  await stage.time.advance(5 * minute);
  await ptk.subscribe('later', stage.charge, { topic: 'orders' });
  await stage.erase('--key', 'a', '--yes');
  await ptk.publish('orders', { stream: 's', text: 'next' });
  await ptk.settled();
  expect(stage.effects).toEqual(['next', 'next']);
});

test('the next message of an ordering key runs once the retry ahead of it is erased', async () => {
  const stage = await openErasing(0);
  const ptk = await stage.start();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { enableMessageOrdering: true });
  await ptk.subscribe('crm', (message) =>
    message.key === 'a' ? retry({ delayMs: day }) : stage.charge(message),
  );
  for (const key of ['a', 'b', 'c'])
    await ptk.publish('orders', { key, text: key, orderingKey: 'k' });
  await ptk.settled();
  expect(await storedIn(ptk, 'retries').count()).toBe(3);
  await stage.erase('--key', 'a', '--yes');
  await expect.poll(() => stage.effects).toEqual(['b', 'c']);
});

test.each([
  ['without a stream', {}],
  ['in a stream', { stream: 's' }],
])('a message that runs %s is left, and erased by a repetition', async (_, more) => {
  const stage = await openErasing(0);
  const ptk = await stage.start({ errorDetails: true });
  const end = Promise.withResolvers<void>();
  let runs = 0;
  await ptk.subscribe(
    'orders',
    async (message) => {
      if (++runs === 1) return retry({ delayMs: 1 });
      await end.promise;
      return failing(message);
    },
    { retry: { attempts: 1 } },
  );
  await ptk.publish('orders', marked(secret, { key: 'a', ...more }));
  await ptk.settled();
  await stage.beforeFix();
  await until('the second run', () => runs === 2);

  const { code, text } = await stage.cli('erase', '--key', 'a', '--yes').finally(end.resolve);
  expect([code, text]).toEqual([
    1,
    expect.stringMatching(/run this command again.*a worker is using it/s),
  ]);
  await ptk.settled();
  expect(await stage.erase('--key', 'a', '--yes')).toMatchObject({ left: [] });
  await ptk.settled();
  expect([runs, await idsWith(ptk, secret)]).toEqual([2, []]);
});

test('large bodies that have outlived a retry and a dead letter are erased, however old', async () => {
  const stage = await openErasing(120 * minute);
  const ptk = await stage.start();
  await ptk.subscribe('dead', () => deadLetter('refused', 'no'), { topic: 'orders' });
  const seen = new Set<string>();
  await ptk.subscribe(
    'waits',
    ({ key }) => {
      if (seen.has(key)) return;
      seen.add(key);
      return retry({ delayMs: 1_000 });
    },
    { topic: 'orders' },
  );
  const leave = async (key: string) => {
    await ptk.publish('orders', { key, text: large(secret) });
    await ptk.settled();
    const restoreBodies = await storedIn(ptk, 'payloads').snapshot();
    await ptk.deadLetters.discard({ key });
    await stage.time.advance(2_000);
    await ptk.settled();
    await restoreBodies();
  };
  await leave('old');
  await stage.time.advance(115 * minute);
  await leave('new');
  expect(await placesWith(ptk, secret)).toEqual(['payloads']);
  expect(await stage.erase('--key', 'new', '--yes')).toMatchObject({ counts: { payloads: 4 } });
  expect(await idsWith(ptk, secret)).toEqual([]);
});

test("a key from the consumer's key rule finds the stored message", async () => {
  const stage = await openErasing(0);
  const ptk = await stage.start();
  await ptk.subscribe('orders', () => retry({ delayMs: day }), {
    key: ({ attributes }) => attributes.order,
  });
  await ptk.publish('orders', [
    marked(secret, { attributes: { order: '17' } }),
    marked(control, { attributes: { order: '18' } }),
  ]);
  await ptk.settled();
  await stage.erase('--key', '17', '--yes');
  expect([await placesWith(ptk, secret), await placesWith(ptk, control)]).toEqual([
    [],
    ['retries'],
  ]);
});

test('messages for a topic that was deleted are erased', async () => {
  const stage = await openErasing(0);
  const old = await stage.start({ relay: false });
  await old.publish('orders', marked(secret, { key: 'a', stream: 's', delayMs: day }));
  await userData(old).transaction((transaction) =>
    old.publish('orders', [marked(secret, { key: 'b', stream: 's' })], { transaction }),
  );
  await old.close();
  const ptk = await stage.start({ relay: false });
  await ptk.pubsub.topic('orders').delete();
  expect(await placesWith(ptk, secret)).toEqual(expect.arrayContaining(['delays', 'outbox']));
  expect(await stage.erase('--stream', 's', '--yes')).toMatchObject({ left: [] });
  expect(await idsWith(ptk, secret)).toEqual([]);
});

test('a message that its topic has rejected is erased, and is no problem afterwards', async () => {
  const stage = await openErasing(0);
  const ptk = await stage.start({ relay: false });
  await userData(ptk).transaction((transaction) =>
    ptk.publish('orders', [marked(secret, { key: 'a', stream: 's' })], { transaction }),
  );
  await ptk.close();
  const operator = await stage.start({ relay: false });
  const { streams } = storeOf(operator, stage.time).store;
  for (const pending of await streams.pending('s', 1))
    await streams.note(pending, { state: 'dead' });
  expect((await stage.cli('status')).code).toBe(1);
  await stage.erase('--key', 'a', '--yes');
  expect([await idsWith(operator, secret), (await stage.cli('status')).code]).toEqual([[], 0]);
});

// Firestore only: Postgres does not support the `compact` mode of numbering a stream.
if (onFirestore)
  test('a message that a compact counter carries is erased', async () => {
    const stage = await openErasing(0);
    const ptk = await stage.start({ numbering: 'compact' });
    await ptk.pubsub.createTopic('orders');
    await ptk.publish('orders', marked(control, { key: 'warm', stream: 'other' }));
    await ptk.publish('orders', marked(secret, { key: 'a', stream: 's' }));
    expect(await placesWith(ptk, secret)).toContain('streams');
    await stage.cli('erase', '--key', 'a', '--yes');
    expect(await idsWith(ptk, secret)).toEqual([]);
  });

test.each([
  [[]],
  [['--key', 'a', '--stream', 's']],
  [['--key', 'a', '--key', 'b']],
  [['--stream', '']],
])('erase %j is a usage error', async (args) => {
  const stage = await openErasing(0);
  await expect(stage.cli('erase', '--yes', ...args)).rejects.toMatchObject({ code: 'USAGE' });
});
