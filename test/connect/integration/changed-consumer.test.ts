import { expect, inject, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { connectedRedis } from '../../support/databases/redis-client.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, emulator } = connections({ time: manualTime(Date.now()) });

const postpone = () => retry({ delayMs: 60_000 });
const refusal = (work: string) => ({
  code: 'INVALID_SETTINGS',
  message: expect.stringMatching(`whose ${work} would never run .* Set consumer: "crm"`),
});

/** Runs a worker on one message, and stops it. */
async function leave(ptk: Toolkit, handle: () => unknown, consumer = 'crm', stream?: string) {
  const worker = await ptk.subscribe('crm', handle, { consumer, retry: {} });
  await ptk.publish('crm', { key: consumer, text: consumer, stream });
  await ptk.settled();
  await worker.close();
  await emulator().time.advance(1_000);
}

test.each([
  ['stored retries', undefined],
  ['(stored retries|parked messages)', 'customer-4'],
])('a new consumer is refused until the former one has finished its %s', async (work, stream) => {
  const ptk = await connectedAnew();
  await leave(ptk, postpone, 'crm', stream);
  const { got, handle } = recorder();
  for (const connection of [ptk, await connected()])
    for (const start of [connection.subscribe, connection.receive] as Toolkit['subscribe'][])
      await expect(start('crm', handle, { consumer: 'new' })).rejects.toMatchObject(refusal(work));

  const former = await ptk.subscribe('crm', handle, { retry: {} });
  await emulator().time.advance(120_000);
  await ptk.settled();
  await former.close();
  expect(got).toEqual(['crm']);
  await ptk.subscribe('crm', handle, { consumer: 'new' });
});

test('a parked message or a requested retry holds a change back, and a dead letter does not', async () => {
  const ptk = await connectedAnew();
  await leave(ptk, () => deadLetter('refused', 'no'));
  await ptk.deadLetters.retry({ consumer: 'crm' });
  const change = () => ptk.subscribe('crm', () => {}, { consumer: 'new' });
  await expect(change()).rejects.toMatchObject(refusal('retries of dead letters'));

  const former = await ptk.subscribe('crm', () => deadLetter('refused', 'no'), {
    fifo: { holdMs: 0, startAt: 1 },
  });
  await ptk.settled();
  await (await change()).close();

  const attributes = { 'ptk-stream': 's', 'ptk-seq': '2', 'ptk-epoch': '1' };
  await ptk.pubsub.topic('crm').publishMessage({ data: Buffer.from('early'), attributes });
  await ptk.settled();
  await former.close();
  await expect(ptk.subscribe('crm', () => {}, { consumer: 'newer' })).rejects.toMatchObject(
    refusal('parked messages'),
  );
});

test('a subscription that is renamed with its consumer starts beside the work of the old one', async () => {
  const ptk = await connectedAnew();
  await leave(ptk, postpone);
  const { got, handle } = recorder();
  await ptk.subscribe('crm-sync', handle, { topic: 'crm', consumer: 'crm', retry: {} });
  await ptk.pubsub.subscription('crm').delete();
  await emulator().time.advance(20 * 60_000);
  await ptk.settled();
  expect(got).toEqual(['crm']);
});

test('if two consumers of a subscription have work, either may start', async () => {
  const ptk = await connectedAnew();
  const first = await ptk.subscribe('crm', postpone, { retry: {} });
  first.pause();
  await leave(ptk, postpone, 'new');
  first.resume();
  await ptk.publish('crm', { key: 'crm', text: '' });
  await ptk.settled();
  await first.close();
  for (const consumer of ['new', 'crm'])
    await (await ptk.subscribe('crm', postpone, { consumer, retry: {} })).close();
  await expect(ptk.subscribe('crm', postpone, { consumer: 'third' })).rejects.toThrow(
    /would never/,
  );
});

test('the work of a renamed subscription holds back a change of its successor', async () => {
  const ptk = await connectedAnew();
  await leave(ptk, postpone);
  const start = (consumer: string) =>
    ptk.subscribe('crm-sync', postpone, { topic: 'crm', consumer });
  const successor = await start('crm');
  // Waits for its registration.
  await ptk.settled();
  await successor.close();
  await ptk.pubsub.subscription('crm').delete();
  await expect(start('new')).rejects.toThrow(/stored retries .* consumer remove crm --force$/);
});

test('the error does not advise removing a consumer that another subscription uses', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('sibling', () => {}, { consumer: 'crm' });
  await leave(ptk, postpone);
  await expect(ptk.subscribe('crm', () => {}, { consumer: 'new' })).rejects.toThrow(/is done$/);
});

if (onFirestore)
  test('redis alone is refused for a subscription whose keys are in Firestore', {
    tags: 'redis',
  }, async () => {
    await leave(await connectedAnew(), () => {});
    const redis = await connectedRedis(inject('redisUrl'));
    onTestFinished(() => redis.destroy());
    await expect((await connected({ redis })).subscribe('crm', () => {})).rejects.toThrow(
      "Set store: 'two-tier' to keep them",
    );
    await (await connected({ redis })).subscribe('other', () => {});
    await (await connected({ redis, store: 'redis' })).subscribe('crm', () => {});
  });

const [inRedis, inTwoTiers] = [{ store: 'redis' }, { store: 'two-tier' }] as const;
const transactional = { transaction: true } as const;

test.for([
  ['only in Redis, and with another store', inRedis, {}, inTwoTiers, {}],
  ['only in Redis, and with transaction: true', inRedis, {}, inRedis, transactional],
  ['in the database, and with Redis alone', inTwoTiers, {}, inRedis, {}],
  ['in the database, and with Redis alone', inRedis, transactional, inRedis, {}],
] as const)(
  'keys are not left behind: %s (from %o, %o)',
  { tags: 'redis' },
  async ([cause, formerSettings, formerOptions, settings, options]) => {
    const redis = await connectedRedis(inject('redisUrl'));
    onTestFinished(() => redis.destroy());
    const moved = `${newKeyPrefix()}moved`;
    const former = await connectedAnew({ redis, ...formerSettings });
    const startFormer = () =>
      former.receive('crm', () => {}, { consumer: moved, ...formerOptions });
    for (const _ of [1, 2]) await (await startFormer()).close();
    const ptk = await connected({ redis, ...settings });
    const start = (consumer: string) => ptk.subscribe('erp', () => {}, { consumer, ...options });
    const { message } = await start(moved).catch((error) => error);
    expect(message).toContain(`has kept its keys ${cause}`);
    await (await start(`${moved}-fresh`)).close();

    expect(await redis.del(message.split('redis-cli -c DEL ')[1])).toBe(1);
    await start(moved);
    await expect(startFormer()).rejects.toThrow('has kept its keys');
  },
);
