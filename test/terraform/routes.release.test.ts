import { afterAll, beforeAll, expect, test } from 'vitest';
import { billingRoute, longRouteName, projectId, routesCase } from './cases.ts';
import { sentence } from './deployment.ts';
import { faultsFoundBy } from './planted/all.ts';
import { missedFaults } from './planted/detect.ts';
import { deployedIn } from './rules/deployables.ts';
import { blockOf, textOf, type World, worldOf } from './rules/world.ts';
import { openSimulated, type Simulated } from './simulated.ts';

const timeout = 600_000;
const longRoute = `ptk-route-${longRouteName}`;
const topics = ['orders', 'customers'].map((name) => `projects/${projectId}/topics/${name}`);
let simulated: Simulated;
let findings: readonly string[];
let world: World;

beforeAll(async () => {
  simulated = await openSimulated(routesCase);
  findings = await simulated.checks.apply();
  world = worldOf(await simulated.deployment.state());
}, timeout);
afterAll(() => simulated?.close());

const environmentOf = (name: string) =>
  deployedIn(world).find((deployed) => deployed.name === name)?.environment;

test('routes apply, follow every rule, and have an empty second plan', () => {
  expect(findings).toEqual([]);
});

test('routes on Postgres deploy no dedup function, and two instances by default', () => {
  const instances = deployedIn(world).map(({ name, values }) => [
    name,
    blockOf(values, 'service_config')?.max_instance_count ??
      blockOf(blockOf(values, 'automatic_scaling'), 'standard_scheduler_settings')?.max_instances,
  ]);
  expect(Object.fromEntries(instances)).toEqual({
    'ptk-route-billing': 2,
    [longRoute]: 3,
    'ptk-delay': 20,
    default: 10,
  });
});

test("a route's options reach its subscription, and its limits are divided among its instances", () => {
  expect(environmentOf(longRoute)).toMatchObject({
    SINK_CONCURRENCY: '16',
    SINK_RATE_PER_SECOND: '3.33333',
    SINK_TIMEOUT_MS: '300000',
    ERROR_DETAILS: 'on',
  });
  expect(world.named('google_pubsub_subscription', longRoute)?.values).toMatchObject({
    filter: 'attributes.kind = "paid"',
    ack_deadline_seconds: 340,
  });
  expect(
    world.named('google_cloud_scheduler_job', `${longRoute}-sweep`)?.values.attempt_deadline,
  ).toBe('340s');
});

test("the delay function and each route's relay may publish to the topic of every route", () => {
  expect(environmentOf('ptk-delay')?.TARGET_TOPICS).toBe(topics.join());
  const granted = world
    .all('google_pubsub_topic_iam_member')
    .filter(({ values }) => textOf(values.member).includes(':ptk-route-billing@'))
    .map(({ values }) => values.topic);
  expect(granted.sort()).toEqual([
    'customers',
    'orders',
    'ptk-delayed',
    'ptk-route-billing-dead-letter',
  ]);
});

test('routes have alerts for streams and sinks', () => {
  const alerts = world
    .all('google_monitoring_alert_policy')
    .map(({ values }) => values.display_name);
  expect(alerts).toEqual(
    expect.arrayContaining(['ptk blocked streams', 'ptk gaps', 'ptk failing sink']),
  );
});

test("a change that would lose a route's messages needs drained", { timeout }, async () => {
  const routes = {
    billing: { ...billingRoute, topic: 'customers', create_topic: false, filter: 'attributes:a' },
  };
  const drained = [
    `routes.${longRouteName}`,
    'routes.billing.topic',
    'routes.billing.create_topic',
    'routes.billing.filter',
    // topics.final still names the topic that only this route created.
    `projects/${projectId}/topics/orders`,
  ];
  const refusal = sentence(await simulated.withVariables({ routes }).plan());
  for (const input of drained) expect.soft(refusal).toContain(`drained = ["${input}"]`);
  expect(await simulated.withVariables({ routes, drained }).plan()).toEqual([]);
});

test('the rules find the planted faults of routes', { timeout }, async () => {
  const faults = faultsFoundBy('rules').filter(({ deployment }) => deployment === 'routes');
  expect(await missedFaults(simulated.root, faults, simulated.checks.rules)).toEqual([]);
});
