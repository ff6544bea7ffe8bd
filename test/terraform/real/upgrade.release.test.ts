/** @module-tag git-history */
import { test } from 'vitest';
import { billingRoute, projectId } from '../cases.ts';
import { type Deployment, errorsOf, sentence } from '../deployment.ts';
import { installRelease, upgradeModules } from '../released-modules.ts';
import type { Json } from './mock/json.ts';
import type { Mock } from './mock/server.ts';
import { deployedVariables, openProject } from './project.ts';

const timeout = 1_800_000;
const subscriptions = `/pubsub/v1/projects/${projectId}/subscriptions`;
const subscriptionOf = async (mock: Mock, name: string) =>
  (await mock.call('GET', `${subscriptions}/${name}`)).body;
const isOrdered = async (mock: Mock, name: string) =>
  (await subscriptionOf(mock, name)).enableMessageOrdering === true;
const lossesOf = async (deployment: Deployment) =>
  (await deployment.changes()).filter((change) => !/: (create|update)$|^output /.test(change));
const address = (name: string) =>
  `module.toolkit.module.subscription["${name}"].google_pubsub_subscription.this`;

test.concurrent('the root module of 0.7.0 keeps its subscriptions, and -replace orders one', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { root, mock, configure } = await openProject(context);
  installRelease(root, '0.7.0');
  const inputs = {
    features: { fifo: true, delay: true },
    topics: { fifo: 'ptk-dedup-out' },
    sinks: { fifo: 'https://steps.example.com' },
    dedup_backend: 'redis',
    routes: { billing: billingRoute },
  };
  const deployment = configure(inputs);
  expect([...(await deployment.init()), ...(await deployment.apply())]).toEqual([]);

  upgradeModules(root);
  expect(await deployment.init()).toEqual([]);
  const route = 'module.toolkit.module.subscription["route-billing"]';
  expect(await lossesOf(deployment)).toEqual([
    `${route}.google_pubsub_subscription_iam_member.agent[0]: delete`,
    `${route}.google_pubsub_topic_iam_member.dead_letter_agent[0]: delete`,
  ]);
  expect(await deployment.applyChanges()).toEqual([]);
  expect(await deployment.changes()).toEqual([]);
  expect(await isOrdered(mock, 'ptk-dedup')).toBe(false);
  expect(await subscriptionOf(mock, 'ptk-fifo')).toMatchObject({ ackDeadlineSeconds: 100 });
  const updated = await subscriptionOf(mock, 'ptk-route-billing');
  expect(updated).toMatchObject({ messageRetentionDuration: '2678400s' });
  expect(updated.deadLetterPolicy).toBeUndefined();
  expect(await deployedVariables(mock, 'ptk-route-billing')).toMatchObject({
    DEDUP_TTL_SECONDS: String(63 * 86_400),
    DEAD_LETTER_TOPIC: `projects/${projectId}/topics/ptk-route-billing-dead-letter`,
  });

  const replaceFifo = async () =>
    errorsOf(
      await deployment.terraform.run('apply', '-auto-approve', `-replace=${address('fifo')}`),
    );
  expect(await replaceFifo()).toEqual([]);
  expect(await isOrdered(mock, 'ptk-fifo')).toBe(true);
  expect(await deployment.changes()).toEqual([]);

  const nacking = configure({ ...inputs, settings: { fifo: { FIFO_EARLY: 'nack' } } });
  expect(sentence(await nacking.plan())).toContain(address('fifo').replace('toolkit', 'NAME'));
  expect(await replaceFifo()).toEqual([]);
  expect(await isOrdered(mock, 'ptk-fifo')).toBe(false);

  const settings = async () => (await mock.inventory()).filter((name) => /^firestore/.test(name));
  const before = await settings();
  expect(before.length).toBeGreaterThan(50);
  expect(await nacking.destroy()).toEqual([]);
  expect(await settings()).toEqual(before);
  expect((await mock.inventory()).filter((name) => /^(pubsub|cloudtasks)/.test(name))).toEqual([]);
});

