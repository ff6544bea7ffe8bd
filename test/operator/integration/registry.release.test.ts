/** Services register themselves, and commands find them with nothing but the project. */

import { expect, onTestFinished, test } from 'vitest';
import { commandConfig } from '../../../src/cli/command-line/with-runtime.ts';
import { runCli } from '../../../src/cli/program.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { openConnection } from '../../../src/console/connection.ts';
import { openPageReports } from '../../../src/console/reads/page-reports.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { prepareImport } from '../../../src/operator/dead-letters/topics.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { sourcesOf } from '../../../src/operator/diagnosis/runtime-sources.ts';
import { findConsumer } from '../../../src/operator/names/find-consumer.ts';
import { operatorOf } from '../../../src/operator/operator.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { toolkitVersion } from '../../../src/shared/core/version.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { databaseOptions, onPostgres } from '../../support/databases/database-under-test.ts';
import { connections, createSubscription, queueOf } from '../../support/setups/connected.ts';

const minuteMs = 60_000;
const { connectedAnew, connected, withQueue, emulator, environment, tasks, waitingKeys } =
  connections({ time: manualTime(Date.now()) });

async function operator(variables: Record<string, string> = {}) {
  const runtime = openRuntime(
    commandConfig('fifoCommand', invocationOf('streams', ['blocked']), {
      ...environment(),
      ...variables,
    }),
    {
      log: silentLog,
      emulator: emulator(),
    },
  );
  onTestFinished(() => runtime.close());
  return runtime;
}

/** Runs a `delay` command, and returns its exit code followed by the lines that it printed. */
async function delay(args: readonly string[], variables: Record<string, string> = environment()) {
  const lines: string[] = [];
  return [
    await runCli(['delay', ...args], variables, (line: string) => void lines.push(line)),
    ...lines,
  ] as const;
}

const queueCall = (queue: string, verb: string) =>
  fetch(`http://${emulator().tasks.address}/v2/${queue}:${verb}`, {
    method: 'POST',
    body: '{}',
    headers: { 'content-type': 'application/json' },
  });

test('only subscribing connections are registered, and an idle receiver is not shown as down', async () => {
  const { projectId, deadLetters } = await connectedAnew();
  await deadLetters.count();
  const { registry } = await operator();
  expect((await registry()).services).toEqual([]);

  const options = {
    projectId,
    emulator: emulator(),
    log: silentLog,
    deadLetterTopic: 'letters',
    ...databaseOptions(projectId),
  };
  const ptk = await openToolkit(options, { K_SERVICE: 'shop', K_REVISION: 'shop-7' });
  onTestFinished(() => ptk.close());
  await ptk.subscribe('billing-2', () => {}, {
    topic: 'orders',
    consumer: 'billing',
    fifo: { gapTimeoutMs: 7_000 },
  });
  await ptk.receive('mail', () => {}, { topic: 'orders' });
  await ptk.settled();
  const topic = `projects/${projectId}/topics/orders`;
  const letters = `projects/${projectId}/topics/letters`;
  expect(await registry()).toMatchObject({
    services: [{ program: 'connect', name: 'shop', revision: 'shop-7', version: toolkitVersion }],
    subscriptions: [
      {
        consumer: 'billing',
        name: 'billing-2',
        topic,
        delivery: 'pull',
        gapTimeoutMs: 7_000,
        deadLetterTopic: letters,
        keys: 'database',
      },
      { consumer: 'mail', delivery: 'push', status: 'up' },
    ],
    queues: [],
    delays: [],
    deadLetterTopics: [letters],
  });

  await emulator().time.advance(60 * minuteMs);
  expect((await registry()).subscriptions).toMatchObject([{ status: 'up' }, { status: 'up' }]);
  await ptk.close();
  await emulator().time.advance(60 * minuteMs);
  expect((await registry()).subscriptions).toMatchObject([{ status: 'down' }, { status: 'idle' }]);
});

