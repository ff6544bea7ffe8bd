/**
 * Tests what the commands and the console report for streams whose sequence numbers come from
 * another service's database.
 */

import { expect, test } from 'vitest';
import { seekCommandFor } from '../../../src/cli/doctor/fixes.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { queueOf } from '../../support/setups/connected.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';

const stream = 'order-17';
const textOf = async ({ page }: Stage, path: string) => (await page(path)).texts('main').join();

async function pass({ time }: Stage, service: Toolkit, minutes: number) {
  await service.settled();
  for (let step = 0; step < 4; step++) {
    await time.advance((minutes * minute) / 4);
    await service.settled();
  }
}

const publish = (from: Toolkit, text: string, more = {}) =>
  from.publish('orders', { stream, key: text, text, ...more });

/**
 * The attributes of a stream message from a publisher with its own database. `stamp` and `previous`
 * are the times at which this message and its predecessor were numbered, in seconds after `epoch`.
 */
function numbered(epoch: number, seq: number, key: string, stamp: number, previous: number) {
  const micros = (seconds: number) => (seconds === 0 ? 0 : (epoch + seconds * 1_000) * 1_000);
  return {
    'ptk-key': key,
    'ptk-stream': stream,
    'ptk-epoch': String(epoch),
    'ptk-seq': String(seq),
    'ptk-source': `o=shop0001 n=${seq} t=${micros(stamp)} p=${micros(previous)}`,
  };
}

const send = ({ pubsub }: Toolkit, text: string, attributes: Record<string, string>) =>
  pubsub.topic('orders').publishMessage({ data: Buffer.from(text), attributes });

test('a delayed message of another database is a healthy wait', async () => {
  const stage = await openStage(21 * minute);
  const [billing, shop] = [await stage.service(), await stage.startElsewhere()];
  await pass(stage, billing, 1);
  await publish(shop, 'placed');
  await billing.settled();
  expect((await billing.streams.status('billing', stream)).diagnosis).toMatchObject({
    summary: 'Every message that has arrived is done.',
    isPublisherUnseen: true,
  });
  expect(await textOf(stage, 'streams')).toMatch(/order-17.*billing.*done up to 1/s);
  await publish(shop, 'charge', { delayMs: 120 * minute });
  await publish(shop, 'ship');
  await pass(stage, billing, 20);
  const { diagnosis } = await billing.streams.status('billing', stream);
  expect(diagnosis).toMatchObject({ cause: 'announced-delay', level: 'waiting', sequence: 2 });
  expect(await billing.streams.blocked()).toEqual([]);
  expect((await stage.json('doctor')).doctor.findings).toEqual([]);
  expect(await stage.cli('streams', 'skip', stream, '--number', '2')).toMatchObject({ code: 1 });
});

test('every tool names the filter that splits a stream of another database', async () => {
  const stage = await openStage(21 * minute);
  const [billing, shop] = [await stage.start(), await stage.startElsewhere()];
  const filter = 'attributes.type = "<paid>"';
  const [topic] = await shop.pubsub.createTopic('orders');
  await topic.createSubscription('billing', { filter });
  await billing.subscribe('billing', stage.charge);
  await pass(stage, billing, 1);
  for (const type of ['placed', '<paid>']) await publish(shop, type, { attributes: { type } });
  await pass(stage, billing, 20);
  expect(await billing.streams.blocked()).toMatchObject([
    { diagnosis: { cause: 'filtered', filter, otherActions: [] } },
  ]);
  for (const text of [
    (await stage.cli('doctor')).text,
    (await stage.cli('status')).text,
    (await stage.cli('streams', 'status', stream)).text,
    await textOf(stage, `stream?stream=${stream}`),
  ]) {
    expect(text).toContain(filter);
    expect(text).not.toMatch(/streams skip|Skip message 1/);
  }
});