test.concurrent('the library module of 0.7.0 keeps its subscriptions, and never ignores ordering', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { root, mock, configure } = await openProject(context);
  installRelease(root, '0.7.0');
  const withInputs = (more: Json = {}, drained: readonly string[] = [], inputs: Json = {}) =>
    configure({
      source: '../../modules/library',
      name: 'shop',
      endpoint: { url: 'https://shop.example.com' },
      topics: { orders: {} },
      subscriptions: {
        plain: { topic: 'orders', push_path: '/plain' },
        ordered: { topic: 'orders', ordering: true },
        unordered: { topic: 'orders', ordering: false },
        ...more,
      },
      drained,
      ...inputs,
    });
  expect([...(await withInputs().init()), ...(await withInputs().apply())]).toEqual([]);

  upgradeModules(root);
  expect(await withInputs().init()).toEqual([]);
  expect(await lossesOf(withInputs())).toEqual([]);
  const added = { added: { topic: 'orders' } };
  expect(await withInputs(added).apply()).toEqual([]);
  const names = ['plain', 'ordered', 'unordered', 'added', 'shop-dead-letter'];
  const orderings = await Promise.all(names.map((name) => isOrdered(mock, name)));
  expect(orderings).toEqual([false, true, false, true, false]);

  const changed = {
    plain: { topic: 'orders', push_path: '/plain', ordering: true },
    added: { topic: 'orders', ordering: false },
  };
  const drained = ['subscriptions.added', 'subscriptions.plain'];
  expect(sentence(await withInputs(changed).plan())).toContain(JSON.stringify(drained));
  const replacing = withInputs(changed, [...drained, 'subscriptions.ordered']);
  expect((await lossesOf(replacing)).filter((change) => /subscription\.this/.test(change))).toEqual(
    ['added', 'plain'].map((name) => `${address(name)}: delete and create`),
  );
  expect(await replacing.applyChanges()).toEqual([]);
  expect([await isOrdered(mock, 'plain'), await isOrdered(mock, 'added')]).toEqual([true, false]);
  expect(await replacing.changes()).toEqual([]);
  // Neither the end of `drained` nor that of `ordering` replaces a subscription again.
  const later = await withInputs(added).changes();
  expect(later.filter((change) => !change.includes('terraform_data.lasting'))).toEqual([]);

  const settings = async () => (await mock.inventory()).filter((name) => /^firestore/.test(name));
  const before = await settings();
  expect(await withInputs(added).destroy()).toEqual([]);
  expect(await settings()).toEqual(before);
  const again = { firestore: { create: false, indexes: false }, queues: { generation: 2 } };
  expect(await withInputs({}, [], again).apply()).toEqual([]);
  expect(await settings()).toEqual(before);
});

test.concurrent('an upgrade from 0.7.0 that also changes to an existing cache must be drained', {
  timeout,
}, async (context) => {
  const { expect } = context;
  const { root, mock, configure } = await openProject(context);
  installRelease(root, '0.7.0');
  const inputs = { dedup_backend: 'redis', features: { observability: false } };
  expect([...(await configure(inputs).init()), ...(await configure(inputs).apply())]).toEqual([]);
  const instances = `/redis/v1/projects/${projectId}/locations/europe-west1/instances`;
  await mock.call('POST', `${instances}?instanceId=keys`, {
    authorizedNetwork: `projects/${projectId}/global/networks/default`,
    redisConfigs: { 'maxmemory-policy': 'noeviction' },
  });

  upgradeModules(root);
  const moved = { ...inputs, cache: { create: false, instance: 'keys' } };
  expect(await configure(moved).init()).toEqual([]);
  expect(sentence(await configure(moved).plan())).toContain('drained = ["dedup_backend"]');
  expect(await configure({ ...moved, drained: ['dedup_backend'] }).apply()).toEqual([]);
  expect(await mock.call('GET', `${instances}/ptk-dedup`)).toMatchObject({ status: 404 });
  expect(await mock.call('GET', `${instances}/keys`)).toMatchObject({ status: 200 });
});
