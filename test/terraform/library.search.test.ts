import { expect, test } from 'vitest';
import { missingGrants, unusedGrants } from './grants-used.ts';
import {
  appliedExample,
  expectHandled,
  place,
  skippedByDoctor,
  startWorker,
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