test('skip finds the consumer of a stream, and the dead-letter topic of that consumer', async () => {
  const billing = await connectedAnew({ deadLetterTopic: 'billing-letters' });
  await expect(findConsumer(await operator(), 's')).rejects.toThrow('no consumer is registered');
  const shipping = await connected({ deadLetterTopic: 'shipping-letters' });
  const fail = () => Promise.reject(new Error('declined'));
  await billing.subscribe('billing', fail, { topic: 'payments', retry: { attempts: 1 } });
  await shipping.subscribe('shipping', () => {}, { topic: 'parcels' });
  await createSubscription(billing, 'watch', 'billing-letters');
  await billing.publish('payments', { key: 'pay-1', stream: 's', text: 'a' });
  await billing.settled();

  const runtime = await operator();
  expect(await findConsumer(runtime, 's')).toBe('billing');
  await expect(findConsumer(runtime, 'other')).rejects.toThrow(
    '("billing", "shipping"): check its name',
  );
  expect(await findConsumer(await operator({ CONSUMER: 'shipping' }), 's')).toBe('shipping');
  expect(await (await operatorOf(runtime).streams.commands('billing')).skip('s', 1)).toMatchObject({
    kind: 'done',
  });
  expect(waitingKeys('watch')).toEqual(['pay-1']);
});

test('repair gives each service a task in its own queue, for its own release', async () => {
  const { projectId } = await connectedAnew();
  const keys = ['one', 'two'];
  const got: string[] = [];
  for (const key of keys) {
    const ptk = await connected({
      queues: [`${queueOf(projectId)}-${key}`],
      release: { service: key },
    });
    await ptk.subscribe(key, (message) => void got.push(message.text()));
    await ptk.publish(key, { key, id: key, text: key, delayMs: 10 * minuteMs });
    await ptk.settled();
    await queueCall(`${queueOf(projectId)}-${key}`, 'purge');
  }
  await emulator().time.advance(2 * minuteMs);
  expect(tasks()).toEqual([]);
  const queues = keys.map((key) => ({ queue: `${queueOf(projectId)}-${key}`, state: 'running' }));
  // Uses the API instead of the CLI. On Postgres, the CLI uses the server's clock, by which these
  // delayed messages are less than a minute old.
  expect(await (await (await operator()).delays.commands()).repair()).toMatchObject({
    queues,
    rearmed: 2,
    failed: 0,
  });
  await emulator().time.advance(10 * minuteMs);
  expect(got.sort()).toEqual(keys);
});

test('reschedule checks the generation and names a paused queue; the release counts its lateness', async () => {
  const ptk = await withQueue.connectedAnew();
  const queue = queueOf(ptk.projectId);
  await createSubscription(ptk, 'calls');
  for (const key of ['reminder', 'close-account'])
    await ptk.publish('calls', { key, id: 'a', text: key, delayMs: 60 * minuteMs });
  await ptk.settled();
  const refused = [1, 'refused: "a" has a different generation now; "delay get" shows it'];
  expect(await delay(['reschedule', 'a', '--at', 'now', '--generation', '1'])).toEqual(refused);
  expect(await delay(['cancel', 'a', '--generation', '1'])).toEqual(refused);
  await queueCall(queue, 'pause');
  expect(await delay(['reschedule', 'a', '--at', 'now', '--generation', '2'])).toEqual([
    0,
    expect.stringContaining('generation 3'),
    expect.stringContaining(`the queue ${queue} is paused`),
  ]);
  await queueCall(queue, 'resume');
  await emulator().time.advance(minuteMs);
  expect(waitingKeys('calls')).toEqual(['close-account']);
  await ptk.close();
  expect(await delay(['status'])).toEqual([
    0,
    `queue ${queue}: running`,
    expect.stringContaining('1 published, 0 cancelled'),
    expect.stringContaining(': 1 published'),
  ]);
});

