import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { tryParseJson } from '../../../src/shared/core/json.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { startCloudFront } from '../../support/servers/cloud-front/front.ts';
import { hangMs } from '../../support/time/until.ts';
import {
  account,
  accountResource,
  type Deployment,
  deploy,
  type Mistakes,
  projectId,
  pushConfig,
  queue,
  shippedIndexes,
  subscription,
  topic,
  withoutOverride,
} from '../support/doctor-deployment.ts';

type Planted = Mistakes & {
  readonly plant?: (deployment: Deployment) => Promise<unknown>;
  /**
   * The only step of `doctor` that must fail, and a pattern for its only finding, covering the
   * subject, the cause and the fix.
   */
  readonly fails: readonly [step: string, finding: RegExp];
};

const agent = 'serviceAccount:service-123@gcp-sa-pubsub.iam.gserviceaccount.com';
const readsPolicies = [{ role: 'roles/pubsub.admin', on: `projects/${projectId}` }];
const deadLetterPolicy = { deadLetterTopic: topic('letters'), maxDeliveryAttempts: 20 };

const planted: Readonly<Record<string, Planted>> = {
  'no grant on the database': {
    serviceLacks: ['datastore.user', ''],
    fails: ['database', /may not read.*roles\/datastore\.user$/],
  },
  'a grant that only reads the database': {
    serviceLacks: ['datastore.user', ''],
    serviceHas: [{ role: 'roles/datastore.viewer' }],
    fails: ['probe setup', /PERMISSION_DENIED.*roles\/datastore\.user$/],
  },
  'no grant to publish': {
    serviceLacks: ['pubsub.publisher', 'orders'],
    fails: ['topics', /^topic orders.*policy-binding orders .*pubsub\.publisher/],
  },
  'no grant to pull': {
    serviceLacks: ['pubsub.subscriber', 'billing'],
    fails: ['subscriptions', /^subscription billing.*pubsub\.subscriber/],
  },
  'no grant to create tasks': {
    serviceLacks: ['cloudtasks.enqueuer', ''],
    fails: ['queues', /tasks queues add-iam.*cloudtasks\.enqueuer/],
  },
  'no grant to act as the account of tasks': {
    serviceLacks: ['iam.serviceAccountUser', account('tasks')],
    fails: ['delay', /service-accounts add-iam-policy-binding tasks@.*iam\.serviceAccountUser/],
  },
  'no grant to see App Engine': {
    isOnAppEngine: true,
    fails: ['delay', /--role=roles\/appengine\.appViewer$/],
  },
  'a release that has lost its grant on the database': {
    plant: ({ emulator }) => emulator.account(account('release'), []),
    fails: ['delay', /returns 503.*datastore\.user/],
  },
  'a missing composite index': {
    indexes: { ...shippedIndexes, indexes: shippedIndexes.indexes.slice(1) },
    fails: ['indexes', /^index of ptk-outbox by state, stream, nextAttemptAt.*migrate --firestore/],
  },
  'a missing single-field index': {
    indexes: withoutOverride('ptk-dead-letters', 'consumer'),
    fails: ['TTL and exemptions', /^index of ptk-dead-letters by consumer.*migrate --firestore/],
  },
  'a missing TTL policy': {
    indexes: withoutOverride('ptk-dedup', 'expireAt'),
    fails: ['TTL and exemptions', /^TTL policy of ptk-dedup.*migrate --firestore/],
  },
  'another database than that of a release at a URL': {
    variables: { FIRESTORE_DATABASE: '(default)' },
    fails: ['delay', /reads a database or prefix other than.*export FIRESTORE_DATABASE/],
  },
  'another database than that of a release on App Engine': {
    isOnAppEngine: true,
    variables: { FIRESTORE_DATABASE: '(default)' },
    fails: ['release database', /export FIRESTORE_DATABASE=pubsub-toolkit$/],
  },
  'a release URL where nothing listens': {
    plant: async ({ server }) =>
      void server.removeAllListeners('connection').on('connection', (socket) => socket.destroy()),
    fails: ['delay', /cannot reach it.*RELEASE_URL is wrong/],
  },
  'a release URL that completes every task': {
    plant: async ({ server }) =>
      void server.removeAllListeners('request').on('request', (_, response) => response.end()),
    fails: ['delay', /completed the task without publishing/],
  },
  'a release on App Engine with other queues': {
    isOnAppEngine: true,
    serviceHas: [{ role: 'roles/appengine.appViewer' }],
    releaseVariables: { TASK_QUEUES: `${queue}-other` },
    fails: ['delay', /accepts no tasks from \S+later: add the queue/],
  },
  'a release that expects another account': {
    releaseVariables: { RELEASE_ACCOUNT: account('other') },
    fails: ['delay', /rejects its token.*RELEASE_ACCOUNT=tasks@/],
  },
  'a release that gives up on the probe topic, and makes a later task': {
    releaseLacks: ['pubsub.publisher', 'shop-probe'],
    releaseVariables: { DELAY_MAX_ATTEMPTS: '1' },
    fails: ['delay', /could not publish it.*roles\/pubsub\.publisher on shop-probe/],
  },
  'a release that gives up on another database, and makes a later task': {
    releaseVariables: { FIRESTORE_DATABASE: 'other', DELAY_MAX_ATTEMPTS: '1' },
    fails: ['delay', /gave up without touching the message.*FIRESTORE_DATABASE=pubsub-toolkit/],
  },
  'a missing queue': {
    plant: ({ tasks }) => tasks.deleteQueue({ name: queue }),
    fails: ['queues', /it is missing/],
  },
  'a queue with an attempt limit': {
    plant: ({ tasks }) =>
      tasks.updateQueue({ queue: { name: queue, retryConfig: { maxAttempts: 100 } } }),
    fails: ['queues', /after 100 attempts.*--max-attempts=-1/],
  },
  'a dead-letter policy that Pub/Sub may not follow': {
    serviceHas: readsPolicies,
    async plant({ pubsub }) {
      await pubsub.subscription('billing').setMetadata({ deadLetterPolicy });
      await pubsub
        .topic('letters')
        .iam.setPolicy({ bindings: [{ role: 'roles/pubsub.publisher', members: [agent] }] });
    },
    fails: ['dead-letter grants', /service agent lacks roles\/pubsub\.subscriber on \S+billing/],
  },
  'pushes without a token': {
    plant: ({ pubsub }) =>
      pubsub.subscription('shipping').modifyPushConfig({ pushEndpoint: pushConfig.pushEndpoint }),
    fails: ['push', /sends no token/],
  },
  'no probe topic, and no grant to create one': {
    variables: { PROBE_TOPIC: '' },
    fails: ['probe setup', /export PROBE_TOPIC=ptk-probe$/],
  },
  'a probe topic that somebody else subscribes to': {
    plant: ({ pubsub }) => pubsub.createSubscription('shop-probe', 'audit'),
    fails: ['probe setup', /other subscriptions \(audit\)/],
  },
  'a probe subscription that forwards to the dead-letter topic': {
    plant: ({ pubsub }) => pubsub.subscription('shop-probe').setMetadata({ deadLetterPolicy }),
    fails: ['probe setup', /would forward probes to letters/],
  },
  'a wrong release account': {
    variables: { RELEASE_ACCOUNT: account('other') },
    fails: ['delay', /other@.*RELEASE_ACCOUNT is wrong/],
  },
  'pushes for another audience': {
    variables: { PUSH_AUDIENCE: 'https://other.example.com' },
    fails: ['push', /PUSH_AUDIENCE is https:\/\/other/],
  },
};

