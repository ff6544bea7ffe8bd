import { expect, test } from 'vitest';
import { commandConfig, withRuntime } from '../../../src/cli/command-line/with-runtime.ts';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { served } from '../../support/clients/pushes.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { post, pushBody } from '../../support/processes/deployables.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, emulator, environment, waitingKeys } = connections({
  time: manualTime(),
});

const [minute, day] = [60_000, 86_400_000];
const pass = async (ptk: Toolkit, ms: number) => {
  await emulator().time.advance(ms);
  await ptk.settled();
};
const stateOf = async (ptk: Toolkit) => (await ptk.health()).subscriptions[0]?.state;
const keyed = (...keys: string[]) => keys.map((key) => ({ key, text: key }));

async function registrations() {
  const config = commandConfig('statusCommand', invocationOf('status', []), environment());
  return (await withRuntime(config, (runtime) => runtime.registry())).subscriptions;
}

/** A worker registers in the background, and commands know only registered workers. */
const untilRegisteredWithTopicOf = ({ projectId }: Toolkit) =>
  expect.poll(registrations).toMatchObject([{ topic: expect.stringContaining(`/${projectId}/`) }]);

async function createWithPolicy({ pubsub }: Toolkit, more: object = {}) {
  for (const topic of ['orders', 'dead']) await pubsub.createTopic(topic);
  await pubsub.createSubscription('dead', 'dead');
  const deadLetterTopic = pubsub.topic('dead').name;
  await pubsub.createSubscription('orders', 'crm', {
    deadLetterPolicy: { deadLetterTopic, maxDeliveryAttempts: 5 },
    ...more,
  });
}

test('a pause stops running workers and later ones, and uses no delivery attempt', async () => {
  const operator = await connectedAnew();
  await createWithPolicy(operator);
  const { got, handle, until } = recorder();
  const first = await connected();
  await first.subscribe('crm', handle);
  await operator.subscriptions.pause('crm');
  await expect.poll(() => stateOf(first)).toBe('paused');
  await operator.publish('orders', keyed('a', 'b'));

  for (let restart = 0; restart < 6; restart++) {
    const later = await connected();
    await later.subscribe('crm', handle);
    expect(await stateOf(later)).toBe('paused');
    await later.close();
  }
  await pass(operator, day);
  const waiting = emulator().pubsub.messages(`projects/${operator.projectId}/subscriptions/crm`);
  expect([got, waiting.map((one) => one.deliveryAttempts)]).toEqual([[], [0, 0]]);

  await operator.subscriptions.resume('crm');
  await until(2);
  expect(got.toSorted()).toEqual(['a', 'b']);
});

test("a worker's own pause and the pause for all workers end separately", async () => {
  const ptk = await connectedAnew();
  const crm = await ptk.subscribe('crm', () => {});
  await ptk.subscriptions.pause('crm');
  crm.pause();
  crm.resume();
  expect(await stateOf(ptk)).toBe('paused');
  crm.pause();
  await ptk.subscriptions.resume('crm');
  expect(await stateOf(ptk)).toBe('paused');
  crm.resume();
  expect(await stateOf(ptk)).not.toBe('paused');
});

test('pushes under a dead-letter policy are stored during a pause, and run once and in order', async () => {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  let listener: Parameters<typeof served>[0] = () => {};
  const pushEndpoint = await served((...call) => listener(...call));
  await createWithPolicy(ptk, { pushConfig: { pushEndpoint }, enableMessageOrdering: true });
  ({ listener } = await ptk.receive('crm', handle, { token: 'platform' }));
  await ptk.publish('orders', keyed('before'));
  await until(1);

  await ptk.subscriptions.pause('crm');
  await ptk.publish('orders', [
    ...keyed('before', 'plain'),
    ...keyed('s1', 's2').map((one) => ({ ...one, stream: 's' })),
    ...keyed('k1', 'k2').map((one) => ({ ...one, orderingKey: 'k' })),
  ]);
  await expect.poll(() => waitingKeys('crm')).toEqual([]);
  await pass(ptk, 10 * minute);
  expect(got).toEqual(['before']);

  await ptk.subscriptions.resume('crm');
  await pass(ptk, 2 * minute);
  expect(got.toSorted()).toEqual(['before', 'k1', 'k2', 'plain', 's1', 's2']);
  expect(got.filter((key) => /^k/.test(key))).toEqual(['k1', 'k2']);
  expect(got.filter((key) => /^s/.test(key))).toEqual(['s1', 's2']);
  expect([waitingKeys('dead'), await ptk.deadLetters.count()]).toEqual([[], 0]);
});

test('a receiver that gets only ticks after a pause runs its stored messages', async () => {
  const operator = await connectedAnew();
  await createWithPolicy(operator);
  await operator.subscriptions.pause('crm');
  const { got, handle } = recorder();
  const worker = await connected();
  const { listener } = await worker.receive('crm', handle, { token: 'platform' });
  const message = { messageId: '1', data: 'eA==', attributes: { 'ptk-key': 'a' } };
  expect(await post(await served(listener), { message, deliveryAttempt: 1 })).toBe(204);
  await worker.tick();
  expect(got).toEqual([]);
  await operator.subscriptions.resume('crm');
  expect([await worker.tick(), got]).toMatchObject([{ retries: 1 }, ['x']]);
});

