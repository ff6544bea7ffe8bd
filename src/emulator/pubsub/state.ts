import { type CallParts, notFound } from '../core/grpc.ts';
import { createPolicies } from '../core/iam.ts';
import { createHeadStart } from './head-start.ts';
import { createHistory } from './history.ts';
import type { PubsubMessage } from './messages.ts';
import { findIn, missing } from './names.ts';
import { createSchemas } from './schema-store.ts';
import { createSerials } from './serials.ts';
import type { SubscriptionSettings } from './settings.ts';
import { createSnapshots } from './snapshots.ts';
import { streamsEnded } from './streaming.ts';
import { createSubscription, type Subscription, type SubscriptionParts } from './subscription.ts';
import { createTopics } from './topics.ts';

/** The complete state of the Pub/Sub service. */
export type PubsubState = ReturnType<typeof createState>;

export type StateParts = CallParts &
  Pick<SubscriptionParts, 'identity' | 'keyBatch' | 'production' | 'pushLimits'>;

/** Creates the Pub/Sub state, and loads whatever was saved in the data folder. */
export function createState(parts: StateParts) {
  const { time, journal } = parts;
  const kind = 'pubsub/subscriptions';
  const subscriptions = new Map<string, Subscription>();
  const serials = createSerials(journal);
  const history = createHistory(time);
  const headStart = createHeadStart(time, journal);
  const deliver = (topic: string, message: PubsubMessage) => {
    for (const subscription of subscriptions.values()) subscription.offer(topic, message);
    snapshots.offer(topic, message);
  };
  const policies = createPolicies('pubsub/policies', journal);
  const schemas = createSchemas(journal, policies);
  const topics = createTopics({ time, journal, history, serials, schemas, policies, deliver });
  const snapshots = createSnapshots(time, journal, policies);

  const unsubscribe = (name: string) => {
    const subscription = subscriptions.get(name);
    subscription?.close(missing('subscription', name));
    subscription?.backlog.clear();
    subscriptions.delete(name);
    journal.delete(kind, name);
    policies.drop(name);
  };
  const subscribe = (initial: SubscriptionSettings) => {
    const { name } = initial;
    const subscription = createSubscription(initial, {
      ...parts,
      history,
      headStart,
      serials,
      publishDead: topics.forward,
      topicRetention: topics.retention,
      expired: unsubscribe,
    });
    const note = () => journal.put(kind, name, subscription.settings());
    note();
    subscriptions.set(name, {
      ...subscription,
      change(next) {
        subscription.change(next);
        note();
      },
    });
  };
  for (const [, settings] of journal.load<SubscriptionSettings>(kind)) subscribe(settings);

  return {
    topics,
    subscriptions: subscriptions as ReadonlyMap<string, Subscription>,
    snapshots,
    schemas,
    policies,
    history,
    headStart,
    /** Finds a subscription and records a use, which postpones its expiry. @throws NOT_FOUND */
    find(name: string): Subscription {
      const found = findIn(subscriptions, 'subscriptions', name);
      found.touch();
      return found;
    },
    subscribe,
    unsubscribe,
    /** Deletes all resources and messages. Ids are not reused afterwards. */
    reset(): void {
      for (const [name, { endCalls }] of [...subscriptions]) {
        endCalls(streamsEnded);
        unsubscribe(name);
      }
      topics.reset();
      for (const { name } of schemas.list()) schemas.delete(name);
      snapshots.clear();
      history.clear();
    },
    close(): void {
      for (const { close } of subscriptions.values()) close(streamsEnded);
      subscriptions.clear();
      snapshots.close();
    },
  };
}

/** Finds any resource that can have an IAM policy. @throws NOT_FOUND */
export function findResource(
  { topics, snapshots, schemas, find }: PubsubState,
  name: string,
): unknown {
  const [, , kind] = name.split('/');
  if (kind === 'subscriptions') return find(name);
  if (kind === 'snapshots') return snapshots.get(name);
  return kind === 'schemas' ? schemas.get(name) : topics.get(name);
}

/** Finds a subscription for inspection, without postponing its expiry. @throws NOT_FOUND */
export function inspected({ subscriptions }: PubsubState, name: string): Subscription {
  const found = subscriptions.get(name);
  if (!found) throw notFound(`subscription ${name} does not exist`);
  return found;
}