/** More misconfigurations, for checks that a case above or another test file already covers. */
const variants: typeof planted = {
  'no grant to publish dead letters': {
    serviceLacks: ['pubsub.publisher', 'letters'],
    fails: ['topics', /^topic letters.*pubsub\.publisher/],
  },
  'no grant to read a subscription': {
    serviceLacks: ['pubsub.viewer', 'shipping'],
    fails: ['subscriptions', /shipping.*pubsub\.viewer/],
  },
  'no grant to pull probes': {
    serviceLacks: ['pubsub.subscriber', 'shop-probe'],
    fails: ['probe setup', /shop-probe.*pubsub\.subscriber/],
  },
  'no grant to delete tasks': {
    serviceLacks: ['cloudtasks.taskDeleter', ''],
    fails: ['queues', /cloudtasks\.taskDeleter/],
  },
  'no grant to act as the account of pushes': {
    serviceLacks: ['iam.serviceAccountUser', account('push')],
    fails: ['push', /service-accounts add-iam-policy-binding push@.*iam\.serviceAccountUser/],
  },
  'a release that may not publish': {
    releaseLacks: ['pubsub.publisher', 'shop-probe'],
    fails: ['delay', /could not publish.*pubsub\.publisher/],
  },
  'a missing exemption': {
    indexes: withoutOverride('ptk-dedup', '*'),
    fails: ['TTL and exemptions', /^index exemption of ptk-dedup.*migrate --firestore/],
  },
  'a release URL of another service': {
    plant: async ({ server }) =>
      void server
        .removeAllListeners('request')
        .on('request', (_, response) => response.writeHead(404).end()),
    fails: ['delay', /returns 404: RELEASE_URL is wrong/],
  },
  'a platform that rejects the tasks': {
    plant: async ({ server }) =>
      void server
        .removeAllListeners('request')
        .on('request', (_, response) => response.writeHead(403).end()),
    fails: [
      'delay',
      /platform rejects the token \(403\).*--member=serviceAccount:tasks@\S+ --role=roles\/run\.invoker/,
    ],
  },
  'a release that expects another audience': {
    releaseVariables: { RELEASE_URL: 'https://release.example.com' },
    fails: ['delay', /rejects its token.*audience RELEASE_URL=http:/],
  },
  'a paused queue': {
    plant: ({ tasks }) => tasks.pauseQueue({ name: queue }),
    fails: ['queues', /it is paused.*resumeQueue/],
  },
  'an expiring subscription': {
    plant: ({ pubsub }) =>
      pubsub
        .subscription('billing')
        .setMetadata({ expirationPolicy: { ttl: { seconds: 31 * 86_400 } } }),
    fails: ['subscriptions', /^subscription billing.*it expires/],
  },
  'a missing subscription': {
    plant: ({ pubsub }) => pubsub.subscription('billing').delete(),
    fails: ['subscriptions', /it does not exist/],
  },
  'a dead-letter topic without a subscription': {
    plant: ({ pubsub }) => pubsub.subscription('letters').delete(),
    fails: ['topics', /^topic letters: it has no subscription.*createSubscription/],
  },
};

