import { ToolkitError } from '../../../../src/shared/core/errors.ts';
import type { OutgoingMessage } from '../../../../src/shared/core/message.ts';
import { fullTopicName } from '../../../../src/shared/core/message.ts';
import type { Services } from '../../toolkit/ports.ts';
import { projectId } from '../../toolkit/settings.ts';
import { publishers, queueOf, type ServiceName, subscriptionPath, topicPath } from './names.ts';
import type { Subscriber } from './plan.ts';
import type { World } from './run.ts';

const coded = (code: number, text: string) => Object.assign(new Error(`${code} ${text}`), { code });
const permissionDenied = (name: string) => coded(7, `PERMISSION_DENIED: ${name}`);

/** Creates a subscription, unless it exists. @returns whether it did */
export function createSubscription(
  { broker, plan, created, tell }: World,
  { name, topic, region }: Subscriber,
): boolean {
  if (created.has(name)) return false;
  created.add(name);
  tell(() => `the subscription ${name} is created`);
  broker.subscribe({
    name: subscriptionPath(name),
    topic: topicPath(topic),
    isPush: false,
    ackDeadlineMs: plan.setup.leaseMs,
    hidesAttempts: plan.setup.hidesAttempts,
    lateMsOf: ({ data }) =>
      name === 'packing' && Buffer.from(data).toString() === plan.straggler?.id
        ? plan.straggler.lateMs
        : 0,
    ...(region && {
      filter: (attributes: OutgoingMessage['attributes']) => attributes.region === region,
      filterText: `attributes.region = "${region}"`,
    }),
  });
  return true;
}

/** The services as the account of one team may use them. */
export function servicesFor(world: World, service: ServiceName): Services {
  const { plan, seen, documents, redis, broker, queue } = world;
  const foreignTopics = Object.entries(publishers).flatMap(([topic, owner]) =>
    owner === service ? [] : [topicPath(topic)],
  );
  const deny = (what: 'topic' | 'queue', name: string): never => {
    seen.denials.push(what);
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      `${service} may not use ${name}`,
      permissionDenied(name),
    );
  };
  return {
    documents,
    redis,
    broker,
    mayPublish: (topic) => !foreignTopics.includes(fullTopicName(topic, projectId)),
    publisher: {
      async publish(name, messages) {
        const topic = fullTopicName(name, projectId);
        return foreignTopics.includes(topic)
          ? deny('topic', topic)
          : broker.publisher.publish(topic, messages);
      },
    },
    queue: {
      schedulerFor(release, creator) {
        const scheduler = queue.schedulerFor(release, creator);
        const isAllowed = (name: string) => plan.setup.sharesQueues || name === queueOf(service);
        return {
          ...scheduler,
          schedule: async (task) =>
            isAllowed(task.queue) ? scheduler.schedule(task) : deny('queue', task.queue),
        };
      },
    },
    createSubscription(path) {
      const subscriber = plan.setup.subscribers.find(({ name }) => subscriptionPath(name) === path);
      if (!subscriber) throw permissionDenied(path);
      if (!createSubscription(world, subscriber)) throw coded(6, `ALREADY_EXISTS: ${path}`);
    },
  };
}
