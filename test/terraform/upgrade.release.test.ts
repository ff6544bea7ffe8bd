/** @module-tag git-history */
import { expect, onTestFinished, test } from 'vitest';
import { previousRelease } from '../../tools/simulate/toolkit/git-history.ts';
import type { Release } from '../support/processes/release-files.ts';
import { searchSize } from '../support/runner/seed.ts';
import {
  billingRoute,
  type Case,
  everyFeatureCase,
  existingPostgres,
  existingSecret,
  handlerLessCase,
  projectId,
  routesAndReleaseFunctionCase,
  usedProjectCase,
} from './cases.ts';
import { deploymentOf, sentence } from './deployment.ts';
import { startProvider } from './provider/server.ts';
import {
  installRelease,
  isOfRoutePolicy,
  rollBackModules,
  upgradeModules,
} from './released-modules.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

const timeout = 600_000;
const example = (name: string): Case => ({
  name: `examples/${name}`,
  folder: `examples/${name}`,
  variables: { project_id: projectId },
});

/**
 * Applies a case with the modules of a release, and then installs today's. The examples stay those
 * of that release, as a user's configuration would.
 */
async function upgraded(one: Case, version: Release = '0.3.0') {
  const { root, remove } = copyOf(treeOfRepository);
  const provider = await startProvider({
    existing: [existingSecret, ...(one.existing ?? [])],
  });
  onTestFinished(() => provider.close().finally(remove));
  installRelease(root, version);
  const withInputs = (inputs: Case['variables']) =>
    deploymentOf(
      needTerraform(),
      root,
      { ...one, variables: { ...one.variables, ...inputs } },
      provider,
    );
  const deployment = withInputs({});
  expect([...(await deployment.init()), ...(await deployment.apply())]).toEqual([]);

  upgradeModules(root);
  expect(await deployment.init()).toEqual([]);
  return { deployment, withInputs, root };
}

const isDestructive = (change: string) => !/: (create|update)$|^output /.test(change);
/** `terraform_data` exists only in the state. */
const isInCloud = (change: string) => !change.includes('terraform_data.');

const upgrades = searchSize({
  usual: [everyFeatureCase],
  search: [handlerLessCase, usedProjectCase, example('library'), example('library-worker')],
});

test.each(upgrades)(
  '$name: an upgrade from 0.3.0 replaces and destroys nothing',
  { timeout },
  async (one) => {
    const { deployment } = await upgraded(one);
    const changes = await deployment.changes();
    expect(changes).not.toEqual([]);
    expect(changes.filter(isDestructive)).toEqual([]);
    expect(await deployment.applyChanges()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);
  },
);

test.each(upgrades)(
  `$name: an upgrade from ${previousRelease} and a rollback replace and destroy nothing`,
  { timeout },
  async (one) => {
    const { deployment, root } = await upgraded(one, previousRelease);
    expect((await deployment.changes()).filter(isDestructive)).toEqual([]);
    expect(await deployment.applyChanges()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);

    rollBackModules(root);
    expect(await deployment.init()).toEqual([]);
    expect((await deployment.changes()).filter(isDestructive).filter(isInCloud)).toEqual([]);
  },
);

const otherFeatures = searchSize({
  usual: { observability: false },
  search: { fifo: true, delay: true },
});

test('a deployment of 0.4.0 keeps its default dedup function when it gets a route', {
  timeout,
}, async () => {
  const variables = { project_id: projectId, features: otherFeatures };
  const { withInputs } = await upgraded({ name: '0.4.0', folder: '.', variables }, '0.4.0');
  const routes = { billing: { ...billingRoute, topic: 'ptk-final' } };
  expect(sentence(await withInputs({ routes }).plan())).toContain(
    'set features.keep_dedup = true to keep the function',
  );
  const changes = await withInputs({
    routes,
    features: { ...otherFeatures, keep_dedup: true },
  }).changes();
  expect(changes).toContain(
    'module.subscription["route-billing"].google_pubsub_subscription.this: create',
  );
  expect(changes.filter(isDestructive)).toEqual([]);
});

test('routes of 0.5.0 lose nothing in an upgrade, and only their relay with route_relay = false', {
  timeout,
}, async () => {
  const { variables } = routesAndReleaseFunctionCase;
  // Uses Postgres, so that the plan has no Firestore indexes to include.
  const onPostgres = { ...variables, postgres: existingPostgres };
  const { deployment, withInputs } = await upgraded(
    { ...routesAndReleaseFunctionCase, variables: onPostgres },
    '0.5.0',
  );
  const changes = await deployment.changes();
  expect(changes).not.toEqual([]);
  expect(changes.filter(isDestructive).filter((change) => !isOfRoutePolicy(change))).toEqual([]);
  expect(await deployment.applyChanges()).toEqual([]);

  const features = { ...Object(variables.features), route_relay: false };
  const relay = ['route-billing', 'route-refunds'].flatMap((route) => [
    `module.function["${route}"].google_cloud_scheduler_job.this["relay"]: delete`,
    ...['orders', 'refunds', 'ptk-delayed'].map(
      (topic) =>
        `google_pubsub_topic_iam_member.publisher["${route} projects/${projectId}/topics/${topic}"]: delete`,
    ),
  ]);
  const withoutRelay = await withInputs({ features }).changes();
  expect(withoutRelay.filter(isDestructive).sort()).toEqual(relay.sort());
});

const moves = searchSize<readonly Case[]>({
  usual: [
    {
      name: 'the library module',
      folder: 'modules/library',
      variables: { project_id: projectId, name: 'shop', queues: { count: 0 } },
    },
  ],
  search: [{ name: 'the root module', folder: '.', variables: { project_id: projectId } }],
});

test.each(moves)(
  '$name of 0.3.0 moves to Postgres only once it is drained',
  { timeout },
  async (one) => {
    const { withInputs } = await upgraded(one);
    const postgres = existingPostgres;
    expect((await withInputs({ postgres }).plan()).join()).toMatch(
      /firestore\.name was "pubsub-toolkit"/,
    );
    expect(await withInputs({ postgres, drained: ['firestore.name'] }).apply()).toEqual([]);
    expect(await withInputs({ postgres }).apply()).toEqual([]);
    const moved = await withInputs({ postgres: { ...postgres, schema: 'other' } }).plan();
    expect(moved.join()).toMatch(/postgres was "schema pubsub_toolkit/);
    expect((await withInputs({}).plan()).join()).toMatch(/firestore\.name was "none/);
  },
);