test('a further origin is named by the status of its stream, and found by its messages', async () => {
  const stage = await openStage(3 * minute);
  const billing = await stage.service({ retry: { attempts: 1 } });
  await pass(stage, billing, 1);
  await publish(billing, 'placed');
  await pass(stage, billing, 1);
  stage.provider.isDown = true;
  await publish(await stage.startElsewhere(), 'paid');
  await pass(stage, billing, 1);

  const { furtherOrigins: [name = ''] = [] } = await billing.streams.status('billing', stream);
  expect(name).toMatch(/^order-17#origin-\w+$/);
  expect((await stage.cli('streams', 'status', stream)).text).toContain(name);
  expect(await textOf(stage, `stream?stream=${stream}`)).toContain(name);
  expect(await textOf(stage, 'message?key=paid')).toContain('blocks the stream');
  const [life] = (await stage.json('message', 'paid')).message.lives;
  expect(life).toMatchObject({
    stream,
    orderedAs: name,
    diagnosis: { cause: 'attempts-exhausted' },
  });

  stage.provider.isDown = false;
  await stage.beforeFix();
  await stage.run(life.command);
  await expect.poll(() => stage.catchUp().then(() => stage.effects)).toEqual(['placed', 'paid']);
});

test('messages that are set aside are reported, and no command gives them a cursor', async () => {
  const stage = await openStage(12 * minute);
  const billing = await stage.service();
  await pass(stage, billing, 1);
  const epoch = Math.floor(stage.time.nowMs());
  await send(billing, 'a', numbered(epoch, 1, 'a', 1, 0));
  await send(billing, 'b', numbered(epoch, 2, 'b', 2, 1));
  await pass(stage, billing, 1);
  await send(billing, 'new-2', numbered(epoch, 2, 'new-2', 51, 50));
  await pass(stage, billing, 10);

  const aside = `${stream}#restored`;
  const diagnosis = { cause: 'set-aside', level: 'problem', otherActions: [] };
  expect(await billing.streams.blocked()).toMatchObject([{ stream: aside, diagnosis }]);
  expect(await billing.streams.status('billing', stream)).toMatchObject({ diagnosis });
  expect((await stage.json('doctor')).doctor.findings).toMatchObject([{ diagnosis }]);
  const { streams } = billing;
  for (const outcome of [
    await streams.reset('billing', aside, {}),
    await streams.skip('billing', aside, 2),
    await streams.resume('billing', aside),
  ])
    expect(outcome).toMatchObject({ reason: expect.stringContaining('set aside') });
  expect(await storedIn(billing, 'cursors').count()).toBe(1);
});

test('restored resumes the streams that a restore has blocked, and no others', async () => {
  const stage = await openStage(4 * minute);
  const billing = await stage.service({ retry: { attempts: 1 } });
  await billing.subscribe('audit', () => {}, { topic: 'orders' });
  await pass(stage, billing, 1);
  const epoch = Math.floor(stage.time.nowMs());
  await send(billing, '10', numbered(epoch, 1, 'v1', 1, 0));
  await send(billing, '20', numbered(epoch, 2, 'v2', 2, 1));
  await billing.settled();
  stage.provider.isDown = true;
  await publish(billing, 'fails', { stream: 'other' });
  await pass(stage, billing, 1);
  stage.provider.isDown = false;
  await send(billing, '5000', numbered(epoch, 2, 'v2', 50, 1));
  await billing.settled();
  await send(billing, '40', numbered(epoch, 3, 'v3', 51, 50));
  await pass(stage, billing, 1);
  expect((await stage.json('doctor')).doctor.findings).toContainEqual(
    expect.objectContaining({ command: 'npx pubsub-toolkit restored' }),
  );
  expect(await textOf(stage, `stream?stream=${stream}`)).toContain('Resume the stream');

  await stage.beforeFix();
  const { restored } = await stage.json('restored');
  expect(restored).toMatchObject({
    resumed: ['audit', 'billing'].map((consumer) => ({ consumer, stream })),
    refused: [],
  });
  await expect.poll(() => stage.catchUp().then(() => stage.effects)).toEqual(['10', '20', '40']);
  expect(await billing.deadLetters.count({ consumer: 'billing', reason: 'conflict' })).toBe(1);
  expect(await billing.streams.blocked()).toMatchObject([{ stream: 'other' }]);
  expect(await stage.cli('restored')).toEqual({
    code: 0,
    text: expect.stringMatching(/: 0 resumed.*"billing"\)\.seek/s),
  });
});

test('restored continues a stream that waits for a message which the restore has erased', async () => {
  const stage = await openStage(14 * minute);
  const billing = await stage.service();
  await pass(stage, billing, 1);
  const epoch = Math.floor(stage.time.nowMs());
  await send(billing, 'placed', numbered(epoch, 1, 'v1', 1, 0));
  await send(billing, 'rolled back', numbered(epoch, 3, 'v3', 3, 2));
  await pass(stage, billing, 1);
  await send(billing, 'other data', numbered(epoch + minute, 1, 'v1', 1, 0));
  await send(billing, 'new', numbered(epoch + minute, 2, 'v2', 2, 1));
  await pass(stage, billing, 10);
  const { diagnosis } = await billing.streams.status('billing', stream);
  expect.soft(diagnosis?.advice).toContain('run pubsub-toolkit restored');

  await stage.beforeFix();
  expect((await stage.json('restored')).restored.resumed).toEqual([
    { consumer: 'billing', stream },
  ]);
  await expect.poll(() => stage.catchUp().then(() => stage.effects)).toEqual(['placed', 'new']);
  await pass(stage, billing, 2);
  for (const reason of ['conflict', 'oldEpoch'])
    expect(await billing.deadLetters.count({ consumer: 'billing', reason })).toBe(1);
});

