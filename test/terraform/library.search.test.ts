import { expect, test } from 'vitest';
import { existingSecret } from './cases.ts';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  expectHandled,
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
