import type { PubSub } from '@google-cloud/pubsub';
import type { Publisher, System, TaskEndpoint } from '../../core/ports.ts';
import type { PulledSubscription, ReadSubscription } from '../../core/pubsub-client.ts';
import {
  codeOf,
  forEmulator,
  grpcCode,
  keepalive,
  untilConnected,
  withoutChannelz,
} from './grpc.ts';
import { publisherOver } from './pubsub.ts';
import { publisherClientOf } from './pubsub-internals.ts';
import { restPublisher, restSubscription } from './pubsub-rest.ts';
import { createPullConnections } from './pull-connections.ts';
import type { Rest } from './rest.ts';
import { pushConfigOf, type SubscriptionSettings } from './safe-resources.ts';

/** A new streaming pull, the clock by which it stamps its deliveries, and a way to open another. */
type NewPull = {
  readonly subscription: PulledSubscription;
  readonly system: System;
  readonly extraStream?: () => PulledSubscription;
};

export type SchemaSettings = {
  readonly schema: string;
  readonly encoding: string;
  readonly firstRevisionId?: string;
  readonly lastRevisionId?: string;
};
export type SchemaRevision = {
  readonly revisionId: string;
  readonly type: 'AVRO' | 'PROTOCOL_BUFFER';
  readonly definition: string;
};

/** From the response of `getTopic`; `undefined` for a topic without a schema. */
export function schemaSettingsOf(response: unknown): SchemaSettings | undefined {
  const settings: SchemaSettings | null | undefined = Object(response)[0]?.schemaSettings;
  return settings?.schema ? settings : undefined;
}

/**
 * Topics and subscriptions. Apart from `publisher`, calls fail with the gRPC status of the service.
 */
export interface Broker {
  readonly publisher: Publisher;
  getTopic(name: string): Promise<unknown>;
  /** False if this account lacks the permission, unless it can see that the topic is missing. */
  mayPublish(topic: string): Promise<boolean>;
  createTopic(name: string): Promise<unknown>;
  /** Newest first. Without it no message is checked against a schema before it is published. */
  schemaRevisions?(schema: string): Promise<readonly SchemaRevision[]>;
  subscription(name: string): ReadSubscription;
  createSubscription(topic: string, name: string, settings: SubscriptionSettings): Promise<unknown>;
  setPushEndpoint?(name: string, endpoint: TaskEndpoint): Promise<unknown>;
  /**
   * The publish time of the oldest message that is not acked, or the present if there is none.
   * Absent where a seek acks nothing.
   */
  backlogStartMs?(name: string): Promise<number>;
  /**
   * The publish time of the first acked message from `fromMs` on, if it precedes the backlog. It seeks
   * there and back, so a running worker may receive such messages.
   */
  firstAckedMs?(name: string, fromMs: number): Promise<number | undefined>;
  /** Marks the messages that were published from this time on as not acked, and all others as acked. */
  seek(name: string, atMs: number): Promise<unknown>;
  pull(name: string): Promise<NewPull>;
  /** Loads the code that the first publish would wait for. */
  load(): Promise<unknown>;
  /** Opens the connection that the first publish would wait for. */
  warmUp(): Promise<unknown>;
}

/** Options of a `PubSub` client. By itself the client finds an emulator only in `process.env`. */
export const pubsubSettings = (projectId: string, emulatorHost: string | undefined) => ({
  projectId,
  ...keepalive,
  ...withoutChannelz,
  ...(emulatorHost && { ...forEmulator, apiEndpoint: emulatorHost, emulatorMode: true }),
});

/** It counts from the publish time of the oldest message in the backlog. */
const snapshotLifetimeMs = 7 * 86_400_000;
/** A seek acks every earlier message, so it keeps this distance from the backlog. */
const backlogMarginMs = 60_000;

const publishPermission = 'pubsub.topics.publish';
const permissionCheckMs = 5_000;

