import { PubSub } from '@google-cloud/pubsub';
import { attribute } from '../../../src/shared/core/message.ts';
import { until } from '../../support/time/until.ts';
import { text } from '../provider/values.ts';
import type { TrafficEnv } from './messages.ts';

/**
 * Deletes the destination topics of the functions that have a queue for retries. Each function must
 * store and ack its message. Once the topic exists again, the function must deliver the message
 * when the retry's task calls.
 * @throws Error that says what did not happen
 */
export async function storedRetries({ projectId, outputs, stage }: TrafficEnv): Promise<void> {
  const { pubsub: broker, tasks } = stage.emulator;
  const topics = outputs.topics as Record<string, string>;
  const subscriptions = outputs.subscriptions as Record<string, string>;
  const retrying = stage.cloud.all('google_cloud_tasks_queue').flatMap(({ values }) => {
    const [, name] = /-(dedup|fifo)-retries-\d+$/.exec(text(values.id)) ?? [];
    return name ? [{ name, queue: text(values.id), sink: topics[`${name}_out`] ?? '' }] : [];
  });
  if (retrying.length === 0) return;
  const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
  const watchOf = (name: string) => `projects/${projectId}/subscriptions/retried-${name}`;
  const hasArrived = (name: string) =>
    broker.messages(watchOf(name)).some(({ message }) => String(message.data) === 'retried');
  try {
    for (const { sink } of retrying) await pubsub.topic(sink).delete();
    await pubsub
      .topic(topics.final ?? '')
      .publishMessage({ data: Buffer.from('retried'), attributes: { [attribute.key]: 'retried' } });
    await until('each function has acked the failed message, and has a task', () =>
      retrying.every(
        ({ name, queue }) =>
          broker.backlog(subscriptions[name] ?? '') === 0 &&
          tasks.pending().some((task) => task.name.startsWith(queue)),
      ),
    );
    // Fails all publishes for now, so that no retry reaches a recreated topic before the topic has
    // its subscription.
    stage.emulator.faults.replace([{ kind: 'fail-before', rpc: 'Publisher.Publish' }]);
    for (const { name, sink } of retrying) {
      const [topic] = await pubsub.createTopic(sink);
      await topic.createSubscription(watchOf(name));
    }
    stage.emulator.faults.replace([]);
    await until(
      'each task has run its retry',
      () => retrying.every(({ name }) => hasArrived(name)),
      300_000,
    );
    for (const { name } of retrying) await pubsub.subscription(watchOf(name)).delete();
  } finally {
    await pubsub.close();
  }
}
