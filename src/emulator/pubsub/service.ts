import type { RequestListener } from 'node:http';
import {
  addService,
  type CallParts,
  type Registry,
  readProtos,
  serviceOf,
  unaryMethods,
} from '../core/grpc.ts';
import { type Binding, iamMethods, tasksAndIamProtos } from '../core/iam.ts';
import { createIdentity, type Identity } from '../core/oidc.ts';
import type { Part } from '../core/paging.ts';
import { backgroundTimers, isManual } from '../core/time.ts';
import { createRest } from '../rest/rest.ts';
import { createAdminQuota } from './admin-quota.ts';
import type { BacklogMessage, Flow } from './backlog.ts';
import type { StaleAnswer } from './exactly-once.ts';
import type { HistoryEvent, MessageUsage } from './history.ts';
import { publisherMethods } from './publisher-methods.ts';
import type { PushLimits } from './push-limits.ts';
import { schemaMethods } from './schema-methods.ts';
import type { SubscriptionSettings } from './settings.ts';
import { snapshotMethods } from './snapshot-methods.ts';
import { createState, findResource, inspected } from './state.ts';
import { createLifetimes } from './stream-lifetime.ts';
import { openStream, type PullStream, streamsEnded } from './streaming.ts';
import { subscriberMethods } from './subscriber-methods.ts';
import type { TopicSettings } from './topic-settings.ts';

/** A subscription's backlog, and whether anything pulls it. */
export type SubscriptionPulls = {
  readonly name: string;
  readonly topic: string;
  readonly isPush: boolean;
  /** Unacked messages. */
  readonly backlog: number;
  /** Streams, and pulls that wait for messages. */
  readonly openPulls: number;
  /**
   * How long no pull has been open, in real time even under manual time; 0 while a pull is open,
   * or in real time while a delivery is outstanding.
   */
  readonly unpulledMs: number;
};

export type PubsubEmulator = {
  register(server: Registry): void;
  /** Handles REST requests under /v1. */
  readonly rest: RequestListener;
  close(): void;
  topics(): readonly TopicSettings[];
  subscriptions(): readonly SubscriptionSettings[];
  /** The bindings that SetIamPolicy has set on a resource. */
  bindings(resource: string): readonly Binding[];
  /** The number of unacked messages in one subscription, or in all. */
  backlog(subscription?: string): number;
  /**
   * A subscription's unacked messages, in publish order. `part` selects a page that starts after a
   * message id.
   */
  messages(subscription: string, part?: Part<string>): readonly BacklogMessage[];
  flow(subscription: string): Flow;
  /**
   * Immediately makes available the messages that wait for a back-off, an injected delay, or the
   * deadline of an abandoned delivery.
   * @returns whether there were any such messages
   */
  expedite(subscription: string): boolean;
  /**
   * The events of one message, or of all messages, oldest first. The last 10,000 events are kept.
   */
  history(messageId?: string): readonly HistoryEvent[];
  /** How many messages were published and delivered since the start. */
  usage(): MessageUsage;
  /** The backlog and the pulls of each subscription. */
  pulls(): readonly SubscriptionPulls[];
  /** The subscription of each open StreamingPull. */
  openStreams(): readonly string[];
  /**
   * Ends every open stream with UNAVAILABLE, as the service occasionally does. Clients then
   * reconnect.
   */
  endStreams(): void;
  /** Deletes all resources and messages, and ends open streams. */
  reset(): void;
};

export type PubsubOptions = CallParts & {
  /**
   * How an ordered pull subscription delivers the messages of one key: several at once, as the
   * service does (`batch`, the default), or each after the previous message is acked (`strict`).
   */
  readonly ordering?: 'batch' | 'strict';
  /**
   * The response to stale ack ids under exactly-once delivery. The default, `faithful`, matches the
   * service.
   */
  readonly exactlyOnce?: StaleAnswer;
  /** Signs push tokens and recognises publishers' tokens. By default, a new identity is created. */
  readonly identity?: Identity;
  /** Applies push back-off, slow start and the administrator quota as the service does. */
  readonly production?: boolean;
};