test('restored tells later messages of the restore, and recreates missing tasks', async () => {
  const stage = await openStage(3 * minute);
  const queues = [queueOf(stage.projectId)];
  const shop = await stage.start({ queues });
  const sources: (string | undefined)[] = [];
  await shop.subscribe('billing', ({ attributes }) => void sources.push(attributes['ptk-source']), {
    topic: 'orders',
  });
  await shop.publish('orders', { key: 'later', text: 'later', delayMs: 60 * minute });
  await pass(stage, shop, 2);
  const tasks = cloudTasksClient(stage.projectId, stage.emulator.tasks.address);
  await tasks.purgeQueue({ name: queueOf(stage.projectId) });
  await tasks.close();
  await stage.catchUp();

  expect((await stage.json('restored')).restored.repaired).toMatchObject({ rearmed: 1 });
  await publish(await stage.start({ queues }), 'placed');
  await expect.poll(() => sources).toEqual([expect.stringMatching(/ r=\d+/)]);
});

/**
 * Sets up a service that has handled the message `before` and, five minutes later, the message
 * `after`.
 */
async function stageForSeek() {
  const stage = await openStage(12 * minute);
  const billing = await stage.service();
  await billing.subscribe('audit', () => {}, { topic: 'orders' });
  await billing.pubsub.subscription('billing').setMetadata({ retainAckedMessages: true });
  await billing.publish('orders', { key: 'before', text: 'before' });
  await pass(stage, billing, 5);
  const backupTime = new Date(stage.time.nowMs() - minute).toISOString();
  await billing.publish('orders', { key: 'after', text: 'after' });
  await pass(stage, billing, 1);
  const backlog = () =>
    stage.emulator.pubsub
      .messages(`projects/${stage.projectId}/subscriptions/billing`)
      .map(({ message }) => Buffer.from(message.data).toString());
  return { stage, billing, backupTime, backlog };
}

test('restored --seek seeks every subscription, and fails for one that retains nothing', async () => {
  const { stage, billing, backupTime, backlog } = await stageForSeek();
  await billing.close();
  await stage.catchUp();
  const { code, text } = await stage.cli('restored', '--yes', '--seek', backupTime);
  expect(backlog()).toEqual(['after']);
  expect(text).toMatch(
    /audit: the seek failed: .*retain acked messages.*billing: delivers again from /s,
  );
  expect(code).toBe(1);
  // A plain seek would bring nothing back, and would ack a backlog that is older than the backup.
  expect(text).not.toContain('BACKUP_TIME');
  expect(text).toContain(`npx pubsub-toolkit restored --seek ${backupTime}`);
  expect(text).toContain('subscriptions skip-lost');
});

test('restored --seek never acks a message that is still waiting', async () => {
  const { stage, billing, backlog } = await stageForSeek();
  const publisher = await stage.start();
  await billing.close();
  await publisher.publish('orders', { key: 'waiting', text: 'waiting' });
  await stage.catchUp();
  await stage.cli('restored', '--yes', '--seek', new Date(Date.now() - minute).toISOString());
  expect(backlog()).toContain('waiting');
});

test('restored --seek rejects a wrong time, and says when it finds no subscription', async () => {
  const stage = await openStage(minute);
  await publish(await stage.start(), 'placed');
  await expect(stage.cli('restored', '--yes', '--seek', 'yesterday')).rejects.toThrow('--seek is');
  await expect(stage.cli('restored', '--yes', '--seek', '2999-01-01T00:00:00Z')).rejects.toThrow(
    'future',
  );
  expect(await stage.cli('restored', '--yes', '--seek', new Date().toISOString())).toEqual({
    code: 0,
    text: expect.stringContaining('No subscription is registered in this database'),
  });
});

test('doctor prints one command for the streams that an outage blocked with different errors', async () => {
  const stage = await openStage(4 * minute);
  const billing = await stage.start();
  const charge = (message: { text(): string }) => {
    if (stage.provider.isDown && message.text() === 'range') throw new RangeError('down');
    stage.charge(message);
  };
  await billing.subscribe('billing', charge, { topic: 'orders', retry: { attempts: 1 } });
  stage.provider.isDown = true;
  for (const text of ['a', 'b', 'range']) await publish(billing, text, { stream: text });
  await pass(stage, billing, 1);
  stage.provider.isDown = false;
  await stage.beforeFix();

  const { text } = await stage.cli('doctor');
  const commands = [...text.matchAll(/To resume .* instead: (.*)/g)].map(([, one]) => one);
  expect(commands).toEqual(['npx pubsub-toolkit streams resume --all --consumer billing']);
  await stage.run(commands[0] ?? '');
  const effects = () => stage.catchUp().then(() => stage.effects.toSorted());
  await expect.poll(effects).toEqual(['a', 'b', 'range']);
});

test('the seek that restored prints is a gcloud command outside an emulator', () => {
  expect(seekCommandFor('shop', undefined)('billing')).toBe(
    'gcloud pubsub subscriptions seek billing --time="$BACKUP_TIME" --project=shop',
  );
});