const cases = searchSize({ usual: planted, search: { ...planted, ...variants } });

describe('--live reports the cause, and leaves nothing behind:', () => {
  for (const [title, { plant, fails, ...mistakes }] of Object.entries(cases))
    test.concurrent(title, async ({ expect, onTestFinished }) => {
      const deployment = await deploy(onTestFinished, mistakes);
      await plant?.(deployment);
      const { code, steps } = await deployment.doctor();
      const failed = steps.flatMap(({ name, findings }) =>
        findings.map(({ what, why, command }) => [name, `${what}: ${why} ${command}`]),
      );
      expect([code, failed]).toEqual([1, [[fails[0], expect.stringMatching(fails[1])]]]);
      expect(await deployment.leftovers()).toEqual([]);
    });
});

const main = join(import.meta.dirname, '../../../dist/src/cli/main.js');

function start(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  ...nodeFlags: readonly string[]
) {
  const lines: string[] = [];
  const running = startNode({ args: [...nodeFlags, main, ...args], env }, (line) =>
    lines.push(line),
  );
  onTestFinished(() => void running.child.kill('SIGKILL'));
  const passes = (step: string) =>
    vi.waitUntil(() => lines.some((line) => new RegExp(`^ok +${step} `).test(line)), hangMs);
  return { ...running, lines, passes };
}

