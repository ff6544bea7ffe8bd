import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { commandOutput } from '../../support/processes/command.ts';
import {
  startAppEngine,
  startFunction,
  startReleaseFunction,
} from '../../support/processes/deployables.ts';
import { searchSize } from '../../support/runner/seed.ts';

const projectId = 'ptk-delay-letters';
const project = `projects/${projectId}`;
const queue = `${project}/locations/local/queues/q`;
const account = `tasks@${projectId}.iam.gserviceaccount.com`;
const handlerLess = { DELAY_MODE: 'handler-less', RELEASE_ACCOUNT: account };

/**
 * An emulator that enforces IAM, with the topics of a delay function. Each topic has a subscription
 * of the same name.
 */
async function setUp() {
  const [port, releasePort] = [String(await freePort()), String(await freePort())];
  const emulator = await startEmulator({
    strict: true,
    appEngineUrl: `http://127.0.0.1:${releasePort}`,
  });
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  onTestFinished(() => pubsub.close().finally(emulator.close));
  for (const name of ['final', 'other', 'dead'])
    await (await pubsub.createTopic(name))[0].createSubscription(name);
  const [delayed] = await pubsub.createTopic('delayed');
  await delayed.createSubscription('delay', {
    pushConfig: { pushEndpoint: `http://127.0.0.1:${port}` },
    ackDeadlineSeconds: 600,
  });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await tasks.createQueue({ parent: `${project}/locations/local`, queue: { name: queue } });
  await tasks.close();

  const operator = { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId };
  const deployed = {
    ...operator,
    FINAL_TOPIC: 'final',
    TASK_QUEUES: queue,
    DEAD_LETTER_TOPIC: 'dead',
    DELAY_HOLD_MS: '0',
  };
  const command = async (args: string[], variables = {}) => {
    const lines = await commandOutput(['dead-letters', ...args, '--json'], {
      ...operator,
      ...variables,
    });
    expect(lines).not.toEqual([]);
    return lines.map((line) => JSON.parse(line));
  };
  const held = (name: string) =>
    emulator.pubsub.messages(`${project}/subscriptions/${name}`).map(({ message }) => message);
  return {
    emulator,
    pubsub,
    deployed,
    releasePort,
    held,
    async startDelay(variables = {}) {
      const delay = await startFunction('delay', { ...deployed, PORT: port, ...variables });
      onTestFinished(delay.kill);
      return delay;
    },
    publish: (attributes: Record<string, string>, orderingKey = '') =>
      delayed.publishMessage({ data: Buffer.from('body'), attributes, orderingKey }),
    untilAcked: () => expect.poll(() => held('delay')).toEqual([]),
    list: async () => (await command(['list'])).flatMap(({ deadLetter }) => deadLetter ?? []),
    run: async (args: string[], variables = {}) =>
      (await command(args, variables)).at(-1).deadLetters,
  };
}

const modes: [string, object][] = [
  ['handler-less', handlerLess],
  ['handler', {}],
];

test.each(searchSize({ usual: modes.slice(0, 1), search: modes }))(
  'in %s mode, a retried dead letter is checked and delayed again',
  async (_, mode) => {
    const { emulator, startDelay, publish, untilAcked, held, list, run } = await setUp();
    const first = await startDelay(mode);
    await publish({ 'ptk-key': 'a', 'ptk-delay-ms': '3600000', 'ptk-target': 'other' });
    await untilAcked();
    const [letter] = await list();
    expect(letter).toMatchObject({
      key: 'a',
      consumer: 'ptk-delay',
      subscription: 'delay',
      reason: 'malformed',
    });
    const [copy] = held('dead');
    expect(copy?.attributes).toMatchObject({ 'ptk-key': 'a', 'ptk-dead-reason': 'malformed' });

    // The message's target topic is still not allowed, so the retry ends as a dead letter again.
    expect(await run(['retry', letter.id])).toMatchObject({ published: 1 });
    await untilAcked();
    expect(await list()).toMatchObject([{ id: letter.id, state: 'dead' }]);
    expect([held('other'), emulator.tasks.pending()]).toEqual([[], []]);

    await first.kill();
    await startDelay({ ...mode, TARGET_TOPICS: 'other' });
    expect(await run(['retry', letter.id])).toMatchObject({ published: 1 });
    await untilAcked();
    expect([await list(), held('other')]).toEqual([[], []]);
    const dueAtMs = Date.parse(copy?.attributes['ptk-origin-time'] ?? '') + 3_600_000;
    expect(emulator.tasks.pending()).toMatchObject([{ dueAtMs }]);

    // Importing the copies from the dead-letter topic does not bring back the resolved dead letter.
    await run(['import', '--subscription', 'dead']);
    expect([await list(), held('dead')]).toEqual([[], []]);
  },
);