test('a release that fails is stored with its cause until it succeeds, and repair ends with 1', async () => {
  // A connection that may create topics would create the deleted one again.
  const setUp = await connectedAnew();
  await setUp.pubsub.createTopic('calls');
  await setUp.delays.get('any');
  await setUp.close();
  const ptk = await connected({ create: false });
  await ptk.publish('calls', { key: 'call-17', id: 'call-17', text: 'a', delayMs: 1_000 });
  await ptk.settled();
  await ptk.pubsub.topic('calls').delete();
  await emulator().time.advance(1_000);
  await expect
    .poll(async () => (await ptk.delays.get('call-17'))?.failure?.causes)
    .toEqual(['NOT_FOUND']);
  const [code, ...lines] = await delay(['repair']);
  expect([code, lines.at(-1)]).toEqual([
    1,
    expect.stringMatching(
      /^"call-17": the release to .*calls failed .*NOT_FOUND; check that the topic exists$/,
    ),
  ]);
  // A delayed message that waits in the database has no Cloud Tasks queue, so the output must name
  // none.
  expect(lines.join()).not.toContain('ptk-tick');
  const { store } = await operator();
  expect(await (await store()).inspect.begin().delayById('call-17')).toMatchObject({
    state: 'releasing',
    failure: { causes: ['NOT_FOUND'] },
  });

  await createSubscription(ptk, 'calls');
  await emulator().time.advance(20 * minuteMs);
  await expect.poll(() => waitingKeys('calls')).toEqual(['call-17']);
  await expect.poll(async () => (await ptk.delays.get('call-17'))?.state).toBe('fired');
  expect(await ptk.delays.get('call-17')).not.toHaveProperty('failure');
});

test('a console that is open finds the queue and release of a service that starts later', async () => {
  const { projectId } = await connectedAnew();
  const connection = await openConnection({
    environment: environment(),
    log: silentLog,
    emulator: emulator(),
  });
  const { delays, runtime } = connection;
  onTestFinished(() => runtime.close());
  const ptk = await connected({
    queues: [`${queueOf(projectId)}-late`],
    release: { service: 'late' },
  });
  await createSubscription(ptk, 'calls');
  await ptk.publish('calls', { key: 'a', id: 'a', text: 'a', delayMs: 60 * minuteMs });
  await ptk.settled();
  const { reports } = await openPageReports(connection);
  expect((await reports.registered()).registry.queues).toEqual([`${queueOf(projectId)}-late`]);
  expect(await delays.reschedule('a', 'PT0S')).toMatchObject({ outcome: 'rescheduled' });
  await emulator().time.advance(minuteMs);
  expect(waitingKeys('calls')).toEqual(['a']);
});

// Firestore cannot be found without its project.
if (onPostgres)
  test('a command does not take its project from the registered services', async () => {
    const ptk = await connectedAnew();
    await ptk.publish('calls', { key: 'a', id: 'a', text: 'a', delayMs: 60 * minuteMs });
    await ptk.settled();
    const { GOOGLE_CLOUD_PROJECT: _, ...withoutProject } = environment();
    await expect(delay(['list'], withoutProject)).rejects.toThrow('pass --project');
  });
// On Postgres, delayed messages need no queue.
else
  test('with nothing registered, the delay command asks for TASK_QUEUES', async () => {
    await connectedAnew();
    // A record without a registration, as low-level components leave.
    await (await operatorOf(await operator()).delays.entries()).cancel('earlier');
    await expect(delay(['status'])).rejects.toThrow(
      'TASK_QUEUES is not set, and no service is registered',
    );
  });

test('a consumer that starts at a later number waits for that one, and a skip of number 1 is refused', async () => {
  const ptk = await connectedAnew();
  const handled: string[] = [];
  await ptk.subscribe('billing', ({ key }) => void handled.push(key), {
    topic: 'orders',
    fifo: { startAt: 100, holdMs: 0 },
  });
  const publish = async (seq: number) => {
    const attributes = {
      'ptk-key': `${seq}`,
      'ptk-stream': 's',
      'ptk-epoch': '1',
      'ptk-seq': `${seq}`,
    };
    await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from('x'), attributes });
    await ptk.settled();
  };
  await publish(101);
  const commands = await operatorOf(await operator()).streams.commands('billing');
  const statuses = [await commands.status('s'), await ptk.streams.status('billing', 's')];
  expect(statuses.map(({ diagnosis }) => diagnosis?.sequence)).toEqual([100, 100]);
  expect(await commands.skip('s', 1)).toMatchObject({ kind: 'refused' });
  await publish(100);
  expect(handled).toEqual(['100', '101']);
});