test('it passes through a release on App Engine, and with a dead-letter policy that has its grants', async () => {
  const serviceHas = [{ role: 'roles/appengine.appViewer' }, ...readsPolicies];
  const { doctor, calls, pubsub } = await deploy(onTestFinished, {
    isOnAppEngine: true,
    serviceHas,
  });
  await pubsub.subscription('billing').setMetadata({ deadLetterPolicy });
  await pubsub
    .topic('letters')
    .iam.setPolicy({ bindings: [{ role: 'roles/pubsub.publisher', members: [agent] }] });
  await pubsub
    .subscription('billing')
    .iam.setPolicy({ bindings: [{ role: 'roles/pubsub.subscriber', members: [agent] }] });
  const { code, steps } = await doctor();
  expect([code, steps.filter(({ status }) => status !== 'ok').map(({ name }) => name)]).toEqual([
    0,
    ['push URLs', 'schedules'],
  ]);
  expect(calls).toContain('/tasks/release');
});

test('a release that may not publish to a temporary topic is not checked, and no fault', async () => {
  const { doctor, leftovers } = await deploy(onTestFinished, {
    serviceHas: [{ role: 'roles/pubsub.editor' }],
  });
  const { code, steps } = await doctor({ PROBE_TOPIC: '' });
  const notChecked = [{ command: expect.stringContaining('PROBE_TOPIC') }];
  expect([code, steps.find(({ name }) => name === 'delay')]).toMatchObject([
    0,
    { status: 'not checked', notChecked },
  ]);
  expect(await leftovers()).toEqual([]);
});

test('two runs at once both pass, and neither relays the outbox of the service', async () => {
  const { doctor, leftovers, env, emulator } = await deploy(onTestFinished);
  const service = openRuntime(configOf('connect', env, { relay: false }), { log: silentLog });
  onTestFinished(service.close);
  const messages = [
    { key: 'a', json: 1 },
    { key: 'b', stream: 'order-17', json: 2 },
  ];
  await (await service.store()).transaction((transaction) =>
    service.publish('orders', messages, transaction),
  );
  // Waits for the record that identifies the database as the streams' origin, which the service
  // writes outside the transaction.
  await (await service.origin()).settled();
  const before = emulator.firestore.storedBytes();
  const reports = await Promise.all([doctor(), doctor()]);
  expect(reports).toMatchObject([
    { code: 0, findings: [] },
    { code: 0, findings: [] },
  ]);
  expect(emulator.firestore.storedBytes()).toEqual(before);
  expect(await leftovers()).not.toContain(subscription('billing'));
});

test('a running worker does not hide a release URL that completes every task', async () => {
  const { env, server, doctor } = await deploy(onTestFinished);
  // Until a message is due, only its task can release it.
  const dueInMs: number[] = [];
  server.removeAllListeners('request').on('request', async (request, response) => {
    const { dueAtMs } = Object(tryParseJson(Buffer.concat(await request.toArray()).toString()));
    if (dueAtMs) dueInMs.push(dueAtMs - Date.now());
    response.end();
  });
  const worker = openRuntime(configOf('connect', env, { cpu: 'always' }), { log: silentLog });
  onTestFinished(() => worker.close());
  await worker.startBackground();
  expect(JSON.stringify(await doctor())).toContain('completed the task without publishing');
  expect(dueInMs[0]).toBeGreaterThan(3_600_000);
});