/**
 * Emulates google.pubsub.v1.Publisher, Subscriber and SchemaService, and google.iam.v1.IAMPolicy.
 */
export function createPubsubEmulator(
  { ordering = 'batch', exactlyOnce = 'faithful', production = false, ...options }: PubsubOptions,
  pushLimits?: PushLimits,
): PubsubEmulator {
  const parts = { ...options, identity: options.identity ?? createIdentity(options.time) };
  const state = createState({
    ...parts,
    production,
    pushLimits,
    keyBatch: ordering === 'strict' ? 1 : Number.POSITIVE_INFINITY,
  });
  const { subscriptions } = state;
  const limitLifetime = isManual(parts.time) ? undefined : createLifetimes(backgroundTimers);
  const publisher = publisherMethods(state);
  const pullable = (name: string) => {
    const found = state.find(name);
    found.checkPull();
    return found;
  };
  const quota = production ? createAdminQuota(parts.time) : undefined;
  const served = (service: string, methods: Parameters<typeof unaryMethods>[2]) =>
    unaryMethods(service, parts, methods, (name, { request }) => quota?.charge(name, request));

  const emulator: PubsubEmulator = {
    register(server) {
      const protos = readProtos('@google-cloud/pubsub');
      const StreamingPull = (call: PullStream) =>
        openStream(call, { ...parts, limitLifetime, find: pullable });
      const subscriber = {
        ...subscriberMethods(state, parts, exactlyOnce),
        ...snapshotMethods(state),
      };
      const add = (service: string, handlers: Record<string, unknown>) =>
        addService(server, serviceOf(protos, `google.pubsub.v1.${service}`), handlers);
      add('Publisher', served('Publisher', publisher));
      add('Subscriber', { ...served('Subscriber', subscriber), StreamingPull });
      add('SchemaService', served('SchemaService', schemaMethods(state, parts.time)));
      const iam = iamMethods(state.policies, (name) => findResource(state, name));
      const iamService = serviceOf(tasksAndIamProtos(), 'google.iam.v1.IAMPolicy');
      addService(server, iamService, served('IAMPolicy', iam));
    },
    rest: createRest((server) => emulator.register(server), parts.identity),
    close: state.close,
    topics: () => state.topics.list(),
    subscriptions: () => [...subscriptions.values()].map(({ settings }) => settings()),
    bindings: (resource) => state.policies.get(resource).bindings,
    backlog(name) {
      if (name !== undefined) return inspected(state, name).backlog.size();
      return [...subscriptions.values()].reduce((sum, { backlog }) => sum + backlog.size(), 0);
    },
    messages: (name, part) => inspected(state, name).backlog.messages(part),
    flow: (name) => inspected(state, name).backlog.flow(),
    expedite: (name) => inspected(state, name).backlog.expedite(),
    history: state.history.events,
    usage: state.history.usage,
    pulls: () =>
      [...subscriptions].map(([name, { settings, backlog, calls }]) => ({
        name,
        topic: settings().topic,
        isPush: Boolean(settings().pushConfig?.pushEndpoint),
        backlog: backlog.size(),
        openPulls: calls.size,
        // A full worker has no stream, and only extends its deliveries.
        unpulledMs: !isManual(parts.time) && backlog.hasLeases() ? 0 : calls.emptyMs(),
      })),
    openStreams: () =>
      [...subscriptions].flatMap(([name, { calls }]) =>
        [...calls].filter(({ kind }) => kind === 'stream').map(() => name),
      ),
    endStreams() {
      for (const { endCalls } of subscriptions.values()) endCalls(streamsEnded);
    },
    reset() {
      state.reset();
      quota?.reset();
    },
  };
  return emulator;
}