test('a stored retry that a push service has not run in time is a problem', async () => {
  const ptk = await connectedAnew();
  const fail = () => Promise.reject(new TypeError('down'));
  const receiver = await ptk.receive('mail', fail, { topic: 'orders', retry: { minMs: minuteMs } });
  await ptk.publish('orders', { key: 'k', text: 'x' });
  await ptk.settled();
  await receiver.close();
  await emulator().time.advance(60 * minuteMs);
  expect((await readProblems(await sourcesOf(await operator()))).groups).toMatchObject([
    {
      problems: [
        {
          consumer: 'mail',
          key: 'k',
          diagnosis: { cause: 'handler-failed', advice: expect.stringContaining('overdue') },
        },
      ],
    },
  ]);
});

test('skip is not offered for a dead letter that has just been published again', async () => {
  const ptk = await connectedAnew();
  // Message 1 is published before the subscription `billing` exists, so only the subscription
  // `orders` receives it.
  await createSubscription(ptk, 'orders');
  await ptk.publish('orders', { key: '1', stream: 's', text: 'x' });
  const [first] = emulator().pubsub.messages(`projects/${ptk.projectId}/subscriptions/orders`);
  const subscribed = await ptk.subscribe('billing', () => {}, {
    topic: 'orders',
    fifo: { startAt: 1, holdMs: 0 },
  });
  await ptk.publish('orders', { key: '2', stream: 's', text: 'x' });
  await expect.poll(() => waitingKeys('billing')).toEqual([]);
  await emulator().time.advance(16 * minuteMs);
  await subscribed.close();
  const runtime = await operator();
  const diagnosis = async () =>
    (await (await operatorOf(runtime).streams.commands('billing')).status('s')).diagnosis;
  expect(await diagnosis()).toMatchObject({ action: 'skip' });

  await createSubscription(ptk, 'dead-letters');
  const source = `projects/${ptk.projectId}/subscriptions/billing`;
  await ptk.pubsub.topic('dead-letters').publishMessage({
    data: Buffer.from('x'),
    attributes: { ...first?.message.attributes, CloudPubSubDeadLetterSourceSubscription: source },
  });
  const importLetters = await prepareImport(runtime, 'dead-letters', 1_000);
  await expect.poll(() => importLetters().then(() => ptk.deadLetters.count())).toBe(1);
  await ptk.deadLetters.retry({});
  expect([waitingKeys('billing'), await diagnosis()]).toMatchObject([
    ['1'],
    { cause: 'undelivered', level: 'waiting' },
  ]);
});

test('skip is not offered for a message that was published to another topic than its consumer’s', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('billing', () => {}, { topic: 'orders', fifo: { startAt: 1, holdMs: 0 } });
  await ptk.publish('later', { stream: 's', key: '1', text: 'x' });
  const [counter] = (await (await (await operator()).store()).inspect.begin().counters('', 1)).rows;
  // Simulates the delay function, which forwards message 2 to the consumer's topic when it is due.
  const attributes = {
    'ptk-key': '2',
    'ptk-stream': 's',
    'ptk-epoch': `${counter?.epoch}`,
    'ptk-seq': '2',
  };
  await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from('x'), attributes });
  await emulator().time.advance(16 * minuteMs);
  const commands = await operatorOf(await operator()).streams.commands('billing');
  for (const { diagnosis } of [
    await commands.status('s'),
    await ptk.streams.status('billing', 's'),
  ])
    expect([diagnosis?.cause, diagnosis?.action]).toEqual(['not-delivered', undefined]);
});
