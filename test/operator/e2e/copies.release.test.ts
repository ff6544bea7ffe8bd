/**
 * Tests of restored and copied databases. A test simulates a copy by stopping a database's
 * services, and then opening that database under another project id.
 */

import { Firestore } from '@google-cloud/firestore';
import { expect, inject, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { redrivePartsOf } from '../../../src/operator/dead-letters/run-redrive.ts';
import { wakeSubscription } from '../../../src/operator/subscriptions/wake-subscription.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { onFirestore, onPostgres } from '../../support/databases/database-under-test.ts';
import { schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';

const backlogOf = ({ emulator, projectId }: Stage) =>
  emulator.pubsub
    .messages(`projects/${projectId}/subscriptions/billing`)
    .map(({ message }) => Buffer.from(message.data).toString())
    .sort();

/** Starts a service of the project `staging` on the database of the test's original project. */
function startStaging(stage: Stage, options: ConnectOptions = {}) {
  const { projectId, emulator } = stage;
  const firestore = new Firestore({ projectId, host: emulator.firestore.address, ssl: false });
  onTestFinished(() => firestore.terminate());
  return stage.service({}, { projectId: 'staging', ...(onFirestore && { firestore }), ...options });
}

/**
 * Commits a message to the outbox without publishing it, so that only the outbox relay can publish
 * it.
 */
async function store(ptk: Toolkit, topic: string, key: string, more = {}) {
  const publish = (transaction: never) =>
    ptk.publish(topic, { key, text: key, ...more }, { transaction });
  if (onFirestore) return void (await ptk.firestore.runTransaction(publish as never));
  const client = await testPool().connect();
  await client.query('BEGIN');
  await publish(client as never);
  await client.query('COMMIT');
  client.release();
}

async function stoppedProduction() {
  const stage = await openStage(30 * minute);
  const production = await stage.service({}, { relay: false });
  await store(production, 'orders', 'plain');
  await store(production, 'orders', 'ordered', { stream: 'order-17' });
  await store(production, 'orders', 'later', { id: 'later', delayMs: 2 * minute });
  await production.close();
  await stage.advance(minute);
  return stage;
}

test("a copy holds the original's work and does its own, also after a restart", async () => {
  const stage = await stoppedProduction();
  await (await startStaging(stage)).close();
  const warnings: string[] = [];
  const warn = (_: object, text: string) => void warnings.push(text);
  const staging = await startStaging(stage, { log: { ...silentLog, warn, error: warn } });
  await store(staging, 'orders', 'own', { stream: 'order-17' });
  await stage.advance(3 * minute);
  await staging.settled();
  expect([stage.effects, backlogOf(stage)]).toEqual([['own'], []]);
  expect(await staging.delays.get('later')).toMatchObject({ state: 'pending' });
  expect(warnings).toEqual([expect.stringContaining(`--allow-project ${stage.projectId}`)]);
  await staging.close();
});

test('a later write of the other project shows that the database is shared', async () => {
  const stage = await stoppedProduction();
  await (await startStaging(stage)).close();
  await stage.advance(minute / 2);
  await (await stage.service({}, { relay: false })).close();
  const staging = await startStaging(stage);
  await staging.settled();
  expect(backlogOf(stage)).toEqual(['ordered', 'plain']);
  await staging.close();
});

test("a project's message for a topic of an idle project is relayed after a restart", async () => {
  const stage = await openStage(30 * minute);
  await (await stage.service()).close();
  await stage.advance(minute);
  const writer = await startStaging(stage, { relay: false });
  await store(writer, `projects/${stage.projectId}/topics/orders`, 'across');
  await writer.close();
  const relay = await startStaging(stage);
  await relay.settled();
  expect(backlogOf(stage)).toEqual(['across']);
  await relay.close();
});

// On Firestore, the project of a command also selects its database.
if (onPostgres) {
  test('relay holds the work until the fix that doctor names is run', async () => {
    const stage = await stoppedProduction();
    await stage.catchUp();
    const relay = (...more: string[]) => stage.cli('relay', '--once', '--project', 'ops', ...more);
    expect([(await relay()).code, backlogOf(stage)]).toEqual([1, []]);
    await expect(relay('--allow-project', 'typo')).rejects.toThrow(stage.projectId);
    const { text } = await stage.cli('doctor', '--project', 'ops');
    expect(text).not.toMatch(/^error +(delayed|outbox)/m);
    await stage.run(/`(npx [^`]*--allow-project[^`]*)`/.exec(text)?.[1] ?? 'false');
    expect(backlogOf(stage)).toEqual(['later', 'ordered', 'plain']);
  });

  test("a command on a copy neither redrives to the original's topic nor wakes its service", async () => {
    const stage = await openStage(30 * minute);
    const production = await stage.start();
    const endpoint = `http://${stage.emulator.pubsub.address}/unused`;
    await production.receive('billing', stage.charge, { topic: 'orders', endpoint });
    await production.close();
    const environment = { ...stage.environment, GOOGLE_CLOUD_PROJECT: 'staging' };
    const postgres = { url: inject('postgresUrl'), schema: schemaOf(stage.projectId) };
    const runtime = openRuntime(configOf('subscriptionsCommand', environment, { postgres }), {
      log: silentLog,
    });
    onTestFinished(() => runtime.close());
    const { sendNext } = await redrivePartsOf(runtime, 'billing', undefined);
    const topic = `projects/${stage.projectId}/topics/orders`;
    const message = { data: Buffer.from('x'), attributes: {}, orderingKey: '' };
    await expect(
      sendNext?.({ topic, message, stream: 'order-17', deadLetterId: 'a' }),
    ).rejects.toThrow('is held');
    const owner = { consumer: 'billing', subscription: 'billing' };
    await expect(wakeSubscription(runtime, runtime.delays, new Set(), owner)).rejects.toThrow(
      'is held',
    );
  });

  test('a central relay keeps serving services whose registrations lack a history', async () => {
    const stage = await stoppedProduction();
    await testPool().query(
      `update ${schemaOf(stage.projectId)}.services set record = (record::jsonb - 'history')::text`,
    );
    await stage.cli('relay', '--once', '--project', 'ops');
    expect(backlogOf(stage)).toEqual(['later', 'ordered', 'plain']);
  });

  test('a command does not take the project from the database', async () => {
    const stage = await stoppedProduction();
    await expect(
      runCli(['relay', '--once'], { ...stage.environment, GOOGLE_CLOUD_PROJECT: '' }, () => {}),
    ).rejects.toThrow('pass --project');
    expect(backlogOf(stage)).toEqual([]);
  });
}

test('after restored --seek, a dead letter runs only if it is retried or published again', async () => {
  const stage = await openStage(10 * minute);
  const ptk = await stage.start();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'billing', { retainAckedMessages: true });
  await ptk.subscribe('billing', () => deadLetter('declined'));
  await stage.advance(minute);
  for (const key of ['retried', 'resent']) await ptk.publish('orders', { key, text: key });
  await ptk.settled();
  await ptk.close();
  await stage.catchUp();
  await stage.cli('restored', '--yes', '--seek');
  expect(backlogOf(stage)).toEqual(['resent', 'retried']);

  const restarted = await stage.service();
  await restarted.settled();
  expect(stage.effects).toEqual([]);
  const reasons: string[] = [];
  for await (const { reason } of restarted.deadLetters.list()) reasons.push(reason);
  expect(reasons).toEqual(['declined', 'declined']);
  await restarted.deadLetters.retry({ key: 'retried' });
  await restarted.publish('orders', { key: 'resent', text: 'resent' });
  await restarted.settled();
  expect(stage.effects.toSorted()).toEqual(['resent', 'retried']);
});

test('restored --seek refuses a time after the backup, and needs no time', async () => {
  const stage = await openStage(120 * minute);
  const elsewhere = await stage.startElsewhere();
  await elsewhere.pubsub.createTopic('orders');
  await elsewhere.pubsub.createSubscription('orders', 'billing', { retainAckedMessages: true });
  const handleWith = async (ptk: Toolkit, key: string) => {
    await ptk.subscribe('billing', stage.charge);
    await ptk.publish('orders', { key, text: key });
    await ptk.settled();
    await ptk.close();
    await stage.advance(30 * minute);
  };
  await handleWith(elsewhere, 'before-first-use');
  await handleWith(await stage.start(), 'recorded');
  const whileStopped = new Date(stage.time.nowMs() - minute).toISOString();
  await handleWith(await stage.startElsewhere(), 'forgotten');
  const tooLate = new Date(stage.time.nowMs()).toISOString();
  await stage.catchUp();

  await expect(stage.cli('restored', '--yes', '--seek', tooLate)).rejects.toThrow(
    'after the backup',
  );
  expect(backlogOf(stage)).toEqual([]);
  expect(await stage.cli('restored', '--yes', '--seek', whileStopped)).toEqual({
    code: 0,
    text: expect.stringContaining('may be after the backup'),
  });
  expect(await stage.cli('restored', '--yes', '--seek')).toEqual({
    code: 0,
    text: expect.stringContaining('Earlier messages are not covered'),
  });
  expect(backlogOf(stage)).toEqual(['forgotten', 'recorded']);
});
