import { Buffer } from 'node:buffer';
import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { type Inbox, listenTo } from '../../support/clients/received.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  type Deployed,
  post,
  startAppEngine,
  startFunction,
} from '../../support/processes/deployables.ts';
import { isOfficial } from '../../support/runner/official.ts';
import { type Backend, longAckDeadline, startBackend } from '../../support/servers/backend.ts';

const projectId = newProjectId();
const queue = `projects/${projectId}/locations/local/queues/q`;
let emulator: Backend;
let pubsub: PubSub;
let delay: Deployed;
let appEngine: Deployed;
let tasks: CloudTasksClient;
let final: Inbox;

beforeAll(async () => {
  const port = String(await freePort());
  emulator = await startBackend({ appEngineUrl: `http://127.0.0.1:${port}` });
  // Disables holding short delays in memory. Otherwise the machine's speed would decide whether a
  // message gets a task.
  const env = {
    ...emulator.env,
    DELAY_HOLD_MS: '0',
    GOOGLE_CLOUD_PROJECT: projectId,
    FINAL_TOPIC: 'final',
    TASK_QUEUES: queue,
  };
  [delay, appEngine] = await Promise.all([
    startFunction('delay', env),
    startAppEngine({ ...env, PORT: port }),
  ]);
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  await Promise.all([pubsub.createTopic('source'), pubsub.createTopic('final')]);
  final = await listenTo(pubsub, 'final');
  await pubsub
    .topic('source')
    .createSubscription('source', { pushConfig: { pushEndpoint: delay.url }, ...longAckDeadline });
  tasks = cloudTasksClient(projectId, emulator.env.CLOUD_TASKS_EMULATOR_HOST);
  await tasks.createQueue({
    parent: queue.slice(0, queue.indexOf('/queues/')),
    queue: { name: queue },
  });
});

afterAll(async () => {
  await Promise.all([delay.kill(), appEngine.kill(), final.close(), tasks.close()]);
  await pubsub.close();
  await emulator.close();
});

/**
 * Publishes while the queue is paused. Checks that all deliveries together create one task, and
 * then that the message arrives once.
 */
async function expectOneTask(body: string, deliveries: number): Promise<void> {
  const before = final.messages.length;
  await expect.poll(() => emulator.tasks.pending()).toEqual([]);
  await tasks.pauseQueue({ name: queue });
  const messageId = await pubsub
    .topic('source')
    .publishMessage({ data: Buffer.from(body), attributes: { 'ptk-delay-ms': '300' } });
  const acks = () =>
    delay.log.filter((line) => line.messageId === messageId && line.message === 'acked');
  await expect.poll(acks).toHaveLength(deliveries);
  expect(emulator.tasks.pending()).toHaveLength(1);
  await tasks.resumeQueue({ name: queue });
  await expect.poll(() => emulator.tasks.pending()).toEqual([]);
  await emulator.untilEmpty(projectId, 'source', 'final-test');
  expect(final.messages.slice(before).map(({ data }) => data.toString())).toEqual([body]);
}

describe('delay, from topic to topic', () => {
  test('a message arrives intact when due, and not before', async () => {
    const data = Buffer.from([0x00, 0xff, 0x80]);
    const position = { 'ptk-stream': 'o', 'ptk-seq': '1', 'ptk-epoch': '1' };
    const dueAtMs = Date.parse(new Date().toISOString()) + 700;
    const attributes = {
      'ptk-deliver-at': new Date(dueAtMs).toISOString(),
      'ptk-key': 'k1',
      own: 'grüße',
      ...position,
    };
    const messageId = await pubsub
      .topic('source', { messageOrdering: true })
      .publishMessage({ data, attributes, orderingKey: 'o' });
    const [released] = await final.count(1);
    expect(released?.received).toBeGreaterThanOrEqual(dueAtMs);
    expect(released?.data).toEqual(data);
    // Google's emulator omits the ordering key from push requests.
    expect(released?.orderingKey).toBe(isOfficial ? '' : 'o');
    const travels = {
      'ptk-key': 'k1',
      own: 'grüße',
      ...position,
      'ptk-delay-count': '1',
      'ptk-origin-id': messageId,
    };
    expect(released?.attributes).toEqual({ ...travels, 'ptk-origin-time': expect.any(String) });
    expect(released?.attributes['ptk-origin-time']).toMatch(/^\d{4}-.*Z$/);
  });

  test('a source message that is delivered twice makes one task', async () => {
    emulator.faults.add({ kind: 'duplicate', resource: '/subscriptions/source', times: 1 });
    await expectOneTask('a', 2);
    expect(emulator.faults.counts().duplicate).toBe(1);
  });

  test('a lost CreateTask response makes only one task', async () => {
    emulator.faults.add({ kind: 'answer-lost', rpc: 'CloudTasks.CreateTask', times: 2 });
    await expectOneTask('b', 1);
    expect(emulator.faults.counts()['answer-lost']).toBeGreaterThan(0);
  });

  test('a message without a due time is forwarded at once, with a key', async () => {
    const before = final.messages.length;
    const messageId = await pubsub.topic('source').publishMessage({ data: Buffer.from('now') });
    const message = (await final.count(before + 1)).at(-1);
    expect(message?.attributes['ptk-key']).toBe(
      `projects/${projectId}/subscriptions/source/${messageId}`,
    );
    expect(message?.attributes['ptk-delay-count']).toBeUndefined();
  });

  test('an external caller gets 403 from the release endpoint, even with a forged queue header', async () => {
    const before = final.messages.length;
    const forged = { headers: { 'X-AppEngine-QueueName': 'q' } };
    expect(await post(`${emulator.appEngine?.url}/tasks/release`, {}, forged)).toBe(403);
    expect(await post(`${appEngine.url}/tasks/release`, {})).toBe(403);
    expect(final.messages.length).toBe(before);
  });
});