test('on SIGINT it cleans up, and exits 2', async () => {
  const { args, env, leftovers, tasks, server } = await deploy(onTestFinished);
  // The release service responds with 409 and its task is retried only after an hour, so `doctor`
  // is still waiting when the signal arrives.
  server
    .removeAllListeners('request')
    .on('request', (_, response) => response.writeHead(409).end());
  const hour = { seconds: 3_600 };
  await tasks.updateQueue({
    queue: { name: queue, retryConfig: { maxAttempts: -1, minBackoff: hour, maxBackoff: hour } },
  });
  const { child, ended, lines } = start(args, env);
  await vi.waitUntil(
    async () => (await tasks.listTasks({ parent: queue }))[0][0]?.lastAttempt?.responseStatus,
    hangMs,
  );
  child.kill('SIGINT');
  expect([(await ended).code, lines.at(-1)]).toEqual([2, 'stopped: interrupted']);
  expect(await leftovers()).toEqual([]);
});

test('a release that never answers fails the step in time, and its cancelled entry stays so that it makes no dead letter', async () => {
  const { env, server, leftovers } = await deploy(onTestFinished);
  server.removeAllListeners('request');
  const { ended, lines } = start(['doctor', '--live', '--timeout', '20s'], env);
  expect((await ended).code).toBe(1);
  expect(lines).toContainEqual(
    expect.stringMatching(/^failed +delay .*has not published the message.* after 20 s/),
  );
  expect((await leftovers()).sort()).toEqual(['ptk-delays', 'ptk-relays']);
});

test('the next run cleans up after one that was killed, also its temporary topic', async () => {
  const { args, env, doctor, leftovers } = await deploy(onTestFinished, {
    serviceHas: [{ role: 'roles/pubsub.editor' }],
  });
  const { child, ended, passes } = start(args, { ...env, PROBE_TOPIC: '' });
  await passes('in order');
  child.kill('SIGKILL');
  await ended;
  expect(await leftovers()).toEqual(
    expect.arrayContaining(['ptk-cursors', expect.stringMatching(/topics\/ptk-doctor-/)]),
  );
  expect(await doctor()).toMatchObject({ code: 0 });
  expect(await leftovers()).toEqual([]);
});

const oldestClients = `import { registerHooks } from 'node:module';
registerHooks({ resolve: (name, context, next) =>
  next(name.replace(/^@google-cloud\\/(pubsub|firestore|tasks)$/, '$1-oldest'), context) });`;

test.each(searchSize({ usual: ['newest'], search: ['newest', 'oldest'] }))(
  'over TLS it takes the output of Terraform from standard input, and impersonates the account of the service, with the %s clients',
  async (clients) => {
    const nodeFlags =
      clients === 'oldest'
        ? [`--import=data:text/javascript,${encodeURIComponent(oldestClients)}`]
        : [];
    const { emulator, variables, leftovers } = await deploy(onTestFinished);
    const front = await startCloudFront(emulator, { projectId });
    onTestFinished(front.close);
    const args = [
      'doctor',
      '--live',
      '--terraform',
      '-',
      '--impersonate-service-account',
      account('shop'),
    ];
    const subscriptions = {
      value: { billing: subscription('billing'), shipping: subscription('shipping') },
    };
    const runAs = async (env: Readonly<Record<string, string>>) => {
      const { child, lines } = start(args, env, ...nodeFlags);
      child.stdin?.end(JSON.stringify({ environment: { value: variables }, subscriptions }));
      return [(await once(child, 'close'))[0], lines.join('\n')];
    };
    expect(await runAs(await front.account('guest@example.com', []))).toEqual([
      2,
      expect.stringContaining('iam.serviceAccountTokenCreator'),
    ]);
    const operator = await front.account('operator@example.com', [
      { role: 'roles/iam.serviceAccountTokenCreator', on: accountResource('shop') },
    ]);
    expect(await runAs(operator)).toEqual([
      0,
      expect.stringMatching(
        /as shop@.*ok +TTL.*ok +push.*serviceAccountUser granted.*ok +delay.*ok +cleanup/s,
      ),
    ]);
    expect(new Set(front.calls.map((call) => `${call.account} ${call.refusal}`))).toEqual(
      new Set([`${account('shop')} undefined`]),
    );
    expect(await leftovers()).toEqual([]);
  },
);
