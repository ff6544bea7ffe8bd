import { expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  environmentOf,
  expectHandled,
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
  // An expected denial: services that share an outbox each try to publish all its entries, and
  // leave an entry to its owner if they lack the permission.
  const ofOthers = `${account('billing-service')} lacks pubsub.topics.publish on ${topic('orders')}`;
  expect(missingGrants(stage).filter((missing) => missing !== ofOthers)).toEqual([]);

  stage.emulator.faults.replace([]);
  expect(await skippedByDoctor(shop, '--topic=orders', '--subscription=shipping')).toEqual([]);
  expect(await skippedByDoctor(billing, '--subscription=billing')).toEqual(['delay', 'cancel']);
  expect(unusedGrants(stage)).toEqual([]);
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
