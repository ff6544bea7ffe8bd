import { PubSub } from '@google-cloud/pubsub';
import { openToolkit } from '../../../src/connect/open.ts';
import { system } from '../../../src/entry/index.ts';
import { cloudTasksScheduler } from '../../../src/shared/backends/google/tasks.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { attribute } from '../../../src/shared/core/message.ts';
import { createRuntimeSequencer } from '../../../src/shared/outbox/sequencer.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { hangMs, until } from '../../support/time/until.ts';
import { text } from '../provider/values.ts';
import { openStreams, type TrafficEnv } from './messages.ts';

/**
 * Adds one message per topic to the outbox and fails to publish it, so that only the `fifo`
 * function's outbox relay can publish it.
 */
async function leaveToRelay(env: TrafficEnv, topics: readonly string[]): Promise<void> {
  const publisher = { publish: () => Promise.reject(new Error('the publisher dies')) };
  const { streams, close } = openStreams(env);
  const sequencer = createRuntimeSequencer({
    streams,
    publisher,
    system,
    log: silentLog,
    options: { handoffMs: 1_000, storeTimeoutMs: 60_000 },
  });
  const leave = (topic: string, index: number) =>
    sequencer.publish({
      topic,
      stream: `left-${index}`,
      key: `left-${index}`,
      data: 'x',
      ...(index === 0 && { delayMs: 1 }),
    });
  await Promise.allSettled(topics.map(leave));
  await sequencer.flush();
  await close();
}

/**
 * Exercises the cases of delayed delivery that the demo's messages do not cover, so that every IAM
 * grant is needed by at least one call.
 */
export async function delayEdgeCases({ projectId, outputs, stage }: TrafficEnv): Promise<void> {
  if (!outputs.connect_environment) return;
  const { pubsub: broker, tasks } = stage.emulator;
  const environment = await stage.environment(outputs.connect_environment);
  const {
    PROBE_TOPIC: probe = '',
    TASK_QUEUES: queue = '',
    RELEASE_URL: url,
    RELEASE_ACCOUNT: account = '',
  } = environment;
  const { delayed = '', final = '', fifo } = outputs.topics as Record<string, string>;
  const { delay: letters = '' } = outputs.dead_letter_subscriptions as Record<string, string>;
  const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
  const queues = cloudTasksClient(projectId, tasks.address);
  const database = stage.cloudSql?.postgres.database;
  const ptk = await openToolkit({ relay: false, ...(database && { database }) }, environment);
  const delay = (key: string, delayMs: number) =>
    pubsub.topic(delayed).publishMessage({
      data: Buffer.from(key),
      attributes: {
        [attribute.key]: key,
        [attribute.delayMs]: String(delayMs),
        [attribute.delayId]: 'replaced',
      },
    });
  try {
    const [watch] = await pubsub.topic(final).createSubscription('watch-final');
    await delay('first', 3_600_000);
    await until('the first message has its task', () => tasks.pending().length === 1);
    await delay('second', 500);
    await pubsub
      .topic(delayed)
      .publishMessage({ data: Buffer.from('due'), attributes: { [attribute.delayMs]: '0' } });
    await until(
      'one message is replaced, and one was due at once',
      () => broker.backlog(watch.name) === 2 && tasks.pending().length === 0,
    );
    if (fifo) {
      await leaveToRelay({ projectId, outputs, stage }, [delayed, fifo]);
      const relay = stage.cloud
        .all('google_cloud_scheduler_job')
        .find(({ values }) => text(values.name).endsWith('-fifo-relay'));
      await until(
        'the relay has published both entries',
        async () => {
          await stage.fire(text(relay?.values.name));
          return broker.backlog(watch.name) >= 4;
        },
        hangMs,
        500,
      );
    }
    await watch.delete();

    await ptk.delays.schedule(probe, { id: 'recurring', json: {} }, { everyMs: 1_000 });
    await until(
      'the release has created the next task of a recurrence',
      () => broker.backlog(probe.replace('/topics/', '/subscriptions/')) > 1,
    );
    await ptk.delays.cancel('recurring');

    const before = broker.backlog(letters);
    const scheduler = cloudTasksScheduler({
      client: queues,
      release: url ? { url, account } : {},
      system,
    });
    await scheduler.schedule({
      queue,
      id: 'unreadable',
      scheduledForMs: 0,
      body: Buffer.from('no task of ours'),
    });
    await until(
      'a task that cannot be read is a dead letter',
      () => broker.backlog(letters) > before,
    );
  } finally {
    await Promise.all([ptk.close(), pubsub.close(), queues.close()]);
  }
}
