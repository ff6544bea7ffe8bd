import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import type { Job } from '../../../src/shared/backends/google/admin.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { startFunction, startReleaseFunction } from '../../support/processes/deployables.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { startCloudFront } from '../../support/servers/cloud-front/front.ts';
import { hangMs } from '../../support/time/until.ts';
import { startFront } from '../../terraform/hooks/front.ts';
import {
  account,
  accountResource,
  deploy,
  type Mistakes,
  projectId,
  queue,
  type Report,
  subscription,
} from '../support/doctor-deployment.ts';

type OnFinished = (close: () => Promise<void>) => void;
type Given = Mistakes & {
  readonly removesSignatures?: boolean;
  readonly trustsPlatform?: boolean;
  readonly mayInvoke?: boolean;
  readonly path?: string;
  readonly serviceVariables?: Readonly<Record<string, string>>;
};

const main = join(import.meta.dirname, '../../../dist/src/cli/main.js');
const withoutQueue = { TASK_QUEUES: '', RELEASE_URL: '' };
const location = `projects/${projectId}/locations/us-central1`;

/** A push service in production mode behind a platform that authenticates its callers. */
async function deployService(onFinished: OnFinished, given: Given = {}) {
  const deployment = await deploy(onFinished, given);
  const { emulator, pubsub } = deployment;
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const platform = await startFront({
    identity: emulator.identity,
    mayInvoke: () => given.mayInvoke ?? true,
    target: () => `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    removesSignatures: given.removesSignatures ?? false,
  });
  const { url } = platform;
  const oidcToken = { serviceAccountEmail: account('push'), audience: url };
  await pubsub
    .subscription('shipping')
    .modifyPushConfig({ pushEndpoint: url + (given.path ?? '/pubsub'), oidcToken });
  const variables = { ...deployment.variables, PUSH_AUDIENCE: url, RELEASE_URL: url };
  const trust = given.trustsPlatform ? ({ token: 'platform' } as const) : {};
  const service = openRuntime(
    configOf(
      'connect',
      { ...emulator.env, ...variables, PTK_EMULATOR_MODE: 'production', ...given.serviceVariables },
      { cpu: 'requests', ...(given.trustsPlatform && { release: trust }) },
    ),
    { log: silentLog },
  );
  onFinished(async () => {
    server.closeAllConnections();
    await Promise.all([once(server.close(), 'close'), platform.close(), service.close()]);
  });
  const handler = vi.fn(async () => undefined);
  const receive = (name: string) =>
    service.receive(
      { name, topic: undefined, consumer: { name, mode: 'lease', dedup: {} }, pull: {}, ...trust },
      handler,
    );
  const routes: Record<string, RequestListener> = {
    '/pubsub': (await receive('shipping')).listener,
    '/other': (await receive('other')).listener,
    '/work': service.work,
    '/tasks/release': service.delays.release,
    '/hangs': () => {},
    '/acks': (_, response) => void response.end(),
  };
  server.on('request', (request, response) =>
    (routes[request.url ?? ''] ?? (() => response.writeHead(404).end()))(request, response),
  );
  await service.registration.renewed();
  await vi.waitUntil(async () => (await service.registry()).subscriptions.length === 2, hangMs);
  return {
    ...deployment,
    url,
    routes,
    variables,
    handler,
    env: { ...deployment.env, ...variables },
    doctor: (more = {}) => deployment.doctor({ ...variables, ...more }),
    /**
     * What the test has left behind, except for the registrations, state and statistics that the
     * service itself writes.
     */
    leftovers: async () =>
      (await deployment.leftovers()).filter(
        (name) => !/^ptk-(services|consumers|relays|.*lateness)$/.test(name),
      ),
  };
}

const problemsOf = (
  { steps }: Pick<Report, 'steps'>,
  kind: 'findings' | 'notChecked',
  only?: string,
) =>
  steps
    .filter(({ name }) => name === (only ?? name))
    .flatMap((step) => step[kind].map(({ why, command }) => `${step.name}: ${why} ${command}`));
const statusOf = ({ steps }: Pick<Report, 'steps'>, step: string) =>
  steps.find(({ name }) => name === step)?.status;

describe('a probe of a push URL calls no handler, and leaves nothing:', () => {
  const cases: Record<string, Given & { readonly finds: readonly RegExp[] }> = {
    'a sound service': { finds: [] },
    'a platform that removes signatures': {
      removesSignatures: true,
      finds: [
        /^delay: .*without its signature.*--update-env-vars=RELEASE_TOKEN=platform/,
        /^push URLs: .*without its signature.*token: 'platform' to receive/,
      ],
    },
    'a platform that removes signatures, with the advised options': {
      removesSignatures: true,
      trustsPlatform: true,
      finds: [],
    },
    'no grant to invoke the service': {
      mayInvoke: false,
      finds: [/^delay: .*tasks@.*run\.invoker/, /^push URLs: the platform.*push@.*run\.invoker/],
    },
    'a service that expects another account': {
      serviceVariables: { PUSH_ACCOUNT: account('other') },
      finds: [/^push URLs: .*rejects its token.*--update-env-vars=PUSH_ACCOUNT=push@/],
    },
    'the receiver of another subscription': {
      path: '/other',
      finds: [/^push URLs: .*another handler/],
    },
  };
  const variants: typeof cases = {
    'a missing route': {
      path: '/missing',
      finds: [/^push URLs: .*returns 404.*--push-endpoint=URL/],
    },
    'a route that acks everything': { path: '/acks', finds: [/^push URLs: .*acked without being/] },
    'the work route': { path: '/work', finds: [/^push URLs: .*another handler/] },
  };
  const selected = searchSize({ usual: cases, search: { ...cases, ...variants } });
  for (const [title, { finds, ...given }] of Object.entries(selected))
    test.concurrent(title, async ({ expect, onTestFinished }) => {
      const { doctor, handler, leftovers } = await deployService(onTestFinished, given);
      const report = await doctor();
      expect(problemsOf(report, 'findings')).toEqual(
        finds.map((one) => expect.stringMatching(one)),
      );
      expect(statusOf(report, 'push URLs')).toBe(finds.length > 0 ? 'failed' : 'ok');
      expect([handler.mock.calls, await leftovers()]).toEqual([[], []]);
    });
});

test.concurrent.for<[string, Given, Record<string, string>, RegExp]>([
  [
    'it may not read tasks',
    { serviceLacks: ['cloudtasks.viewer', ''] },
    {},
    /queues add-iam.*cloudtasks\.viewer/,
  ],
  [
    'it may not create a queue',
    {},
    withoutQueue,
    /temporary queue.*--member=user:EMAIL --role=roles\/cloudtasks\.admin/,
  ],
  [
    'it may not act as the push account',
    {
      serviceLacks: ['iam.serviceAccountUser', account('push')],
      serviceHas: [{ role: 'roles/cloudtasks.admin' }, { role: 'roles/appengine.appViewer' }],
    },
    withoutQueue,
    /add-iam-policy-binding push@.*iam\.serviceAccountUser/,
  ],
])(
  'doctor names the missing role if %s',
  async ([, given, variables, line], { expect, onTestFinished }) => {
    const { doctor, leftovers, tasks } = await deployService(onTestFinished, given);
    const report = await doctor(variables);
    expect(problemsOf(report, 'notChecked', 'push URLs')).toEqual([expect.stringMatching(line)]);
    expect([report.findings, await leftovers()]).toEqual([[], []]);
    expect((await tasks.listQueues({ parent: location }))[0]).toEqual([]);
  },
);

test('a URL that no receiver has registered gets no request', async () => {
  const { doctor, pubsub, url, calls } = await deploy(onTestFinished);
  const [{ pushConfig }] = await pubsub.subscription('shipping').getMetadata();
  await pubsub
    .subscription('shipping')
    .modifyPushConfig({ ...pushConfig, pushEndpoint: `${url}/own` });
  expect(problemsOf(await doctor(), 'notChecked', 'push URLs')).toEqual([
    expect.stringContaining('no receiver has registered'),
  ]);
  expect(calls).not.toContain('/own');
});

test.each(['SIGINT', 'SIGKILL'] as const)(
  'the task and the temporary queue are removed after %s',
  async (signal) => {
    const { args, env, routes, tasks, doctor } = await deployService(onTestFinished, {
      serviceHas: [{ role: 'roles/cloudtasks.admin' }],
    });
    const { '/pubsub': receiver } = routes;
    const called = new Promise((resolve) => Object.assign(routes, { '/pubsub': resolve }));
    const { child, ended } = startNode(
      { args: [main, ...args], env: { ...env, ...withoutQueue } },
      () => {},
    );
    onTestFinished(() => void child.kill('SIGKILL'));
    await called;
    const queues = async () => (await tasks.listQueues({ parent: location }))[0];
    expect(await queues()).toHaveLength(1);
    child.kill(signal);
    await ended;
    Object.assign(routes, { '/pubsub': receiver });
    if (signal === 'SIGKILL') expect(statusOf(await doctor(withoutQueue), 'push URLs')).toBe('ok');
    expect(await queues()).toEqual([]);
  },
);

test('a URL that never responds fails the step, and its task is deleted', async () => {
  const { args, env, leftovers } = await deployService(onTestFinished, { path: '/hangs' });
  const lines: string[] = [];
  await runCli([...args.slice(0, -1), '30s'], env, (line) => void lines.push(line));
  expect(lines).toContainEqual(
    expect.stringMatching(/^failed +push URLs .*has not responded in time/),
  );
  expect(await leftovers()).toEqual([]);
});

test('each function answers its own probe, and publishes nothing', async () => {
  const { emulator, pubsub, variables, leftovers } = await deploy(onTestFinished);
  const env = { ...emulator.env, ...variables };
  const own = { ...env, CONSUMER: 'c', SINK: 'topic:orders', FINAL_TOPIC: 'orders' };
  const names = ['dedup', 'fifo', 'delay'] as const;
  const functions = await Promise.all(names.map((name) => startFunction(name, own)));
  for (const { kill } of functions) onTestFinished(kill);
  await pubsub.createTopic('input');
  for (const [index, name] of [...names, 'swapped-fifo'].entries())
    await pubsub.createSubscription('input', `ptk-${name}`, {
      pushConfig: {
        pushEndpoint: functions[index % 3]?.url ?? '',
        oidcToken: { serviceAccountEmail: account(`ptk-${name}-invoker`) },
      },
    });
  const lines: string[] = [];
  const flags = [...names, 'swapped-fifo'].flatMap((name) => ['--subscription', `ptk-${name}`]);
  await runCli(
    ['doctor', '--live', '--json', ...flags],
    { ...env, PUSH_ACCOUNT: '', PUSH_AUDIENCE: '' },
    (line) => void lines.push(line),
  );
  const { steps }: Report = JSON.parse(lines.join()).doctor;
  expect(steps.find(({ name }) => name === 'push URLs')).toMatchObject({
    checked: names.map((name) => ({
      found: expect.stringContaining(`the ${name} function accepts`),
    })),
    findings: [
      { what: 'push URL of ptk-swapped-fifo', why: expect.stringContaining('another handler') },
    ],
  });
  expect((await leftovers()).filter((name) => name.startsWith('projects/'))).toEqual([]);
});

test.each(
  searchSize<[string, string][]>({
    usual: [['platform', 'ok']],
    search: [
      ['', 'failed'],
      ['platform', 'ok'],
    ],
  }),
)(
  'behind a platform that removes signatures, the release function with RELEASE_TOKEN=%s has the delay step %s',
  async (RELEASE_TOKEN, status) => {
    const { emulator, variables, doctor } = await deploy(onTestFinished);
    const platform = await startFront({
      identity: emulator.identity,
      mayInvoke: () => true,
      target: () => release.url,
      removesSignatures: true,
    });
    onTestFinished(platform.close);
    const RELEASE_URL = platform.url;
    const release = await startReleaseFunction({
      ...emulator.env,
      ...variables,
      FINAL_TOPIC: 'orders',
      RELEASE_URL,
      RELEASE_TOKEN,
    });
    onTestFinished(release.kill);
    const report = await doctor({ RELEASE_URL });
    expect(statusOf(report, 'delay')).toBe(status);
    expect(/without its signature/.test(problemsOf(report, 'findings').join())).toBe(
      status === 'failed',
    );
  },
);

test('over TLS it probes as the service, and reads the schedule as the person who runs it', async () => {
  const { emulator, variables, url } = await deployService(onTestFinished);
  const job: Job = {
    name: `${queue.replace(/\/queues.*/, '')}/jobs/shop-work`,
    state: 'ENABLED',
    httpTarget: {
      uri: `${url}/work`,
      httpMethod: 'POST',
      oidcToken: { serviceAccountEmail: account('push'), audience: url },
    },
    lastAttemptTime: '2026-01-01T00:00:00Z',
  };
  const jobs = [{ name: `${job.name}-not` }, job];
  const front = await startCloudFront(emulator, { projectId, jobs: () => jobs });
  onTestFinished(front.close);
  const runWith = async (...roles: string[]) => {
    const grants = [
      { role: 'roles/iam.serviceAccountTokenCreator', on: accountResource('shop') },
      ...roles.map((role) => ({ role })),
    ];
    const env = { ...variables, ...(await front.account('operator@example.com', grants)) };
    const lines: string[] = [];
    const args = [
      main,
      'doctor',
      '--live',
      '--subscription',
      subscription('shipping'),
      '--impersonate-service-account',
      account('shop'),
    ];
    await once(startNode({ args, env }, (line) => lines.push(line)).child, 'close');
    return lines.join('\n');
  };
  expect(await runWith()).toMatch(
    /ok +push URLs.*not checked +schedules.*--role=roles\/cloudscheduler\.viewer/s,
  );
  expect(await runWith('roles/cloudscheduler.viewer')).toMatch(
    /ok +schedules .*job shop-work: it called/,
  );
});
