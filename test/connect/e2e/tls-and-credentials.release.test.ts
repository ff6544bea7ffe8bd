import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startEmulator } from '../../../src/console/emulator.ts';
import type { Grant } from '../../../src/emulator/iam/grants.ts';
import { cloudTasksClient } from '../../../src/entry/tasks.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { post, pushBody } from '../../support/processes/deployables.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { startCloudFront } from '../../support/servers/cloud-front/front.ts';
import { startFreezingHost } from '../../support/servers/freezing-host/host.ts';
import { hangMs } from '../../support/time/until.ts';

const root = join(import.meta.dirname, '../../..');
const projectId = 'shop-project';
const topic = `projects/${projectId}/topics/orders`;
const subscription = `projects/${projectId}/subscriptions/billing`;
const location = `projects/${projectId}/locations/europe-west1`;
const queue = `${location}/queues/later`;
const service = `billing@${projectId}.iam.gserviceaccount.com`;
const tasksAccount = `tasks@${projectId}.iam.gserviceaccount.com`;

async function startCloud() {
  const emulator = await startEmulator({ strict: true });
  onTestFinished(emulator.close);
  // Tokens expire so soon that Google's auth library fetches a new one before each use.
  const front = await startCloudFront(emulator, { projectId, tokenSeconds: 60 });
  onTestFinished(front.close);
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await pubsub.createTopic(topic);
  await pubsub.createSubscription(topic, subscription, {
    retryPolicy: { minimumBackoff: { seconds: 1 } },
  });
  await tasks.createQueue({
    parent: location,
    queue: { name: queue, retryConfig: { maxAttempts: -1 } },
  });
  await Promise.all([pubsub.close(), tasks.close()]);
  return { emulator, front };
}

/** The IAM grants listed in docs/deploying.md. */
const documentedGrants: readonly Grant[] = [
  { role: 'roles/datastore.user' },
  { role: 'roles/pubsub.publisher', on: topic },
  { role: 'roles/pubsub.subscriber', on: subscription },
  { role: 'roles/pubsub.viewer', on: topic },
  { role: 'roles/pubsub.viewer', on: subscription },
  { role: 'roles/cloudtasks.enqueuer', on: queue },
  { role: 'roles/cloudtasks.taskDeleter', on: queue },
  {
    role: 'roles/iam.serviceAccountUser',
    on: `projects/${projectId}/serviceAccounts/${tasksAccount}`,
  },
];

/** A program that publishes a set of messages each time it reads a line from stdin. */
const program = `
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { connect, deadLetter } from 'pubsub-toolkit';

const { PORT } = process.env;
const ptk = await connect({ queues: ['${queue}'], release: { url: 'http://127.0.0.1:' + PORT, account: '${tasksAccount}' } });
const server = createServer(ptk.release).listen(PORT, '127.0.0.1');
await ptk.subscribe('billing', (message, { attempt }) => {
  const key = message.json();
  if (key.endsWith('retried') && attempt === 1) throw new Error('not yet');
  if (key.endsWith('dead')) return deadLetter('refused', 'no such customer');
  console.log('handled', key);
}, { retry: { minMs: 10 } });

for await (const round of createInterface({ input: process.stdin })) {
  const publish = (name, more, options) => ptk.publish('orders', { key: round + ' ' + name, json: round + ' ' + name, ...more }, options);
  for (const name of ['once', 'once', 'retried', 'dead']) await publish(name);
  for (const name of ['first', 'second']) await publish(name, { stream: round });
  await ptk.firestore.runTransaction((transaction) => publish('within', {}, { transaction }));
  await publish('later', { delayMs: 200 });
  await publish('never', { id: round, delayMs: 3_600_000 });
  await ptk.delays.cancel(round);
  console.log('published', round);
}
await ptk.close();
server.close();`;

test('connect works over TLS with the documented grants, also after its tokens and connections have ended', async () => {
  const { emulator, front } = await startCloud();
  const env = {
    ...(await front.account(service, documentedGrants)),
    PORT: String(await freePort()),
  };
  const lines: string[] = [];
  const { child, ended } = startNode(
    { args: ['--input-type=module', '-e', program], env, cwd: root },
    (line) => lines.push(line),
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  const names = ['first', 'later', 'once', 'retried', 'second', 'within'];
  const handled = (round: string) =>
    lines.filter((line) => line.startsWith(`handled ${round} `)).map((line) => line.split(' ')[2]);
  const play = async (round: string, deadLetters: number) => {
    child.stdin?.write(`${round}\n`);
    const isDone = () =>
      lines.includes(`published ${round}`) &&
      handled(round).length >= names.length &&
      Object.keys(emulator.firestore.collection('ptk-dead-letters')).length === deadLetters &&
      emulator.pubsub.backlog(subscription) + emulator.tasks.pending().length === 0;
    await vi.waitUntil(() => isDone() || child.exitCode !== null, hangMs).catch(() => {});
    expect(isDone(), lines.join('\n')).toBe(true);
  };

  await play('a', 1);
  expect(front.calls.filter(({ refusal }) => refusal)).toEqual([]);
  front.expireTokens();
  expect(front.goAway()).toBeGreaterThanOrEqual(3);
  await play('b', 2);
  child.stdin?.end();
  expect(await ended, lines.join('\n')).toEqual({ code: 0, signal: null });

  for (const round of ['a', 'b']) {
    expect(handled(round).sort()).toEqual(names);
    expect(handled(round).filter((name) => name === 'first' || name === 'second')).toEqual([
      'first',
      'second',
    ]);
  }
  // `cloudtasks.queues.get` may be denied: `connect` checks the queue only if it has that
  // permission.
  expect(
    emulator.permissionsDenied().filter(({ permission }) => permission !== 'cloudtasks.queues.get'),
  ).toEqual([]);
});

test('the built dedup function publishes a key once, frozen between pushes and after its tokens have ended', async () => {
  const { emulator, front } = await startCloud();
  const datastore = {
    role: 'roles/datastore.user',
    on: `projects/${projectId}/databases/pubsub-toolkit`,
  };
  const settings = {
    FUNCTION_TARGET: 'dedup',
    CONSUMER: 'billing',
    SINK: `topic:${topic}`,
    FIRESTORE_DATABASE: 'pubsub-toolkit',
  };
  const host = await startFreezingHost({
    args: [
      join(
        dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')),
        'main.js',
      ),
    ],
    cwd: join(root, 'dist/deploy/functions'),
    env: {
      ...(await front.account(service, [datastore])),
      ...settings,
      GOOGLE_CLOUD_PROJECT: projectId,
      STORE_TIMEOUT_MS: '60000',
    },
  });
  onTestFinished(host.close);
  const push = (key: string) => post(host.url, pushBody({ 'ptk-key': key }));

  expect(await push('refused')).toBeGreaterThanOrEqual(400);
  expect(emulator.permissionsDenied(), host.lines.join('\n')).toEqual([
    { account: service, permission: 'pubsub.topics.publish', resource: topic },
  ]);
  await emulator.account(service, [datastore, { role: 'roles/pubsub.publisher', on: topic }]);
  expect([await push('a'), await push('a')]).toEqual([204, 204]);
  front.expireTokens();
  front.goAway();
  expect([await push('a'), await push('b')]).toEqual([204, 204]);
  expect(
    emulator.pubsub.messages(subscription).map(({ message }) => message.attributes['ptk-key']),
  ).toEqual(['a', 'b']);
  expect(front.calls.map(({ protocol }) => protocol)).toContain('rest');
});
