import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { existingSecret, projectId } from './cases.ts';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  appliedModule,
  environmentOf,
  expectHandled,
  liveDoctor,
  skippedByDoctor,
  startWorker,
  trafficOfShop,
} from './library/services.ts';

const timeout = 600_000;
const topic = (name: string) => `projects/${projectId}/topics/${name}`;
const account = (name: string) => `${name}@${projectId}.iam.gserviceaccount.com`;

test('a push service and an exactly-once pull service work with their environment and exactly their grants, and pass doctor --live', {
  timeout,
}, async () => {
  const deployed = await appliedExample('library', [
    {
      file: 'examples/library/main.tf',
      from: 'billing = {',
      to: 'billing = { exactly_once = true, retain_acked_messages = true,',
    },
  ]);
  const { stage } = deployed;
  const [shop, billing] = [
    await environmentOf(deployed, 'shop'),
    await environmentOf(deployed, 'billing'),
  ];
  const worker = await startWorker(billing, 'billing', 'orders');
  await trafficOfShop(deployed, shop);
  await expectHandled(stage, 'billing', 'billing', () => worker.lines);
  expect(
    stage.emulator.pubsub.subscriptions().find(({ name }) => name.endsWith('/billing')),
  ).toMatchObject({ enableExactlyOnceDelivery: true, retainAckedMessages: true });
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

test('with the grant of schemas, an invalid message is rejected before its transaction commits', {
  timeout,
}, async () => {
  const deployed = await appliedModule({
    variables: { topics: { invoices: { create: false } }, schemas: ['invoices'] },
    existing: ['google_pubsub_topic', 'google_pubsub_schema'].map((type) => ({
      type,
      values: { project: projectId, name: 'invoices' },
    })),
  });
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
  const ptk = await openToolkit({ relay: false }, deployed.env);
  onTestFinished(ptk.close);
  const publish = (total: unknown) =>
    ptk.transaction((transaction) =>
      ptk.publish('invoices', { key: 'invoice-17', json: { total } }, { transaction }),
    );
  await expect(publish('many')).rejects.toThrow('violates its schema');
  await publish(20);
  expect(missingGrants(deployed.stage)).toEqual([]);
});

test('the grant checks find a missing optional grant and an unused grant', {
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
  const deployed = await appliedModule({}, [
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
  const { code, findings } = await liveDoctor(deployed.env);
  expect([code, findings.map(({ what }) => what)]).toEqual([
    1,
    [expect.stringMatching(/^index of ptk-/), expect.stringMatching(/^TTL policy of ptk-dedup /)],
  ]);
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
