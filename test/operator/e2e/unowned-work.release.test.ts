import { expect, test } from 'vitest';
import type { Finding } from '../../../src/cli/doctor/facts.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import '../../support/databases/database-under-test.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';

const title = 'Work without a subscription';
const unownedIn = async ({ json }: Stage, command: string): Promise<Finding[]> =>
  (await json(command))[command].findings.filter(({ what }: Finding) =>
    what.startsWith('stored work'),
  );

/**
 * Sets up a stopped subscription `billing` that left three things in the database: a scheduled
 * retry, a dead letter whose retry was requested, and a stream message that waits for its turn.
 */
async function stopped(agoMs = 20 * minute, meanwhile?: (stage: Stage) => Promise<unknown>) {
  const stage = await openStage(agoMs);
  const old = await stage.start();
  const subscribed = await old.subscribe(
    'billing',
    ({ key }) => (key === 'dead' ? deadLetter('refused', 'no') : retry({ delayMs: minute })),
    { topic: 'orders' },
  );
  await meanwhile?.(stage);
  await old.publish('orders', [
    { key: 'waits', text: 'waits' },
    { key: 'dead', text: 'dead' },
    { key: 'parked', text: 'parked', stream: 's' },
  ]);
  await old.settled();
  await subscribed.close();
  await old.deadLetters.retry({});
  await old.close();
  const ptk = await stage.start();
  await stage.catchUp();
  return { stage, ptk };
}

test('every tool reports the work of a deleted subscription, and a new subscription runs only that work', async () => {
  const { stage, ptk } = await stopped();
  await ptk.subscribe('invoices', () => {}, { topic: 'orders' });
  expect(await unownedIn(stage, 'doctor')).toEqual([]);
  await ptk.pubsub.subscription('billing').delete();

  const [finding] = await unownedIn(stage, 'doctor');
  expect(finding).toMatchObject({
    level: 'error',
    consumer: 'billing',
    command: 'npx pubsub-toolkit consumer remove --yes billing',
    why: expect.stringMatching(/deleted.*stored retries, .*dead letters, parked messages/),
  });
  expect(await unownedIn(stage, 'status')).toEqual([finding]);
  expect([(await stage.cli('doctor')).code, (await stage.cli('status')).code]).toEqual([1, 1]);
  const text = (await stage.page('')).texts('main').join();
  expect(text).toContain(title);
  const command = finding?.otherCommands?.find(
    ({ action }) => action === 'create it again',
  )?.command;
  expect(text).toContain(command);

  const [, name = '', topic = '', filter = ''] =
    /create (\S+) --topic=(\S+) --message-filter=(\S+)/.exec(command ?? '') ?? [];
  await ptk.pubsub.topic(topic).createSubscription(name, { filter });
  await stage.beforeFix();
  await ptk.subscribe(name, stage.charge, { consumer: 'billing' });
  await ptk.publish('orders', { key: 'new', text: 'new' });
  await ptk.settled();
  await expect.poll(() => stage.effects.toSorted()).toEqual(['dead', 'parked', 'waits']);
  expect(await unownedIn(stage, 'doctor')).toEqual([]);
});

test('work that a successor will take over is not reported', async () => {
  const { stage, ptk } = await stopped(2 * minute);
  await (
    await ptk.subscribe('invoices', () => {}, { topic: 'orders', consumer: 'billing' })
  ).close();
  await ptk.pubsub.subscription('billing').delete();
  expect(await unownedIn(stage, 'doctor')).toEqual([]);
  await ptk.pubsub.subscription('invoices').delete();
  expect(await unownedIn(stage, 'doctor')).toHaveLength(1);
});

test('a successor that has not taken over overdue work is reported', async () => {
  const { stage, ptk } = await stopped();
  await (
    await ptk.subscribe('invoices', () => {}, { topic: 'orders', consumer: 'billing' })
  ).close();
  expect(await unownedIn(stage, 'doctor')).toEqual([]);
  await ptk.pubsub.subscription('billing').delete();
  expect(await unownedIn(stage, 'doctor')).toMatchObject([
    {
      why: expect.stringContaining('"invoices" has not taken over'),
      command: 'npx pubsub-toolkit status',
    },
  ]);
});

test('the work of a subscription that has another consumer now is reported', async () => {
  // In a rolling deployment, the former consumer stores its work after the new one has started.
  const { stage, ptk } = await stopped(20 * minute, async ({ start }) =>
    (await (await start()).subscribe('billing', () => {}, { consumer: 'invoices' })).pause(),
  );
  await ptk.settled();
  expect(await unownedIn(stage, 'doctor')).toMatchObject([
    { consumer: 'billing', why: expect.stringContaining('now has the consumer "invoices"') },
  ]);
});

test('a receiver whose subscription has another name in Pub/Sub owns its retries', async () => {
  const { stage, ptk } = await stopped();
  await ptk.pubsub.subscription('billing').delete();
  await ptk.receive('billing', () => retry({ delayMs: minute }));
  await ptk.tick();
  expect(await unownedIn(stage, 'doctor')).toEqual([]);
});