test('a stream command in an idle receiver starts no handler during a pause', async () => {
  const operator = await connectedAnew();
  await createWithPolicy(operator);
  const { got, handle } = recorder();
  const worker = await connected();
  const { listener } = await worker.receive('crm', handle, { token: 'platform' });
  const attributes = { 'ptk-key': 'b', 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': '2' };
  expect(await post(await served(listener), pushBody(attributes))).toBe(204);
  await operator.subscriptions.pause('crm');
  // Lets the receiver's cached pause state become outdated. No push arrives that would make it read
  // the state again.
  await emulator().time.advance(10_000);
  await worker.streams.skip('crm', 's', 1);
  expect(got).toEqual([]);
  await operator.subscriptions.resume('crm');
  await worker.tick();
  await pass(worker, 2 * minute);
  expect(got).toEqual(['x']);
});

test('a stream continues past a message that was erased while a pause held it', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  let listener: Parameters<typeof served>[0] = () => {};
  const pushEndpoint = await served((...call) => listener(...call));
  await createWithPolicy(ptk, { pushConfig: { pushEndpoint } });
  ({ listener } = await ptk.receive('crm', handle, { token: 'platform' }));
  await ptk.subscriptions.pause('crm');
  await ptk.publish(
    'orders',
    keyed('s1', 's2').map((one) => ({ ...one, stream: 's' })),
  );
  await expect.poll(() => waitingKeys('crm')).toEqual([]);
  expect(await runCli(['erase', '--key', 's1', '--yes'], environment(), () => {})).toBe(0);
  await ptk.subscriptions.resume('crm');
  await pass(ptk, 2 * minute);
  expect([got, await ptk.deadLetters.count()]).toEqual([['s2'], 0]);
});

test('a receiver that starts during a pause rejects a push that no policy counts', async () => {
  const operator = await connectedAnew();
  await operator.subscribe('crm', () => {}).then((crm) => crm.close());
  await operator.subscriptions.pause('crm');
  const { got, handle } = recorder();
  const { listener } = await (await connected()).receive('crm', handle, { token: 'platform' });
  const body = { message: { messageId: '1', data: 'eA==' } };
  expect([await post(await served(listener), body), got]).toEqual([429, []]);
});

test('a mistyped subscription is an error, and the command reports a repeated pause', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('crm', () => {});
  await untilRegisteredWithTopicOf(ptk);
  await expect(ptk.subscriptions.pause('crn')).rejects.toThrow(
    'subscription "crn" does not exist; this database knows ["crm"]',
  );
  const lines: string[] = [];
  for (const verb of ['pause', 'pause', 'resume', 'resume'])
    await runCli(['subscriptions', verb, 'crm'], environment(), (line) => lines.push(line));
  expect(lines).toEqual([
    'crm is paused: every worker stops within ten seconds',
    'crm was paused already',
    'crm is resumed',
    'crm was not paused',
  ]);
});

const crmOf = ({ projectId }: Toolkit) => `projects/${projectId}/subscriptions/crm`;

test("every call refuses the full name of another project's subscription", async () => {
  const staging = await connectedAnew();
  await createSubscription(staging, 'crm');
  const [worker, name] = [await connectedAnew(), crmOf(staging)];
  const fail = () => Promise.reject(new Error('down'));
  await worker.subscribe('crm', fail, { consumer: 'sync', retry: { attempts: 1 } });
  await worker.publish('crm', keyed('a'));
  await worker.settled();
  await untilRegisteredWithTopicOf(worker);
  for (const { subscriptions, streams, deadLetters, retryNow } of [worker, await connected()])
    for (const call of [
      () => subscriptions.pause(name),
      () => subscriptions.resume(name),
      () => subscriptions.skipLost(name),
      () => subscriptions.replay(name, { from: emulator().time.nowMs() }),
      () => streams.status(name, 's'),
      () => streams.skip(name, 's', 1),
      () => streams.resumeAll(name),
      () => retryNow(name, 'a'),
      () => deadLetters.count({ subscription: name }),
      () => deadLetters.discard({ subscription: name }),
    ])
      await expect.soft(call(), String(call)).rejects.toThrow(crmOf(worker));
  const discard = ['dead-letters', 'discard', '--subscription', name, '--yes'];
  for (const command of [discard, ['doctor', '--subscription', name]])
    await expect(runCli(command, environment(), () => {})).rejects.toThrow(crmOf(worker));
  expect(await stateOf(worker)).toBe('running');
  expect(await worker.deadLetters.discard({ subscription: crmOf(worker) })).toBe(1);
});

