import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { freePort, untilAnswers } from '../../../tools/scripts/servers/processes.ts';
import { type Inbox, listenTo } from '../../support/clients/received.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { type Deployed, startFunction } from '../../support/processes/deployables.ts';
import { longAckDeadline, untilAcked } from '../../support/servers/backend.ts';

const projectId = 'ptk-delay-shutdown';
const queue = `projects/${projectId}/locations/local/queues/q`;
const atOnce = 8;
const cwd = fileURLToPath(new URL('../../../dist/deploy/appengine', import.meta.url));
const time = manualTime(Date.now());
let healthUrl: string;
let emulator: Emulator;
let pubsub: PubSub;
let delay: Deployed;
let appEngine: ChildProcess;
let start: () => Promise<ChildProcess>;
let tasks: CloudTasksClient;
let final: Inbox;

beforeAll(async () => {
  const PORT = String(await freePort());
  emulator = await startEmulator({ time, appEngineUrl: `http://127.0.0.1:${PORT}` });
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    FINAL_TOPIC: 'final',
    TASK_QUEUES: queue,
    DELAY_HOLD_MS: '0',
    STORE_TIMEOUT_MS: '60000',
    ...longProbe,
  };
  healthUrl = `http://127.0.0.1:${PORT}/healthz`;
  start = async () => {
    const started = spawn(process.execPath, ['app.mjs'], {
      cwd,
      env: { ...env, PORT },
      stdio: 'ignore',
    });
    await untilAnswers(healthUrl);
    return started;
  };
  [delay, appEngine] = await Promise.all([startFunction('delay', env), start()]);
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  await Promise.all([pubsub.createTopic('source'), pubsub.createTopic('final')]);
  final = await listenTo(pubsub, 'final');
  await pubsub
    .topic('source')
    .createSubscription('source', { pushConfig: { pushEndpoint: delay.url }, ...longAckDeadline });
  tasks = cloudTasksClient(projectId, emulator.tasks.address);
  const rateLimits = { maxConcurrentDispatches: atOnce };
  const retryConfig = { minBackoff: { nanos: 100_000_000 }, maxBackoff: { nanos: 300_000_000 } };
  await tasks.createQueue({
    parent: queue.slice(0, queue.indexOf('/queues/')),
    queue: { name: queue, rateLimits, retryConfig },
  });
});

afterAll(async () => {
  appEngine.kill('SIGKILL');
  await Promise.all([delay.kill(), final.close(), tasks.close()]);
  await pubsub.close();
  await emulator.close();
});

const isListening = () =>
  fetch(healthUrl, { method: 'HEAD' }).then(
    () => true,
    () => false,
  );

/**
 * Advances the clock only while no delayed message is being published, so that a slow publish keeps
 * its lease. Returns the pending tasks.
 */
async function pendingAfterBackoff() {
  if (emulator.tasks.dispatching() === 0) await time.advance(300);
  return emulator.tasks.pending();
}

test('on SIGTERM, running releases finish and the next instance publishes the rest, each once', async () => {
  const keys = Array.from({ length: 20 }, (_, index) => `k${String(index).padStart(2, '0')}`);
  const removeFault = emulator.faults.add({
    kind: 'slow-call',
    rpc: 'Publisher.Publish',
    resource: '/topics/final',
    delayMs: 1_000,
  });
  const attributesOf = (key: string) => ({ 'ptk-key': key, 'ptk-delay-ms': '1' });
  await tasks.pauseQueue({ name: queue });
  await Promise.all(
    keys.map((key) =>
      pubsub
        .topic('source')
        .publishMessage({ data: Buffer.from(key), attributes: attributesOf(key) }),
    ),
  );
  await expect
    .poll(() => time.settled().then(() => emulator.tasks.pending()))
    .toHaveLength(keys.length);
  await time.advance(1_000);
  await tasks.resumeQueue({ name: queue });
  await time.settled();
  // Releases share their publish calls, so the ledger shows how many are running.
  const db = firestoreClient(emulator.firestore.address, projectId);
  onTestFinished(() => db.terminate());
  const releasing = db.collection('ptk-delays').where('state', '==', 'releasing');
  await expect.poll(async () => (await releasing.get()).size).toBe(atOnce);
  expect([emulator.tasks.dispatching(), final.messages.length]).toEqual([atOnce, 0]);
  const exit = once(appEngine, 'exit');
  appEngine.kill('SIGTERM');
  await expect.poll(isListening).toBe(false);
  // The delayed publish calls complete only now, after SIGTERM.
  await expect.poll(() => time.advance(1_000).then(() => appEngine.exitCode)).not.toBeNull();
  expect(await exit).toEqual([0, null]);
  await final.count(atOnce);
  await expect.poll(() => emulator.tasks.pending()).toHaveLength(keys.length - atOnce);
  removeFault();
  appEngine = await start();
  await expect.poll(pendingAfterBackoff).toEqual([]);
  await final.count(keys.length);
  await untilAcked(emulator, projectId, 'source', 'final-test');
  expect(final.messages.map(({ attributes }) => attributes['ptk-key']).sort()).toEqual(keys);
  expect(
    final.messages.every(({ data, attributes }) => data.toString() === attributes['ptk-key']),
  ).toBe(true);
});
