import { expect, test } from 'vitest';
import { policyAttributes } from '../../support/data/given-up-messages.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { acceptNew } from '../support/redrive-command.ts';
import { replayIncidents } from '../support/replay-incident.ts';

const { time, environment, afterIncident } = replayIncidents();

/** A stream in which b is a dead letter, with a stand-in for Pub/Sub's dead-letter policy. */
async function withPolicy() {
  const incident = await afterIncident({ stream: 's' });
  const { ptk, wait } = incident;
  const attributesOf = async (key: string) => {
    const { value } = await ptk.deadLetters.list({ key })[Symbol.asyncIterator]().next();
    return value?.message.attributes;
  };
  const forward = async (key: string) => {
    const attributes = {
      ...(await attributesOf(key)),
      ...policyAttributes,
      CloudPubSubDeadLetterSourceSubscription: 'mirror',
      CloudPubSubDeadLetterSourceSubscriptionProject: ptk.projectId,
    };
    await ptk.pubsub.topic('dead-letters').publishMessage({ data: Buffer.from(key), attributes });
  };
  const redrive = async (...flags: string[]) => {
    await acceptNew(environment(), 'dead-letters', ...flags);
    await wait(1_000);
  };
  return { ...incident, attributesOf, forward, redrive };
}

test('a redrive runs the duplicate of a message that its stream has given up', async () => {
  const { handled, forward, redrive } = await withPolicy();
  await forward('b');
  await redrive('--reason', 'deliveries');
  expect(handled).toEqual(['b']);
});

test('the duplicate keeps its sequence number if a replay waits for that number', async () => {
  const { ptk, handled, wait, publish, attributesOf, forward, redrive } = await withPolicy();
  const attributes = { ...(await attributesOf('b')), 'ptk-key': 'c', 'ptk-seq': '3' };
  await ptk.streams.replay('mirror', 's', 2, { force: true });
  await wait(15_000);
  await forward('b');
  await ptk.pubsub.topic('events').publishMessage({ data: Buffer.from('c'), attributes });
  await publish('d');
  expect(handled).toEqual([]);
  await redrive('--reason', 'deliveries');
  expect([handled, await ptk.deadLetters.count()]).toEqual([['b', 'c', 'd'], 0]);
});

test('the dead letter stays open while its duplicate waits for a replay, which may be cancelled', async () => {
  const { ptk, handled, wait, open, forward, redrive } = await withPolicy();
  await ptk.streams.replay('mirror', 's', 1, { force: true });
  await wait(15_000);
  await forward('b');
  await redrive('--reason', 'deliveries');
  expect([handled, await open()]).toEqual([[], 1]);
});

test('the duplicate runs after its stream has moved to a later epoch', async () => {
  const { ptk, handled, refused, wait, forward, redrive } = await withPolicy();
  const publishIn = async (epoch: number, key: string) => {
    const attributes = {
      'ptk-key': key,
      'ptk-stream': 't',
      'ptk-epoch': `${epoch}`,
      'ptk-seq': '1',
    };
    await ptk.pubsub.topic('events').publishMessage({ data: Buffer.from(key), attributes });
    await wait(1_000);
  };
  const epoch = time.nowMs();
  refused.add('x');
  await publishIn(epoch, 'x');
  refused.clear();
  await forward('x');
  await ptk.streams.reset('mirror', 't', { epoch: epoch + 5, force: true });
  await publishIn(epoch + 5, 'y');
  await redrive('--reason', 'deliveries');
  expect(handled).toEqual(['y', 'x']);
});

test('the duplicate runs after the records of its stream have expired', async () => {
  const { ptk, handled, forward, redrive } = await withPolicy();
  await forward('b');
  for (const name of ['cursors', 'streams', 'outbox'] as const) await storedIn(ptk, name).clear();
  await redrive('--reason', 'deliveries');
  expect(handled).toEqual(['b']);
});

test('the duplicate does not overtake an earlier dead letter of its stream', async () => {
  const { handled, refused, publish, forward, redrive } = await withPolicy();
  refused.add('d');
  await publish('d');
  refused.clear();
  await forward('d');
  await redrive();
  expect(handled).toEqual(['b', 'd']);
});
