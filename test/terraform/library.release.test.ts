import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import type { Applied } from './applied.ts';
import { existingSecret, projectId } from './cases.ts';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  expectHandled,
  liveDoctor,
  place,
  skippedByDoctor,
  startWorker,
} from './library/services.ts';

const timeout = 600_000;
const topic = (name: string) => `projects/${projectId}/topics/${name}`;
const account = (name: string) => `${name}@${projectId}.iam.gserviceaccount.com`;

/** Lets the shop publish, and its own push subscription handle the messages. */
async function trafficOfShop(
  { stage }: Applied,
  { PUSH_AUDIENCE: audience = '', PUSH_ACCOUNT: email = '' },
) {
  await place(stage, audience, {
    authorization: `Bearer ${await stage.emulator.identity.token({ audience, email })}`,
  });
  await expectHandled(stage, 'shop', 'shipping', () => stage.log);
}

function environmentOf({ stage, outputs }: Applied, name: string) {
  return stage.environment(
    Object(outputs.environments)[name],
    Object(outputs.service_accounts)[name],
  );
}

test('a push service and a pull service work with their environment and exactly their grants, and pass doctor --live', {
  timeout,
}, async () => {
  const deployed = await appliedExample('library');
  const { stage } = deployed;
  const [shop, billing] = [
    await environmentOf(deployed, 'shop'),
    await environmentOf(deployed, 'billing'),
  ];
  const worker = await startWorker(billing, 'billing', 'orders');
  await trafficOfShop(deployed, shop);
  await expectHandled(stage, 'billing', 'billing', () => worker.lines);
  expect(await stage.fire('shop-work')).toMatchObject({ status: 200 });
  // Each relay tries the entries of a shared outbox, and leaves those that it may not publish to
  // their owner.
  const ofOthers = `${account('billing-service')} lacks pubsub.topics.publish on ${topic('orders')}`;
  expect(missingGrants(stage).filter((missing) => missing !== ofOthers)).toEqual([]);

  stage.emulator.faults.replace([]);
  expect(await skippedByDoctor(shop, '--topic=orders', '--subscription=shipping')).toEqual([]);
  expect(await skippedByDoctor(billing, '--subscription=billing')).toEqual(['delay', 'cancel']);
  expect(unusedGrants(stage)).toEqual([]);
});

test('a worker that takes no requests delays its messages through the release function of the root module', {
  timeout,
}, async () => {
  const { stage, outputs } = await appliedExample('library-worker');
  const env = await stage.environment(outputs.environment, outputs.service_account);
  const worker = await startWorker(env, 'jobs', 'jobs');
  await place(stage, worker.url);
  await expectHandled(stage, 'worker', 'jobs', () => worker.lines);
  expect(missingGrants(stage)).toEqual([]);

  stage.emulator.faults.replace([]);
  expect(await skippedByDoctor(env, '--topic=jobs', '--subscription=jobs')).toEqual([]);
  expect(unusedGrants(stage).filter((unused) => /worker|jobs/.test(unused))).toEqual([]);
});

test('a push service and the release function share an existing Postgres, and nothing uses Firestore', {
  timeout,
}, async () => {
  const deployed = await appliedExample('postgres', [], {
    existing: [existingSecret],
    cloudSql: 'PRIMARY',
  });
  const { stage, outputs, deployment } = deployed;
  await trafficOfShop(deployed, await stage.environment(outputs.environment));
  expect(await stage.fire('shop-work')).toMatchObject({ status: 200 });
  expect(missingGrants(stage)).toEqual([]);
  expect(unusedGrants(stage).filter((unused) => unused.includes('cloudsql'))).toEqual([]);
  expect(JSON.stringify(stage.cloud.all())).not.toMatch(/firestore|datastore/i);
  expect(JSON.stringify(await deployment.state())).not.toContain(stage.cloudSql?.postgres.password);
});