test("commands reach the workers of another project's subscription, also before they start", async () => {
  const owner = await connectedAnew();
  await createWithPolicy(owner, { retainAckedMessages: true });
  const [operator, worker, name] = [await connectedAnew(), await connected(), crmOf(owner)];
  await operator.subscriptions.pause(name);
  const { handle, until } = recorder();
  await worker.subscribe(name, handle);
  expect(await stateOf(worker)).toBe('paused');
  await untilRegisteredWithTopicOf(owner);
  await createSubscription(operator, 'crm');
  await expect.soft(operator.subscriptions.resume(crmOf(operator))).rejects.toThrow(name);
  await operator.subscriptions.resume(name);
  const from = emulator().time.nowMs();
  await owner.publish('orders', keyed('a'));
  await until(1);
  await pass(worker, minute);
  await operator.subscriptions.replay('crm', { from });
  await until(2);
  const lines: string[] = [];
  await runCli(['restored'], environment(), (line) => lines.push(line));
  expect(lines.join('\n')).toContain(name);
});

test("doctor and status find a worker's subscription in another project", async () => {
  const owner = await connectedAnew();
  await createSubscription(owner, 'crm');
  const worker = await connectedAnew();
  await worker.subscribe(crmOf(owner), () => {});
  await untilRegisteredWithTopicOf(owner);
  await worker.close();
  await emulator().time.advance(60 * minute);
  for (const command of ['doctor', 'status']) {
    const lines: string[] = [];
    await runCli([command], environment(), (line) => lines.push(line));
    expect.soft(lines.join('\n')).toContain('service of crm');
    expect.soft(lines.join('\n')).not.toMatch(/does not exist|was deleted/);
  }
});

test('the full name of a formerly consumed subscription does not reach the current one', async () => {
  const staging = await connectedAnew();
  await createWithPolicy(staging, { retainAckedMessages: true });
  const former = await connectedAnew();
  await former.subscribe(crmOf(staging), () => {});
  await untilRegisteredWithTopicOf(staging);
  await former.close();
  const worker = await connected();
  await worker.subscribe('crm', () => {});
  await untilRegisteredWithTopicOf(worker);
  const { pause, replay } = (await connected()).subscriptions;
  await expect.soft(pause(crmOf(staging))).rejects.toThrow(crmOf(worker));
  const from = emulator().time.nowMs();
  await expect.soft(replay(crmOf(staging), { from })).rejects.toThrow(crmOf(worker));
  await expect
    .soft(pause('projects/123456/subscriptions/crm'))
    .rejects.toThrow(
      'a project number cannot be compared with a project id; pass that name, or crm',
    );
  await pause(crmOf(worker));
  await expect.poll(() => stateOf(worker)).toBe('paused');
});

test('the registration sums the counts of all workers, and shows both kinds of pause', async () => {
  const first = await connectedAnew();
  const handle = ({ key }: { key?: string }) => {
    if (key?.startsWith('bad')) throw new Error('down');
  };
  const options = { topic: 'orders', retry: { attempts: 1 } };
  for (const [index, worker] of [first, await connected()].entries()) {
    const crm = await worker.subscribe('crm', handle, options);
    await worker.publish('orders', keyed(`a${index}`, `b${index}`, `bad${index}`));
    await worker.settled();
    await crm.close();
    await worker.settled();
  }
  (await first.subscribe('crm', handle, options)).pause();
  await first.subscriptions.pause('crm');
  await first.settled();
  await expect
    .poll(async () => (await registrations())[0])
    .toMatchObject({
      pausedSinceMs: expect.any(Number),
      isWorkerPaused: true,
      activity: { lastHandledAtMs: expect.any(Number), buckets: [{ handled: 4, failed: 2 }] },
    });
});

test('a push that was stored during a pause has a deliveryAttempt', async () => {
  const ptk = await connectedAnew();
  const counts: unknown[] = [];
  let listener: Parameters<typeof served>[0] = () => {};
  const pushEndpoint = await served((...call) => listener(...call));
  await createWithPolicy(ptk, { pushConfig: { pushEndpoint } });
  ({ listener } = await ptk.receive('crm', (message) => void counts.push(message.deliveryAttempt), {
    token: 'platform',
  }));
  await ptk.subscriptions.pause('crm');
  await ptk.publish('orders', keyed('a'));
  await expect.poll(() => waitingKeys('crm')).toEqual([]);
  await ptk.subscriptions.resume('crm');
  await pass(ptk, 2 * minute);
  expect(counts).toEqual([1]);
});

test.each<[string, (ptk: Toolkit) => Promise<unknown>]>([
  ['time.advance', () => emulator().time.advance(1_000)],
  ['settled', (ptk) => ptk.settled()],
])('%s runs no stored work of a receiver that starts during a pause', async (_, wait) => {
  const first = await connectedAnew();
  const retry = { minMs: minute };
  await first.subscribe('crm', () => Promise.reject(new Error('down')), { retry });
  await first.publish('crm', [{ text: 'plain' }, { text: 'parked', stream: 's' }]);
  await first.settled();
  await first.subscriptions.pause('crm');
  await first.close();
  await emulator().time.advance(10 * minute);

  const { got, handle } = recorder();
  const next = await connected({ cpu: 'requests' });
  await next.receive('crm', handle, { retry, token: 'platform' });
  await wait(next);
  expect(got).toEqual([]);
  await next.subscriptions.resume('crm');
  await wait(next);
  expect(got.toSorted()).toEqual(['parked', 'plain']);
});
