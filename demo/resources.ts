import type { PubSub, Subscription } from '@google-cloud/pubsub';
import { createResources } from '../src/stack/resources.ts';
import { forward } from '../tools/scripts/servers/push-forwarder.ts';
import { pushingTo } from './push-subscription.ts';
import { queue, type Stack, type StackOptions, topics } from './stack.ts';

type ResourcesOptions = Pick<StackOptions, 'without' | 'official'>;

/**
 * Topics, subscriptions without message ordering, and the queue; resolves to the subscriptions that
 * are pulled from here.
 */
export async function prepare(
  stack: Stack,
  pubsub: PubSub,
  { without, official }: ResourcesOptions,
): Promise<readonly Subscription[]> {
  const endpoints = Object.entries({
    [topics.delayed]: stack.urls.delay,
    [topics.final]: without === 'fifo' ? stack.urls.dedup : stack.urls.fifo,
    [topics.plain]: stack.urls.dedup,
  });
  const subscriptions = endpoints.map(([topic, pushEndpoint]) => ({
    name: topic,
    topic,
    ackDeadlineSeconds: 10,
    ...(!official && pushingTo(pushEndpoint)),
  }));
  await createResources(stack.env, { subscriptions, queues: [{ name: queue }] });
  return official ? endpoints.map(([topic, url]) => forward(pubsub, topic, url)) : [];
}
