import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { policyAttributes } from '../../support/data/given-up-messages.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { acceptNew } from '../support/redrive-command.ts';
import { minute, replayIncidents } from '../support/replay-incident.ts';

const { time, environment, afterIncident } = replayIncidents();
const stream = { stream: 's' };

test('a replay that does not cover the message leaves its dead letter', async () => {
  const { handled, wait, publish, replay, retry, open } = await afterIncident(stream);
  const fromMs = time.nowMs();
  await publish('d');
  await replay(fromMs);
  expect([await retry(), handled]).toEqual([1, ['d', 'd', 'b']]);
  await wait(15 * minute);
  expect(await open()).toBe(0);
});

test('a conflict stays open when a replay handles its key', async () => {
  const { ptk, handled, wait, replay, open } = await afterIncident({});
  await ptk.pubsub
    .topic('events')
    .publishMessage({ data: Buffer.from('other'), attributes: { 'ptk-key': 'a' } });
  await wait(1_000);
  await replay();
  await wait(15 * minute);
  expect([handled.toSorted(), await open()]).toEqual([['a', 'b', 'c'], 1]);
  await ptk.deadLetters.retry({ reason: 'conflict' });
  await wait(1_000);
  expect([handled.at(-1), await open()]).toEqual(['other', 0]);
});

test('the end of a replay closes a dead letter whose worker died after the run', async () => {
  const { wait, replay, saveLetters, open } = await afterIncident(stream);
  const reopen = await saveLetters();
  await replay();
  await reopen();
  for (let passed = 0; passed < 15; passed++) await wait(minute);
  expect(await open()).toBe(0);
});

test('a later copy of a message closes its dead letter', async () => {
  const { ptk, handled, wait, open } = await afterIncident({});
  await ptk.pubsub
    .topic('events')
    .publishMessage({ data: Buffer.from('b'), attributes: { 'ptk-key': 'b' } });
  await wait(1_000);
  expect([handled, await open()]).toEqual([['b'], 0]);
});

test('a redrive does not send a message that an earlier replay has handled', async () => {
  const { handled, wait, publish, replay, saveLetters, open } = await afterIncident(stream);
  const reopen = await saveLetters();
  await replay();
  await wait(2 * minute);
  const fromMs = time.nowMs();
  await publish('d');
  await replay(fromMs);
  await reopen();
  expect(await acceptNew(environment(), 'dead-letters', '--topic', 'events')).toContain(
    'a replay has handled it',
  );
  await wait(minute);
  expect([handled.join(''), await open()]).toEqual(['abcdd', 0]);
});

test('a replay closes a dead letter whose key the bad deployment could not derive', async () => {
  let isBroken = true;
  const key = (message: { text(): string }) =>
    isBroken && message.text() === 'b' ? '' : `derived-${message.text()}`;
  const { handled, replay, retry, saveLetters, open } = await afterIncident(stream, {
    key,
    retry: { attempts: 1 },
    fifo: { onPoison: 'deadLetter' },
  });
  const reopen = await saveLetters();
  isBroken = false;
  await replay();
  await reopen();
  expect([await retry(), handled, await open()]).toEqual([1, ['a', 'b', 'c'], 0]);
});

test('an import does not open a dead letter whose message has been handled', async () => {
  const { ptk, replay, open } = await afterIncident(stream);
  await replay();
  await storedIn(ptk, 'dead-letters').clear();
  const lines: string[] = [];
  await runCli(
    ['dead-letters', 'import', '--json'],
    environment(),
    (line) => void lines.push(line),
  );
  expect([JSON.parse(lines.join('')), await open()]).toMatchObject([
    { import: { imported: 0, known: 1 } },
    0,
  ]);
});

test.each([
  ['a', 'behind the blocking message'],
  ['b', 'that blocks its stream'],
])('if %s fails in a replay, a discard removes the parked message %s', async (blocking) => {
  const options = { retry: { attempts: 1 }, transaction: true };
  const { ptk, handled, failing, wait, replay, open } = await afterIncident(stream, options);
  failing.add(blocking);
  await replay();
  await ptk.deadLetters.discard({ consumer: 'mirror' });
  failing.clear();
  await wait(15_000);
  await ptk.streams.resume('mirror', 's');
  await wait(minute);
  expect([handled, await open()]).toEqual([['a', 'c'], 0]);
});

test('a skip does not reopen the discarded dead letter of a message that a replay has parked', async () => {
  const { ptk, handled, failing, wait, replay, open } = await afterIncident(stream, {
    retry: { attempts: 1 },
  });
  failing.add('b');
  await replay();
  await ptk.deadLetters.discard({ consumer: 'mirror' });
  await ptk.streams.skip('mirror', 's', 2);
  await wait(minute);
  expect([handled, await open()]).toEqual([['a', 'c'], 0]);
});

test('a late copy of a skipped message opens no dead letter once its retry has succeeded', async () => {
  const options = { retry: { attempts: 1 } };
  const { ptk, handled, failing, wait, publish, retry, open } = await afterIncident(
    stream,
    options,
  );
  failing.add('d');
  await publish('d');
  await ptk.streams.skip('mirror', 's', 4);
  failing.clear();
  await retry();
  await ptk.pubsub.subscription('mirror').seek(new Date(1));
  await wait(minute);
  expect([handled, await open()]).toEqual([['b', 'd'], 0]);
});

test('a retry waits for a rewound stream that is still blocked when its replay has ended', async () => {
  const options = { retry: { attempts: 1 }, transaction: true };
  const { ptk, handled, failing, wait, replay, retry } = await afterIncident(stream, options);
  failing.add('a');
  await replay();
  await retry();
  for (let step = 0; step < 5; step++) await wait(5 * minute);
  failing.clear();
  await ptk.streams.resume('mirror', 's');
  await wait(2 * minute);
  expect(handled).toEqual(['a', 'b', 'c']);
});

test('an import keeps the dead letter of a duplicate in shadow mode', async () => {
  const { ptk, open } = await afterIncident({}, { shadow: true });
  const attributes = {
    ...policyAttributes,
    CloudPubSubDeadLetterSourceSubscription: 'mirror',
    CloudPubSubDeadLetterSourceSubscriptionProject: ptk.projectId,
    'ptk-key': 'a',
  };
  await ptk.pubsub.topic('dead-letters').publishMessage({ data: Buffer.from('a'), attributes });
  await runCli(['dead-letters', 'import'], environment(), () => {});
  expect(await open()).toBe(2);
});
