import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'vitest';
import { previousRelease } from '../../../tools/simulate/toolkit/git-history.ts';
import { billingRoute, existingPostgres, projectId } from '../cases.ts';
import { sentence } from '../deployment.ts';
import { installRelease, isOfRoutePolicy, upgradeModules } from '../released-modules.ts';
import { plant, treeOfRepository } from '../workspace.ts';
import { projectNumber, serviceUri } from './mock/output-fields.ts';
import { cloudRunServices, deployedVariables, openProject, routeTo } from './project.ts';

const timeout = 1_800_000;

/** Uses Postgres, so that the apply has no Firestore indexes to create. */
const small = { postgres: existingPostgres, features: { observability: false } };

const unknownVariableError = 'Provider produced inconsistent final plan';

test.concurrent('a route moves to a new service in two applies, or in one if its URL is written out', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { mock, configure } = await openProject(context);
  const moveTo = (service: string, route = routeTo(service, 'orders')) =>
    configure({ ...small, routes: { billing: route } }, cloudRunServices(service));
  const sink = async () => (await deployedVariables(mock, 'ptk-route-billing')).SINK;
  expect(await moveTo('first').init()).toEqual([]);
  expect(await moveTo('first').apply()).toEqual([]);

  expect(sentence(await moveTo('second').apply())).toContain(unknownVariableError);
  expect(readFileSync(join(treeOfRepository, 'README.md'), 'utf8')).toContain(unknownVariableError);
  expect(await sink()).toBe(serviceUri('first'));
  expect(await moveTo('second').apply()).toEqual([]);
  expect(await sink()).toBe(serviceUri('second'));

  const url = `https://third-${projectNumber}.europe-west1.run.app`;
  const third = moveTo('third', {
    topic: 'orders',
    url,
    service: `\${google_cloud_run_v2_service.third.name}`,
  });
  expect(await third.apply()).toEqual([]);
  expect(await sink()).toBe(url);
  expect(await third.changes()).toEqual([]);
});

test.concurrent('a secret version that the same apply creates takes two applies', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { mock, configure } = await openProject(context);
  const secret = `projects/${projectId}/secrets/${existingPostgres.secret}`;
  const secret_version = `\${google_secret_manager_secret_version.url.version}`;
  const withUrl = (secret_data: string) =>
    configure(
      { ...small, postgres: { ...existingPostgres, secret_version } },
      { google_secret_manager_secret_version: { url: { secret, secret_data } } },
    );
  expect(await withUrl('old').init()).toEqual([]);
  expect(await withUrl('old').apply()).toEqual([]);

  expect(sentence(await withUrl('new').apply())).toContain(unknownVariableError);
  expect(await withUrl('new').apply()).toEqual([]);
  expect(await deployedVariables(mock, 'ptk-dedup')).toMatchObject({
    DATABASE_URL_SECRET: `${secret}/versions/2`,
  });
});

test.concurrent('the release service, the queues and the cache each change in one apply', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { configure } = await openProject(context);
  let inputs = { ...small, features: { delay: true, observability: false } };
  expect(await configure(inputs).init()).toEqual([]);
  for (const change of [
    {},
    {
      delay: { release: 'function', draining_release: 'app_engine' },
      dedup_backend: 'redis',
      drained: ['dedup_backend', 'features.stored_retries'],
    },
    { queues: { count: 2, draining: 1 }, cache: { memory_size_gb: 2 }, drained: [] },
    {
      delay: { release: 'function' },
      queues: { generation: 2 },
      dedup_backend: 'valkey',
      cache: {},
      drained: ['delay.release', 'queues', 'dedup_backend'],
    },
  ]) {
    inputs = { ...inputs, ...change };
    expect(await configure(inputs).apply(), JSON.stringify(change)).toEqual([]);
    expect.soft(await configure(inputs).changes(), JSON.stringify(change)).toEqual([]);
  }
});

test.concurrent('the library module adds a queue, a topic and a subscription in one apply', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { root, mock, deploymentOf } = await openProject(context);
  const folder = 'examples/library';
  const deployment = deploymentOf({ name: folder, folder, variables: { project_id: projectId } });
  expect(await deployment.init()).toEqual([]);
  expect(await deployment.apply()).toEqual([]);

  const file = `${folder}/main.tf`;
  plant(root, [
    { file, from: '{ orders = {} }', to: '{ orders = {}, refunds = {} }\nqueues = { count = 2 }' },
    {
      file,
      from: 'push_path = "/pubsub" }',
      to: 'push_path = "/pubsub", ack_deadline_seconds = 120 }, refunds = { topic = "refunds" }',
    },
  ]);
  expect(await deployment.apply()).toEqual([]);
  const service = `/run/v2/projects/${projectId}/locations/europe-west1/services/shop`;
  expect(JSON.stringify(await mock.call('GET', service))).toContain('/queues/shop-tasks-1-1');
  expect(await deployment.changes()).toEqual([]);
});

test.concurrent.for(['0.6.0', previousRelease] as const)(
  'both modules, applied with %s, plan no replacement',
  {
    timeout,
    tags: 'git-history',
  },
  async (release, context) => {
    const { expect } = context;
    const { root, configure, deploymentOf } = await openProject(context);
    installRelease(root, release);
    const folder = 'examples/library';
    const deployments = [
      configure({
        features: { fifo: true, delay: true, keep_dedup: true },
        routes: { billing: { ...billingRoute, topic: 'invoices' } },
        delay: { release: 'function', draining_release: 'app_engine' },
        queues: { count: 2, draining: 1 },
        firestore: { name: 'functions' },
      }),
      deploymentOf({ name: folder, folder, variables: { project_id: projectId } }),
    ];
    for (const deployment of deployments)
      expect([...(await deployment.init()), ...(await deployment.apply())]).toEqual([]);

    upgradeModules(root);
    for (const deployment of deployments) {
      expect(await deployment.init()).toEqual([]);
      const changes = (await deployment.changes()).filter((change) => !isOfRoutePolicy(change));
      expect(changes.filter((change) => !/: (create|update)$|^output /.test(change))).toEqual([]);
    }
  },
);
