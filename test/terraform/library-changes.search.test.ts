import { afterAll, beforeAll, expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { deploymentOf, sentence } from './deployment.ts';
import { type Provider, startProvider } from './provider/server.ts';
import { worldOf } from './rules/world.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, treeOfRepository, type Workspace } from './workspace.ts';

const shipping = { topic: 'orders' };
const first = {
  project_id: projectId,
  name: 'shop',
  endpoint: { url: 'https://shop.example.com' },
  topics: { orders: {} },
  subscriptions: { shipping },
};
/**
 * The inputs of the second apply. The resources that it adds must be protected against harmful
 * changes just like those of the first apply.
 */
const deployed = {
  ...first,
  topics: { orders: {}, refunds: {} },
  subscriptions: { shipping, billing: shipping },
  queues: { count: 2 },
};

let provider: Provider;
let workspace: Workspace;
const withInputs = (variables: Readonly<Record<string, unknown>>) =>
  deploymentOf(
    needTerraform(),
    workspace.root,
    { name: 'a change', folder: 'modules/library', variables },
    provider,
  );
const withChange = (change: Readonly<Record<string, unknown>>) =>
  withInputs({ ...deployed, ...change });

beforeAll(async () => {
  provider = await startProvider({});
  workspace = copyOf(treeOfRepository);
  expect([
    ...(await withInputs(first).init()),
    ...(await withInputs(first).apply()),
    ...(await withChange({}).apply()),
  ]).toEqual([]);
});
afterAll(async () => {
  await provider.close();
  workspace.remove();
});

test.each([
  ['a subscription', { subscriptions: { shipping } }, 'A subscription that was applied'],
  [
    'a subscription for another',
    { subscriptions: { shipping, invoices: shipping } },
    'A subscription that was applied',
  ],
  [
    'a subscription while another is drained',
    { subscriptions: {}, drained: ['subscriptions.billing'] },
    'A subscription that was applied',
  ],
  [
    'a topic that it created',
    { topics: { orders: { create: false }, refunds: {} } },
    'A topic that this module created',
  ],
  [
    'the grant on a topic',
    { topics: { orders: {}, refunds: { publish: false } } },
    'may no longer publish',
  ],
  ['a queue', { queues: { count: 1 } }, 'A queue would be deleted'],
  [
    'part of the message retention',
    { subscriptions: { shipping, billing: { ...shipping, retention_seconds: 600 } } },
    'billing keeps messages for 604800s',
  ],
])('the plan refuses to remove %s', async (_, change, says) => {
  expect(sentence(await withChange(change).plan())).toContain(says);
});

const pushed = { ...shipping, push_path: '/pubsub' };

test.each([
  [
    'two push subscriptions on one path',
    { subscriptions: { shipping: pushed, billing: pushed } },
    'needs a push_path of its own',
  ],
  [
    'a push subscription that nothing wakes',
    {
      subscriptions: { shipping: pushed, billing: shipping },
      queues: { count: 0 },
      schedule: { enabled: false },
      drained: ['queues'],
    },
    'needs a queue or the schedule',
  ],
])('the plan refuses %s', async (_, change, says) => {
  expect(sentence(await withChange(change).plan())).toContain(says);
});

test('retaining acked messages changes only that subscription, in place', async () => {
  const billing = { ...shipping, retain_acked_messages: true, retention_seconds: 1_209_600 };
  const changed = withChange({ subscriptions: { shipping, billing } });
  const planned = worldOf((await changed.foreseen()).shown).all('google_pubsub_subscription');
  expect(
    planned.map(({ values }) => values).filter((values) => values.retain_acked_messages),
  ).toMatchObject([{ name: 'billing', message_retention_duration: '1209600s' }]);
  expect(
    (await changed.changes()).filter((line) => line.includes('google_pubsub_subscription.')),
  ).toEqual(['module.subscription["billing"].google_pubsub_subscription.this: update']);
});

test('null stands for the default of an input', async () => {
  expect(
    await withChange({
      queues: null,
      schedule: null,
      firestore: null,
      service_account: null,
      drained: ['queues'],
    }).plan(),
  ).toEqual([]);
});

test('a queue may drain, and resources listed in `drained` may be removed', async () => {
  expect(await withChange({ queues: { count: 1, draining: 1 } }).plan()).toEqual([]);
  expect(
    await withInputs({
      ...first,
      drained: ['subscriptions.billing', 'topics.refunds', 'queues'],
    }).apply(),
  ).toEqual([]);
  expect(await withInputs(first).changes()).toEqual([]);
  expect(await withInputs(first).destroy()).toEqual([]);
});