type PubsubBrokerParts = {
  readonly projectId: string;
  /**
   * Called at each use. Many functions publish nothing but a rare dead letter, and never load the
   * client.
   */
  readonly client: () => Promise<PubSub>;
  /** Publishes and reads subscriptions without the client, where that is possible. */
  readonly rest?: Rest | undefined;
  /** Only reads subscriptions that way. */
  readonly lookUpRest?: Rest | undefined;
  /** The real clock, even if an emulator simulates time. */
  readonly system: System;
};

export function pubsubBroker({
  projectId,
  client,
  rest,
  lookUpRest = rest,
  system,
}: PubsubBrokerParts): Broker & { close(): Promise<void> } {
  const pulls = createPullConnections();
  // A short topic name is in the project of the client, which a user may have brought.
  let pubsub: PubSub | undefined;
  const publishing = async () => {
    pubsub = await client();
    return publisherClientOf(pubsub);
  };
  const byClient = publisherOver(() => pubsub?.projectId ?? projectId, publishing);
  const withSnapshot = async <T>(
    name: string,
    use: (backlogStartMs: number, snapshot: string) => T | Promise<T>,
  ): Promise<T> => {
    const id = `ptk-${system.randomId()}`;
    const [snapshot, { expireTime }] = await (await client()).subscription(name).createSnapshot(id);
    try {
      if (!expireTime?.seconds) throw new Error('the snapshot has no expiry time');
      const expiryMs =
        Number(expireTime.seconds) * 1_000 + Math.floor((expireTime.nanos ?? 0) / 1e6);
      return await use(expiryMs - snapshotLifetimeMs, id);
    } finally {
      // A snapshot that is left behind expires by itself.
      await snapshot.delete().catch(() => {});
    }
  };
  const backlogStartMs = (name: string) => withSnapshot(name, (startMs) => startMs);
  return {
    publisher: rest ? restPublisher(rest, projectId, byClient) : byClient,
    getTopic: async (name) => (await client()).topic(name).getMetadata(),
    async mayPublish(name) {
      const [topic, limit] = [(await client()).topic(name), { timeout: permissionCheckMs }];
      const [held] = await topic.iam.testPermissions([publishPermission], limit);
      if (held[publishPermission]) return true;
      // Nobody has a permission on a missing topic.
      return topic.getMetadata(limit).then(
        () => false,
        (error: unknown) => codeOf(error) === grpcCode.notFound,
      );
    },
    createTopic: async (name) => (await client()).createTopic(name),
    async schemaRevisions(name) {
      const schemas = await (await client()).getSchemaClient();
      const [revisions] = await schemas.listSchemaRevisions({ name, view: 'FULL' });
      return revisions as SchemaRevision[];
    },
    subscription: (name) =>
      // A URL would change % and + in a name.
      lookUpRest && !/[%+]/.test(name)
        ? restSubscription(lookUpRest, name)
        : { name, getMetadata: async () => (await client()).subscription(name).getMetadata() },
    createSubscription: async (topic, name, settings) =>
      (await client()).createSubscription(topic, name, settings),
    setPushEndpoint: async (name, endpoint) =>
      (await client()).subscription(name).modifyPushConfig(pushConfigOf(endpoint)),
    // Only the expiry of a snapshot reveals that time.
    backlogStartMs,
    firstAckedMs: (name, fromMs) =>
      withSnapshot(name, async (unackedMs, snapshot) => {
        if (unackedMs <= fromMs + backlogMarginMs) return undefined;
        const subscription = (await client()).subscription(name);
        try {
          await subscription.seek(new Date(fromMs));
          const firstMs = await backlogStartMs(name);
          return firstMs >= fromMs && firstMs < unackedMs ? firstMs : undefined;
        } finally {
          await subscription.seek(snapshot);
        }
      }),
    seek: async (name, atMs) => (await client()).subscription(name).seek(new Date(atMs)),
    async pull(name) {
      const given = await client();
      const extraStream = () => pulls.subscription(given, name);
      return { subscription: extraStream(), extraStream, system };
    },
    close: pulls.close,
    load: async () => rest ?? client(),
    warmUp: async () => untilConnected(await publishing(), system.clock),
  };
}
