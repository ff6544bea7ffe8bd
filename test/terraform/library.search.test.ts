import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { existingSecret, projectId } from './cases.ts';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  appliedModule,
  expectHandled,
  liveDoctor,
  place,
  skippedByDoctor,
  startWorker,
  trafficOfShop,
} from './library/services.ts';

const timeout = 600_000;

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
