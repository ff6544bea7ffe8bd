import { schemaSettingsOf } from '../../shared/backends/google/broker.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import {
  dispatchLimitOf,
  pushConfigOf,
  pushDeadline,
  type SubscriptionSettings,
  safeQueue,
  safeSubscription,
} from '../../shared/backends/google/safe-resources.ts';
import { factsOf, type SubscriptionFacts } from '../../shared/backends/transports/subscription.ts';
import { invalid, rethrowUnless, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { gcloudIn } from '../../shared/core/gcloud.ts';
import { textWithGrant } from '../../shared/core/grants.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullTopicName } from '../../shared/core/message.ts';
import { shortName, topicName } from '../../shared/core/names.ts';
import type { TaskEndpoint } from '../../shared/core/ports.ts';
import type { SubscriptionMetadata } from '../../shared/core/pubsub-client.ts';
import type { Config } from '../config/config.ts';
import { createLookUps } from './look-ups.ts';
import type { Ports } from './ports.ts';

/** The settings of a subscription that this account may read. */
export type KnownSubscription = {
  readonly facts: SubscriptionFacts;
  /** The full name of its topic. */
  readonly topic: string;
  readonly filter: string;
  /** What `readClock` returned just before this call created the subscription; 0 if it did not. */
  readonly absentMs: number;
  /** Where Pub/Sub itself sends messages that were nacked too often. */
  readonly deadLetterTopic: string | undefined;
  readonly push?: PushConfig | undefined;
};

/** `isUnwrapped`: bodies come without a wrapper. `isAnonymous`: and without metadata. */
export type PushConfig = TaskEndpoint & {
  readonly isUnwrapped: boolean;
  readonly isAnonymous: boolean;
};

function pushConfigIn({ pushConfig }: SubscriptionMetadata): PushConfig | undefined {
  const { pushEndpoint: url, oidcToken, noWrapper } = pushConfig ?? {};
  if (!url) return undefined;
  const account = oidcToken?.serviceAccountEmail;
  // The default audience is the endpoint.
  const token = account ? { account, audience: oidcToken.audience || url } : undefined;
  const isUnwrapped = Boolean(noWrapper);
  return { url, token, isUnwrapped, isAnonymous: isUnwrapped && !noWrapper?.writeMetadata };
}

/**
 * For a receiver. `create` gives the endpoint of a missing subscription; without it none is
 * created. `suggested`: the endpoint in the warning that it is missing; without it, that warning
 * was logged before.
 */
export type ForPush = {
  readonly create: (() => Promise<TaskEndpoint>) | undefined;
  readonly suggested?: TaskEndpoint;
};

type TopicUse = { readonly isForMessage?: true; readonly onCreated?: () => void };

/** @throws INVALID_SETTINGS */
export function checkTopicName(given: string): void {
  if (typeof given !== 'string' || !topicName.test(given))
    throw invalid(
      `the topic is ${JSON.stringify(String(given).slice(0, 100))}; a topic name must have 3 to 255 letters, digits or -._~+%, and start with a letter`,
    );
}

/**
 * The topic, and its subscription, that a runtime creates if it may and no other topic is known.
 */
export const defaultDeadLetterTopic = 'dead-letters';

/**
 * Checks topics, subscriptions and queues when they are first named, and creates them if it may.
 * Otherwise a missing resource is an error: a message that is numbered or scheduled for it would
 * wait forever. An account that may not read them continues without the check, and so does every
 * account while look-ups are unavailable.
 */
export interface Resources {
  /**
   * Resolves once the topic is known to exist, or cannot be checked.
   * @param purpose a new topic has no subscription, and would drop the message. So `publish` creates
   * it only in the emulator's default mode, with a warning
   * @throws NOT_FOUND, SERVICE_UNAVAILABLE
   */
  topic(name: string, purpose?: 'publish'): Promise<void>;
  /** Whether a topic is known not to exist. It creates nothing, and never rejects. */
  isTopicMissing(name: string): Promise<boolean>;
  /** Whether a topic had a schema when it was looked up. */
  hasSchema(fullName: string): boolean;

  /**
   * Checks a subscription.
   * @param of the topic that it must belong to
   * @returns `undefined` if it may not be read; `unavailable` if the caller must ask again later
   * @throws NOT_FOUND, INVALID_SETTINGS; SERVICE_UNAVAILABLE if it might have to be created, because
   * a topic drops the messages that are published before then
   */
  subscription(
    name: string,
    of: string | undefined,
    readClock?: () => Promise<number>,
    forPush?: ForPush,
  ): Promise<KnownSubscription | undefined | 'unavailable'>;
  /** Whether this runtime found the subscription missing, and created it. */
  hasCreated(subscription: string): boolean;
  /** Whether a subscription is known not to exist. @throws SERVICE_UNAVAILABLE */
  isDeleted(subscription: string): Promise<boolean>;
  /** All settings of a subscription. @throws NOT_FOUND, INVALID_SETTINGS, SERVICE_UNAVAILABLE */
  settings(subscription: string): Promise<SubscriptionMetadata>;
  /**
   * The topic of a subscription's dead-letter policy, if it has one and may be read.
   * @throws SERVICE_UNAVAILABLE
   */
  deadLetterPolicyTopic(subscription: string): Promise<string | undefined>;
  /**
   * How long a subscription keeps its backlog; `undefined` if it may not be read.
   * @throws SERVICE_UNAVAILABLE
   */
  retentionMs(subscription: string): Promise<number | 'missing' | undefined>;
  /** Where a subscription pushes to, if it does and may be read. @throws SERVICE_UNAVAILABLE */
  pushConfig(subscription: string): Promise<PushConfig | undefined>;

  /** Checks a queue, given by its full name. @throws NOT_FOUND, INVALID_SETTINGS */
  queue(name: string): Promise<void>;
  /** How many tasks a queue dispatches concurrently, if `queue` could read that. */
  dispatchLimit(queue: string): number | undefined;
}

export function createResources(
  { projectId, mayCreate, isLocal, deadLetterTopic, platform, preset, settings: own }: Config,
  { broker, tasks, system, log, emulator }: Omit<Ports<unknown>, 'store'>,
): Resources {
  const deadLetters = fullTopicName(deadLetterTopic ?? defaultDeadLetterTopic, projectId);
  const gcloud = gcloudIn(projectId);
  const createdSubscriptions = new Set<string>();
  let hasWarnedOfViewer = false;
  // A function takes the lifetime of its keys from a variable.
  const unchecked = `so it is not checked${preset.isFunction ? '' : ', and keys are kept for 31 days'}`;
  const topics = new Map<string, Promise<void>>();
  const topicsWithSchema = new Set<string>();
  // What must be created cannot be used before the answer has come.
  const lookUps = createLookUps({ system, log }, mayCreate);
  /** The checks of the topics and queues that are used unchecked. */
  const postponed = new Map<string, () => Promise<unknown>>();

  const metadataOf = (name: string) => async () =>
    (await broker.subscription(name).getMetadata())[0];
  const readSubscription = (name: string) =>
    lookUps.required(`subscription ${name}`, metadataOf(name));
  const created = (
    name: string,
    creating: Promise<unknown>,
    role = 'pubsub.editor',
  ): Promise<unknown> =>
    creating.catch((error: unknown) => {
      if (codeOf(error) !== grpcCode.alreadyExists)
        throw new ToolkitError(
          codeOf(error) === grpcCode.invalidArgument ? 'INVALID_SETTINGS' : 'SERVICE_UNAVAILABLE',
          `${name} cannot be created: ${textWithGrant(error, role, projectId)}`,
          error,
        );
    });
  /** Google's Pub/Sub emulator rejects the 31 days for which dead letters are retained. */
  const createSubscription = (topic: string, name: string, settings: SubscriptionSettings) =>
    broker.createSubscription(topic, name, settings).catch((error: unknown) => {
      const { messageRetentionDuration, ...others } = settings;
      const isTooLong =
        codeOf(error) === grpcCode.invalidArgument &&
        textOf(error).includes('message_retention_duration');
      if (!messageRetentionDuration || !isTooLong) throw error;
      log.warn(
        { subscription: name },
        "the service rejects a retention of 31 days, as Google's emulator does, so this subscription gets the default of 7 days",
      );
      return broker.createSubscription(topic, name, others);
    });
  const missing = (
    name: string,
    command: string,
    orElse = ', and so does connect with create: true',
  ) => new ToolkitError('NOT_FOUND', `${name} does not exist. \`${command}\` creates it${orElse}`);

  /** No message waits for these checks. */
  const repeatPostponed = (): void => {
    for (const [name, check] of postponed) {
      if (lookUps.isPaused(name)) continue;
      postponed.delete(name);
      check().catch(logFailure(log, 'error', `${name} failed its check`));
    }
  };

  const checkTopic = async (given: string, name: string, use: TopicUse): Promise<void> => {
    const label = `topic ${given}`;
    try {
      const found = await lookUps.optional(label, () => broker.getTopic(name));
      if (found === 'unavailable') postponed.set(label, () => checkTopic(given, name, use));
      if (schemaSettingsOf(found)) topicsWithSchema.add(name);
      if (found !== 'missing') return;
      if (use.isForMessage && !(mayCreate && isLocal))
        throw missing(
          label,
          gcloud.createTopic(name),
          ', and so does a subscriber with create: true. Start the subscriber first, because a topic without a subscription drops its messages',
        );
      if (!mayCreate) throw missing(label, gcloud.createTopic(name));
      const creating = broker.createTopic(name).then(() => true);
      // Another process may have been first, with a subscription.
      if (await created(label, creating)) use.onCreated?.();
    } catch (error) {
      topics.delete(name);
      throw error;
    }
  };

  const topic = (given: string, use: TopicUse = {}): Promise<void> => {
    checkTopicName(given);
    if (postponed.size > 0) repeatPostponed();
    const name = fullTopicName(given, projectId);
    const check = () => topics.getOrInsertComputed(name, () => checkTopic(given, name, use));
    if (use.isForMessage || !mayCreate) return check();
    // The check that is under way may be a publisher's, which creates nothing.
    return check().catch((error: unknown) => {
      rethrowUnless(error, 'NOT_FOUND');
      return check();
    });
  };

  const warnOfNoSubscription = (given: string): void => {
    if (fullTopicName(given, projectId) === deadLetters) return;
    log.warn(
      { topic: given },
      'created the topic to publish to it; it has no subscription, so nothing will receive the messages that reach it before one exists. Start the subscriber first, or check the name of the topic',
    );
  };

  const safeSettingsFor = (topic: string) =>
    fullTopicName(topic, projectId) === deadLetters
      ? safeSubscription('deadLetters')
      : safeSubscription(own.FIFO_EARLY === 'nack' ? 'unordered' : 'subscriber');

  const warnOfMissingSubscription = (
    name: string,
    of: string | undefined,
    { suggested }: ForPush,
  ): void => {
    const flags = `${safeSettingsFor(of ?? shortName(name)).flags} ${pushDeadline.flags}`;
    const command = gcloud.createSubscription(name, of ?? 'TOPIC', flags, suggested);
    const fix = isLocal ? 'the topic option of receive' : `\`${command}\``;
    // A function's trigger has a subscription under a generated name.
    log[platform.isFunction || !suggested ? 'debug' : 'warn'](
      { subscription: name },
      `the subscription does not exist, ${unchecked}; unless an Eventarc trigger delivers the messages, ${fix} creates it`,
    );
  };

  /**
   * Creates a missing subscription, and its topic.
   * @returns the result of `readClock` just before the creation; 0 if another process was first
   * @throws NOT_FOUND if this runtime may create nothing
   */
  const provideSubscription = async (
    name: string,
    of: string | undefined,
    readClock: (() => Promise<number>) | undefined,
    forPush: ForPush | undefined,
  ): Promise<number> => {
    const wanted = of ?? shortName(name);
    const { fields, flags } = safeSettingsFor(wanted);
    if (!mayCreate)
      throw missing(`subscription ${name}`, gcloud.createSubscription(name, of ?? 'TOPIC', flags));
    const push = forPush?.create && {
      ...pushDeadline.fields,
      pushConfig: pushConfigOf(await forPush.create()),
    };
    const onCreated = () => {
      if (of === undefined)
        log.info(
          { subscription: name },
          `created the topic ${wanted}, because the subscription names no topic; to read another topic, set the option topic`,
        );
    };
    await topic(wanted, { onCreated });
    const beforeMs = (await readClock?.()) ?? 0;
    const settings = { ...fields, ...push };
    // In manual time a back-off would not end by itself.
    if (emulator && 'advance' in emulator.time) delete settings.retryPolicy;
    const fullTopic = fullTopicName(wanted, projectId);
    const creating = createSubscription(fullTopic, name, settings).then(() => true);
    const isCreated = await created(`subscription ${name}`, creating);
    createdSubscriptions.add(name);
    return isCreated ? beforeMs : 0;
  };

  const warnOfDeniedRead = (name: string, forPush: ForPush | undefined): void => {
    // A function starts before its subscription and the grant on it, and looks again at a push.
    const isEarly = preset.isFunction && forPush?.suggested !== undefined;
    if (hasWarnedOfViewer || isEarly) return;
    hasWarnedOfViewer = true;
    const fix = `\`${gcloud.grant('pubsub.viewer')}\` grants the permission`;
    log.warn(
      { subscription: name },
      `this account may not read the subscription, ${unchecked}; ${fix}`,
    );
  };

  const dispatchLimits = new Map<string, number | undefined>();

  const checkQueue = async (name: string, parent: string): Promise<void> => {
    const label = `queue ${name}`;
    // An account that may only create tasks cannot read the queue.
    const found = await lookUps.optional(label, () => tasks.getQueue(name)).catch(() => undefined);
    if (found === 'unavailable') postponed.set(label, () => checkQueue(name, parent));
    dispatchLimits.set(name, dispatchLimitOf(found));
    if (found !== 'missing') return;
    if (!mayCreate) throw missing(label, gcloud.createQueue(name, safeQueue.flags), '');
    await created(label, tasks.createQueue(parent, name), 'cloudtasks.queueAdmin');
  };

  return {
    topic: (given: string, purpose?: 'publish') =>
      topic(given, purpose && { isForMessage: true, onCreated: () => warnOfNoSubscription(given) }),

    dispatchLimit: (queue: string): number | undefined => dispatchLimits.get(queue),

    hasSchema: (fullName: string): boolean => topicsWithSchema.has(fullName),

    hasCreated: (subscription: string): boolean => createdSubscriptions.has(subscription),

    async deadLetterPolicyTopic(name: string): Promise<string | undefined> {
      const found = await readSubscription(name);
      return typeof found === 'string'
        ? undefined
        : found.deadLetterPolicy?.deadLetterTopic || undefined;
    },

    async settings(name: string): Promise<SubscriptionMetadata> {
      const found = await readSubscription(name);
      if (typeof found !== 'string') return found;
      throw found === 'missing'
        ? new ToolkitError('NOT_FOUND', `subscription ${name} does not exist`)
        : invalid(
            `this account may not read subscription ${name}; \`${gcloud.grant('pubsub.viewer')}\` grants the permission`,
          );
    },

    async isTopicMissing(given: string): Promise<boolean> {
      const ask = () => broker.getTopic(fullTopicName(given, projectId));
      return (await lookUps.required(`topic ${given}`, ask).catch(() => undefined)) === 'missing';
    },

    isDeleted: async (name) => (await readSubscription(name)) === 'missing',

    async retentionMs(name: string): Promise<number | 'missing' | undefined> {
      const found = await readSubscription(name);
      if (typeof found === 'string') return found === 'missing' ? found : undefined;
      return factsOf(found).retentionSeconds * 1_000;
    },

    async pushConfig(name: string): Promise<PushConfig | undefined> {
      const found = await readSubscription(name);
      return typeof found === 'string' ? undefined : pushConfigIn(found);
    },

    async subscription(name, of, readClock, forPush) {
      let absentMs = 0;
      const wouldCreate = mayCreate && (!forPush || forPush.create !== undefined);
      let found = await (wouldCreate
        ? readSubscription(name)
        : lookUps.optional(`subscription ${name}`, metadataOf(name)));
      if (found === 'unavailable') return found;
      if (found === 'missing' && forPush && !wouldCreate) {
        warnOfMissingSubscription(name, of, forPush);
        return undefined;
      }
      if (found === 'missing') {
        absentMs = await provideSubscription(name, of, readClock, forPush);
        found = await readSubscription(name);
      }
      if (found === 'denied') warnOfDeniedRead(name, forPush);
      if (typeof found === 'string') return undefined;
      if (of !== undefined && found.topic !== fullTopicName(of, projectId))
        throw invalid(
          `subscription ${name} belongs to ${found.topic}, not to topic ${of}. Pub/Sub cannot change the topic of a subscription: choose another subscription name, or delete the subscription and its backlog with ptk.pubsub.subscription('${name}').delete()`,
        );
      const push = pushConfigIn(found);
      if (push && !forPush)
        throw invalid(
          `subscription ${name} pushes to ${new URL(push.url).origin}; subscribe pulls, so use ptk.receive, which takes the same handler`,
        );
      return {
        push,
        facts: factsOf(found),
        topic: found.topic ?? '',
        filter: found.filter ?? '',
        absentMs,
        deadLetterTopic: found.deadLetterPolicy?.deadLetterTopic || undefined,
      };
    },

    async queue(name: string): Promise<void> {
      const [, parent] = /^(projects\/[^/]+\/locations\/[^/]+)\/queues\/[^/]+$/.exec(name) ?? [];
      if (parent === undefined)
        throw invalid(
          `the queue is ${JSON.stringify(name)}; it must be a full name, projects/P/locations/L/queues/Q`,
        );
      await checkQueue(name, parent);
    },
  };
}
