import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { releaseService } from '../../../functions/release.ts';
import { toolkitOf } from '../../../src/connect/toolkit.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import type { Program } from '../../../src/runtime/config/settings.ts';
import type { Ports } from '../../../src/runtime/context/ports.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const account = 'tasks@shop.iam.gserviceaccount.com';
const later = { key: 'call', text: 'a', delayMs: 3_600_000 };

/**
 * Sets up two databases, as on Google Cloud: the one that `connect` uses by default, and the one
 * that the Terraform deployment uses by default.
 */
function setUp() {
  const [own, deployed] = [databases.open().client(), databases.open().client()];
  const schedule = vi.fn();
  const load = async () => {};
  const start = (
    program: Program,
    db: typeof own,
    variables = {},
    more: Partial<Ports<unknown>> = {},
  ) => {
    const environment = {
      GOOGLE_CLOUD_PROJECT: 'shop',
      TASK_QUEUES: 'projects/shop/locations/here/queues/delays',
      ...variables,
    };
    const runtime = createRuntime(configOf(program, environment, { relay: false }), {
      store: async () => firestoreStore(db, patientSystem.clock),
      readTerraformStore: (work) => work(firestoreStore(deployed, patientSystem.clock)),
      broker: { publisher: recordingPublisher(), getTopic: async () => ({}), load } as never,
      tasks: { schedulerFor: () => ({ schedule }), getQueue: async () => ({}), load } as never,
      system: patientSystem,
      log: silentLog,
      ...more,
    });
    onTestFinished(runtime.close);
    return runtime;
  };
  return {
    own,
    deployed,
    schedule,
    release: (db: typeof own, variables = {}) =>
      releaseService(start('appengine', db, { FINAL_TOPIC: 'final', ...variables })),
    connect: (variables = {}, more = {}) =>
      toolkitOf(start('connect', own, variables, more), {} as never).toolkit,
  };
}

describe("a program on the default database, whose release reads Terraform's", () => {
  test('cannot delay a message, and is told which variable to set', async () => {
    const { own, deployed, release, connect, schedule } = setUp();
    await release(deployed);
    const ptk = connect();
    const refusal = {
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('set FIRESTORE_DATABASE=pubsub-toolkit'),
    };
    await expect(ptk.publish('calls', later)).rejects.toMatchObject(refusal);
    await expect(
      own.runTransaction((transaction) => ptk.publish('calls', later, { transaction })),
    ).rejects.toMatchObject(refusal);
    await expect(
      ptk.delays.schedule('calls', { id: 'minutely', text: 'a' }, { everyMs: 60_000 }),
    ).rejects.toMatchObject(refusal);
    expect([schedule.mock.calls, (await own.collection('ptk-delays').get()).size]).toEqual([[], 0]);
    await expect(ptk.publish('calls', { key: 'now', text: 'a' })).resolves.toMatchObject({
      key: 'now',
    });
  });

  test.each<[string, (parts: ReturnType<typeof setUp>) => unknown]>([
    ['it names its database', ({ connect }) => connect({ FIRESTORE_DATABASE: '(default)' })],
    ['its tasks go to another service', ({ connect }) => connect({ RELEASE_SERVICE: 'other' })],
    [
      'the release has moved to its database',
      ({ connect, release, own }) => release(own).then(() => connect()),
    ],
    [
      "it may not read Terraform's database",
      ({ connect }) =>
        connect({}, { readTerraformStore: () => Promise.reject(new Error('denied')) }),
    ],
  ])('delays messages if %s', async (_, connected) => {
    const parts = setUp();
    await parts.release(parts.deployed);
    const ptk = (await connected(parts)) as ReturnType<typeof parts.connect>;
    await ptk.publish('calls', later);
    expect(parts.schedule).toHaveBeenCalledOnce();
  });
});

test.each([
  ['has never started', {}, false, 1],
  ['has never started, with a named database', { FIRESTORE_DATABASE: '(default)' }, false, 1],
  ['has started', {}, true, 0],
  ['has a URL', { RELEASE_URL: 'https://shop.example.com', RELEASE_ACCOUNT: account }, false, 0],
])('a queue whose release service %s', async (_, variables, hasStarted, warnings) => {
  const { own, release, connect, schedule } = setUp();
  if (hasStarted) await release(own);
  const warn = vi.fn();
  const ptk = connect(variables, { log: { ...silentLog, warn } });
  for (const key of ['a', 'b']) await ptk.publish('calls', { ...later, key });
  const texts = warn.mock.calls.filter(([, text]) => text.includes('release: { url, account }'));
  expect([texts.length, schedule.mock.calls.length]).toEqual([warnings, 2]);
});
