import type { Broker } from '../../shared/backends/google/broker.ts';
import type { TaskQueues } from '../../shared/backends/google/task-queues.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullTopicName } from '../../shared/core/message.ts';
import { isNotFound } from '../../shared/core/not-found.ts';
import type { Config } from '../config/config.ts';
import type { Ports } from './ports.ts';
import { createResources, type Resources } from './resources.ts';

/**
 * The resources of a runtime, and the ports that use them. A runtime that may create topics,
 * subscriptions and queues on an emulator creates them again when they are gone, as after its
 * restart. It creates all of them at once: a topic without its subscriptions would drop the next
 * message.
 */
export function restoringResources(config: Config, ports: Omit<Ports<unknown>, 'store'>) {
  const { broker, tasks, log } = ports;
  const resources = createResources(config, ports);
  // On Google Cloud the subscriptions of a deleted topic stay detached, so a new topic would accept
  // messages that reach nobody.
  if (!config.mayCreate || !config.isLocal)
    return { resources, broker, tasks, publisher: broker.publisher, restore: async () => {} };

  /** How to recreate each resource that is known to have existed. */
  const known = new Map<string, (fresh: Resources) => Promise<unknown>>();
  const remember = <T>(name: string, create: (by: Resources) => Promise<T>): Promise<T> => {
    const creating = create(resources);
    if (!known.has(name)) void creating.then(() => known.set(name, create)).catch(() => {});
    return creating;
  };

  let restoring: Promise<void> | undefined;
  const createAll = async () => {
    const fresh = createResources(config, ports);
    const results = await Promise.allSettled(
      [...known.values()].map(async (create) => create(fresh)),
    );
    restoring = undefined;
    const failed = results.find((result) => result.status === 'rejected');
    if (failed) throw failed.reason;
  };
  /** @throws SERVICE_UNAVAILABLE */
  const restore = () => (restoring ??= createAll());
  let lossCount = 0;
  const restoreFor = (name: string) => {
    if (!restoring) lossCount += 1;
    if (!restoring)
      log.warn(
        { name },
        'a topic, subscription or queue is gone, with its messages; creating it again',
      );
    return restore();
  };
  const retried = <T>(name: string, call: () => Promise<T>): Promise<T> =>
    (restoring?.then(call, call) ?? call()).catch(async (error: unknown) => {
      if (!isNotFound(error) || !known.has(name)) throw error;
      await restoreFor(name);
      return call();
    });

  const topicOf = (name: string) => fullTopicName(String(name), config.projectId);
  const publisher: Broker['publisher'] = {
    publish: (topic, messages) =>
      retried(topicOf(topic), async () => {
        const before = lossCount;
        const messageIds = await broker.publisher.publish(topic, messages);
        if (lossCount === before) return messageIds;
        // The message may have reached the new topic before the subscriptions existed. If not,
        // subscribers drop the second copy.
        await restoring;
        return broker.publisher.publish(topic, messages);
      }),
  };
  const pull: Broker['pull'] = async (name) => {
    const pulled = await broker.pull(name);
    // The pull reopens its stream by itself.
    pulled.subscription.on('error', (error: unknown) => {
      if (isNotFound(error))
        restoreFor(name).catch(
          logFailure(log, 'warn', 'could not recreate a missing topic, subscription or queue', {
            name,
          }),
        );
    });
    return pulled;
  };
  const schedulerFor: TaskQueues['schedulerFor'] = (release) => {
    const scheduler = tasks.schedulerFor(release);
    return {
      ...scheduler,
      schedule: (task) => retried(task.queue, () => scheduler.schedule(task)),
    };
  };
  const remembering: Resources = {
    ...resources,
    // A lost topic has its own warning, and is created again together with its subscriptions.
    topic: (name, purpose) =>
      remember(topicOf(name), (by) => by.topic(name, by === resources ? purpose : undefined)),
    subscription: (...call) =>
      remember(`subscription ${call[0]}`, (by) => by.subscription(...call)),
    queue: (...call) => remember(call[0], (by) => by.queue(...call)),
  };
  return {
    resources: remembering,
    broker: { ...broker, publisher, pull },
    tasks: { ...tasks, schedulerFor },
    publisher,
    restore,
  };
}