test('a worker pulls with exactly-once delivery', { timeout }, async () => {
  const { stage, outputs } = await appliedExample('library-worker', [
    { file: 'examples/library-worker/main.tf', from: 'ordering = true', to: 'exactly_once = true' },
  ]);
  const env = await stage.environment(outputs.environment, outputs.service_account);
  const worker = await startWorker(env, 'jobs', 'jobs');
  await place(stage, worker.url);
  await expectHandled(stage, 'worker', 'jobs', () => worker.lines);
  expect(
    stage.emulator.pubsub.subscriptions().find(({ name }) => name.endsWith('/jobs')),
  ).toMatchObject({ enableExactlyOnceDelivery: true });
});

test('with the grant of schemas, an invalid message is rejected before its transaction commits', {
  timeout,
}, async () => {
  const file = 'examples/library/main.tf';
  const invoices = { project: projectId, name: 'invoices' };
  const from = '  queues        = { count = 0 }';
  const deployed = await appliedExample(
    'library',
    [
      {
        file,
        from,
        to: `${from}\ntopics = { invoices = { create = false } }\nschemas = ["invoices"]`,
      },
    ],
    {
      existing: ['google_pubsub_topic', 'google_pubsub_schema'].map((type) => ({
        type,
        values: invoices,
      })),
    },
  );
  const apiEndpoint = deployed.stage.emulator.pubsub.address;
  const pubsub = new PubSub({ projectId, apiEndpoint, emulatorMode: true });
  onTestFinished(() => pubsub.close());
  const schema = await pubsub.createSchema(
    'invoices',
    'AVRO',
    JSON.stringify({ type: 'record', name: 'Invoice', fields: [{ name: 'total', type: 'int' }] }),
  );
  await pubsub.createTopic({
    name: 'invoices',
    schemaSettings: { schema: await schema.getName(), encoding: 'JSON' },
  });
  const ptk = await openToolkit({ relay: false }, await environmentOf(deployed, 'billing'));
  onTestFinished(ptk.close);
  const publish = (total: unknown) =>
    ptk.transaction((transaction) =>
      ptk.publish('invoices', { key: 'invoice-17', json: { total } }, { transaction }),
    );
  await expect(publish('many')).rejects.toThrow('violates its schema');
  await publish(20);
  expect(missingGrants(deployed.stage)).toEqual([]);
});

test('a missing grant that the service survives is found, and so is one that it does not need', {
  timeout,
}, async () => {
  const deployed = await appliedExample('library', [
    {
      file: 'modules/library/main.tf',
      from: 'enqueuer_views = true',
      to: 'enqueuer_views = false',
    },
    {
      file: 'modules/library/main.tf',
      from: 'each.value.push_path == null ? { service = local.member } : {}',
      to: '{ service = local.member }',
    },
  ]);
  await trafficOfShop(deployed, await environmentOf(deployed, 'shop'));
  expect(missingGrants(deployed.stage)).toEqual([
    `${account('shop-service')} lacks cloudtasks.queues.get on projects/${projectId}/locations/europe-west1/queues/shop-tasks-1-0`,
  ]);
  expect(unusedGrants(deployed.stage)).toContain(
    `${account('shop-service')} has not used roles/pubsub.subscriber on projects/${projectId}/subscriptions/shipping`,
  );
});

test('doctor --live names an index and a TTL policy that were not applied', {
  timeout,
}, async () => {
  const file = 'modules/firestore/main.tf';
  const deployed = await appliedExample('library', [
    {
      file,
      from: 'in var.definitions.indexes :',
      to: 'in slice(var.definitions.indexes, min(1, length(var.definitions.indexes)), length(var.definitions.indexes)) :',
    },
    {
      file,
      from: 'each.value.ttl ?',
      to: 'each.value.ttl && each.value.collectionGroup != "ptk-dedup" ?',
    },
  ]);
  const { code, findings } = await liveDoctor(await environmentOf(deployed, 'shop'));
  expect([code, findings.map(({ what }) => what)]).toEqual([
    1,
    [expect.stringMatching(/^index of ptk-/), expect.stringMatching(/^TTL policy of ptk-dedup /)],
  ]);
});
