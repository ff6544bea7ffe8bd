import type { PubSub } from '@google-cloud/pubsub';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import { fullTopicName } from '../shared/core/message.ts';
import type { Log } from '../shared/core/ports.ts';
import { codeOf, grpcCode } from '../shared/google/grpc.ts';
import { factsOf, type SubscriptionFacts } from '../shared/transports/subscription.ts';
import { topicName } from './settings.ts';

const permissionDenied = 7;

export type ResourcesParts = {
  readonly pubsub: PubSub;
  readonly projectId: string;
  /** Makes what is not there. */
  readonly mayCreate: boolean;
  /** Of subscriptions that are made: how long a message that was given back waits. Without it the message comes again at once. */
  readonly retryPolicy:
    | { readonly minimumBackoff: { readonly seconds: number }; readonly maximumBackoff: { readonly seconds: number } }
    | undefined;
  readonly log: Log;
};

/** What is known of a subscription that may be read. */
export type KnownSubscription = {
  readonly facts: SubscriptionFacts;
  /** Where Pub/Sub itself sends messages that were given back too often. */
  readonly deadLetterTopic: string | undefined;
};

export type Resources = ReturnType<typeof createResources>;

/** The last part of a full name. */
export const shortName = (name: string): string => name.slice(name.lastIndexOf('/') + 1);

/** @throws INVALID_SETTINGS */
export function checkTopicName(given: string): void {
  if (typeof given !== 'string' || !topicName.test(given))
    throw invalid(
      `the topic is ${JSON.stringify(String(given).slice(0, 100))}; a name has 3 to 255 letters, digits or -._~+%, the first a letter`,
    );
}

/**
 * Topics and subscriptions, as they are first named. Where they may not be made, one that is not there is an error: a message that is numbered or
 * scheduled for it would wait for it for ever. Whoever may not look goes on without.
 */
export function createResources({ pubsub, projectId, mayCreate, retryPolicy, log }: ResourcesParts) {
  const known = new Map<string, Promise<void>>();
  const once = (name: string, look: () => Promise<void>): Promise<void> => {
    const looking = known.get(name) ?? look();
    known.set(name, looking);
    looking.catch(() => known.delete(name));
    return looking;
  };

  /** What the service knows; `missing`, or `unread` where this process may not ask. @throws SERVICE_UNAVAILABLE */
  const read = async <T>(name: string, ask: () => Promise<[T, ...unknown[]]>): Promise<T | 'missing' | 'unread'> => {
    try {
      return (await ask())[0];
    } catch (error) {
      if (codeOf(error) === grpcCode.notFound) return 'missing';
      if (codeOf(error) !== permissionDenied)
        throw new ToolkitError('SERVICE_UNAVAILABLE', `${name} cannot be looked up: ${textOf(error)}`, error);
      log.debug({ name }, 'not looked up: this account may not read it');
      return 'unread';
    }
  };
  const unlessThere = async (name: string, make: () => Promise<unknown>): Promise<void> => {
    try {
      await make();
    } catch (error) {
      if (codeOf(error) !== grpcCode.alreadyExists)
        throw new ToolkitError('SERVICE_UNAVAILABLE', `${name} cannot be made: ${textOf(error)}`, error);
    }
  };
  const missing = (what: string, name: string, make: string) =>
    new ToolkitError(
      'NOT_FOUND',
      `${what} ${name} is not there. \`${make} --project=${projectId}\` makes it, and so does connect with create: true`,
    );

  const topic = (given: string): Promise<void> => {
    checkTopicName(given);
    const name = fullTopicName(given, projectId);
    return once(name, async () => {
      if ((await read(`topic ${given}`, () => pubsub.topic(name).getMetadata())) !== 'missing') return;
      if (!mayCreate) throw missing('topic', given, `gcloud pubsub topics create ${shortName(name)}`);
      await unlessThere(`topic ${given}`, () => pubsub.createTopic(name));
    });
  };

  return {
    topic,

    /** The topic of a subscription's dead-letter policy, if it has one and may be read. Creates nothing. @throws SERVICE_UNAVAILABLE */
    async deadLetterPolicyTopic(name: string): Promise<string | undefined> {
      const found = await read(`subscription ${name}`, () => pubsub.subscription(name).getMetadata());
      return typeof found === 'string' ? undefined : found.deadLetterPolicy?.deadLetterTopic || undefined;
    },

    /** @param of the topic that it must be of @throws NOT_FOUND, INVALID_SETTINGS */
    async subscription(name: string, of: string | undefined): Promise<KnownSubscription | undefined> {
      const subscription = pubsub.subscription(name);
      const look = () => read(`subscription ${name}`, () => subscription.getMetadata());
      let found = await look();
      if (found === 'missing') {
        const wanted = of ?? shortName(name);
        if (!mayCreate)
          throw missing(
            'subscription',
            name,
            `gcloud pubsub subscriptions create ${shortName(name)} --topic=${of === undefined ? 'TOPIC' : shortName(of)}`,
          );
        await topic(wanted);
        const settings = retryPolicy && { retryPolicy };
        await unlessThere(`subscription ${name}`, () => pubsub.createSubscription(fullTopicName(wanted, projectId), name, settings));
        found = await look();
      }
      if (typeof found === 'string') return undefined;
      if (of !== undefined && found.topic !== fullTopicName(of, projectId))
        throw invalid(`subscription ${name} is of ${found.topic}, and not of topic ${of}`);
      if (found.pushConfig?.pushEndpoint)
        throw invalid(`subscription ${name} pushes to ${new URL(found.pushConfig.pushEndpoint).origin}; subscribe pulls`);
      return { facts: factsOf(found), deadLetterTopic: found.deadLetterPolicy?.deadLetterTopic || undefined };
    },
  };
}
