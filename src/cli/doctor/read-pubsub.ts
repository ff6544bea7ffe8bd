import type { PubSub } from '@google-cloud/pubsub';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import { factsOf } from '../../shared/backends/transports/subscription.ts';
import { shortName } from '../../shared/core/names.ts';
import { type Asking, nameIn, told } from './ask.ts';
import type { FoundSubscription, Subscription, Topic } from './facts.ts';

/** The value is `undefined` if the resource does not exist. */
const toldIfExists = <T>(place: Asking, read: () => Promise<T>) =>
  told<T | undefined>(place, read, [[grpcCode.notFound, undefined]], 'pubsub.viewer');

export async function readSubscription(
  pubsub: PubSub,
  name: string,
  place: Asking,
): Promise<Subscription> {
  const read = async (): Promise<FoundSubscription> => {
    const [metadata] = await pubsub.subscription(name).getMetadata();
    const { topic, deadLetterPolicy, expirationPolicy, pushConfig } = metadata;
    const { pushEndpoint: endpoint, oidcToken, noWrapper } = pushConfig ?? {};
    const push = endpoint && {
      endpoint,
      account: oidcToken?.serviceAccountEmail ?? '',
      audience: oidcToken?.audience || endpoint,
      isUnwrapped: Boolean(noWrapper),
      dropsAttributes: Boolean(noWrapper && !noWrapper.writeMetadata),
    };
    return {
      topic: nameIn(topic ?? '', place),
      deadLetterTopic: nameIn(deadLetterPolicy?.deadLetterTopic ?? '', place),
      facts: factsOf(metadata),
      expires: !expirationPolicy || Boolean(expirationPolicy.ttl),
      ...(push && { push }),
    };
  };
  return { name, found: await toldIfExists(place, read) };
}

export type Need = Omit<Topic, 'subscriptions'>;

export async function readTopic(pubsub: PubSub, need: Need, place: Asking): Promise<Topic> {
  const names = async () =>
    (await pubsub.topic(need.name).getSubscriptions())[0].map(({ name }) => shortName(name));
  return { ...need, subscriptions: await toldIfExists(place, names) };
}