test('without a dead-letter topic, the delay function keeps a dead letter until it is discarded', async () => {
  const { startDelay, publish, untilAcked, held, list, run } = await setUp();
  await startDelay({ DEAD_LETTER_TOPIC: '' });
  await publish({ 'ptk-delay-ms': 'soon' });
  await untilAcked();
  const [letter] = await list();
  expect(await run(['discard', letter.id])).toMatchObject({ discarded: 1 });
  expect([await list(), held('dead')]).toEqual([[], []]);
});

test('a handler-less function that may only read the database uses the topic, and names the grant', async () => {
  const { emulator, startDelay, publish, untilAcked, held, list } = await setUp();
  const roles = ['datastore.viewer', 'pubsub.publisher', 'pubsub.viewer'];
  const { env } = await emulator.account(
    `delay@${projectId}.iam.gserviceaccount.com`,
    roles.map((role) => ({ role: `roles/${role}`, on: project })),
  );
  const { log } = await startDelay({ ...env, ...handlerLess });
  await publish({ 'ptk-delay-ms': 'soon' });
  await untilAcked();
  await expect(list()).rejects.toThrow('holds no toolkit records');
  expect(held('dead')).toHaveLength(1);
  expect(log).toContainEqual(
    expect.objectContaining({
      message: 'dead letters are not stored in the database',
      reason: expect.stringContaining('roles/datastore.user'),
    }),
  );
});

test.each(['App Engine', 'a function'])(
  'the release on %s stores a message that its topic rejects, and a retry publishes it',
  async (where) => {
    const { pubsub, deployed, releasePort, startDelay, publish, held, list, run } = await setUp();
    const createFinal = async (settings = {}) => {
      await Promise.all([pubsub.subscription('final').delete(), pubsub.topic('final').delete()]);
      const [topic] = await pubsub.createTopic({ name: 'final', ...settings });
      await topic.createSubscription('final');
    };
    await pubsub.createSchema('number', 'AVRO', '{"type":"int"}');
    await createFinal({
      schemaSettings: { schema: `${project}/schemas/number`, encoding: 'JSON' },
    });
    const target = where === 'a function' && {
      RELEASE_URL: `http://127.0.0.1:${releasePort}`,
      RELEASE_ACCOUNT: account,
    };
    const start = target ? startReleaseFunction : startAppEngine;
    onTestFinished((await start({ ...deployed, ...target, PORT: releasePort })).kill);
    await startDelay({ ...target });
    await publish({ 'ptk-key': 'a', 'ptk-delay-ms': '1' });
    await expect.poll(() => held('dead')).toHaveLength(1);
    const [letter] = await list();
    expect(letter).toMatchObject({ key: 'a', consumer: '', reason: 'refused' });

    await createFinal();
    expect(await run(['retry', letter.id])).toMatchObject({ published: 1 });
    expect(await list()).toEqual([]);
    expect(held('final')).toMatchObject([{ attributes: { 'ptk-key': 'a' } }]);
  },
);

test('a message that relies on its ordering key is a dead letter, and a retry delivers it', async () => {
  const { startDelay, publish, untilAcked, held, list, run } = await setUp();
  await startDelay();
  await publish({ 'ptk-key': 'a' }, 'sales');
  await untilAcked();
  const [letter] = await list();
  expect([letter.key, letter.reason, held('final')]).toEqual(['a', 'malformed', []]);
  // A replay would be refused again, so none is offered.
  expect(letter.outOfOrder).toEqual({});
  expect(await run(['retry', letter.id])).toMatchObject({ published: 1 });
  await expect.poll(() => held('final')).toMatchObject([{ attributes: { 'ptk-key': 'a' } }]);
});
