import { longestRetentionSeconds } from '../../shared/backends/google/safe-resources.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullSubscriptionName, fullTopicName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { readOptions } from '../../shared/core/options.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import { parseFilter } from '../../shared/fifo/gaps/filter.ts';
import { createMembership, type MembershipParts } from '../../shared/fifo/joining/membership.ts';
import { fifoOptions, type SubscriptionParts } from '../../shared/fifo/options.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { KnownSubscription } from '../context/resources.ts';
import type { ConsumerConfig, FifoConfig } from './layers.ts';

type Reception = {
  readonly isPushed?: boolean | undefined;
  readonly isUnread?: (() => boolean) | undefined;
};

/**
 * The store's clock, or 0 if it cannot be read. Read before a subscription is created, it
 * identifies the messages that the subscription will never receive.
 */
export async function storeTimeOf({ config, store, system }: RuntimeContext): Promise<number> {
  if (!config.hasDatabase) return 0;
  const read = async () =>
    withStoreTimeouts(
      (await store()).streams,
      system.clock,
      fifoOptions.storeTimeoutMs.default,
    ).readClock();
  return read().catch(() => 0);
}

/** Only a warning, because the topic's publisher may use another project, or no Pub/Sub at all. */
async function warnOfMissingDiversionTopic(
  { config, resources, log }: RuntimeContext,
  subscription: string,
  { onPoison }: FifoConfig,
): Promise<void> {
  if (typeof onPoison !== 'object' || config.preset.opensOnDemand) return;
  if (await resources.isTopicMissing(onPoison.divert.topic))
    log.warn(
      { subscription, topic: fullTopicName(onPoison.divert.topic, config.projectId) },
      'the diversion topic does not exist, so a stream would stop at a message that has used its attempts; create the topic and a subscription to it while this subscription is stopped or paused, or give the full name of a topic in another project',
    );
}

/**
 * A consumer's rules for streams, with those that depend on the subscription that is pulled.
 * @throws INVALID_SETTINGS
 */
export async function streamRulesOf(
  context: RuntimeContext,
  name: string,
  known: KnownSubscription | undefined,
  consumer: ConsumerConfig,
  reception: Reception,
): Promise<FifoConfig | undefined> {
  const { fifo } = consumer;
  if (!fifo || name === '') return fifo;
  const { config, resources } = context;
  await warnOfMissingDiversionTopic(context, name, fifo);
  const receives = await subscriptionPartsOf(context, name, known, consumer, fifo, reception);
  const { membership } = receives;
  const rules = { ...fifo, receives };
  // One sink handles the messages of every subscription that pushes to a function.
  if (config.preset.sharesEndpoint) return rules;
  return {
    ...rules,
    /**
     * A subscription that replaces a deleted one, on the same topic and under the same consumer
     * name, takes over what that one parked.
     */
    async owns({ stream }, { subscription }) {
      const parkedBy = shortName(subscription);
      // Protection: a sweep runs only what its own subscription parked.
      if (parkedBy === shortName(name)) return true;
      if (await membership.takesOver(parkedBy)) return true;
      if (!known || membership.siblings().includes(parkedBy)) return false;
      // The subscription may have no registration, and then only a counter can tell its topic.
      const { state } = await (await context.store()).streams.look(stream, []);
      const topic = 'counter' in state ? state.counter.topic : undefined;
      return (
        topic !== undefined &&
        fullTopicName(topic, config.projectId) === known.topic &&
        (await resources.isDeleted(subscription))
      );
    },
  };
}

/**
 * The longest time between two pushes of a message that is not acked. Without a retry policy
 * Pub/Sub backs off for up to a minute.
 */
function pushAgainMsOf(known: KnownSubscription | undefined): number {
  const { retryPolicy = { maximumSeconds: known ? 60 : 600 }, ackDeadlineSeconds = 600 } =
    known?.facts ?? {};
  return (retryPolicy.maximumSeconds + ackDeadlineSeconds) * 1_000;
}

async function subscriptionPartsOf(
  context: RuntimeContext,
  name: string,
  known: KnownSubscription | undefined,
  { name: consumer, mode }: ConsumerConfig,
  fifo: FifoConfig,
  { isPushed, isUnread }: Reception,
): Promise<SubscriptionParts> {
  const { config, resources, system, log } = context;
  const { storeTimeoutMs } = readOptions(fifoOptions, fifo.options, config.tuning);
  // With Redis alone, the database is opened only for the first message of a stream.
  const streams = async () =>
    withStoreTimeouts((await context.store()).streams, system.clock, storeTimeoutMs);
  const store: MembershipParts['store'] = {
    get: async (key) => (await context.store()).consumers.get(key),
    put: async (...call) => (await context.store()).consumers.put(...call),
  };
  const readClock = async () => (await streams()).readClock();
  const history: SubscriptionParts['history'] = async (...call) =>
    (await streams()).history(...call);
  const { topic = '', absentMs = 0 } = known ?? {};
  // Another subscription may push to a function what this filter excludes.
  const filter = known && !config.preset.sharesEndpoint ? known.filter : '';
  if (known?.filter && filter === '')
    log.warn(
      { subscription: name },
      'a function does not evaluate the filter of its subscription, so a stream stops at a message that it excludes; remove the filter, or make it accept or exclude whole streams',
    );
  if (!parseFilter(filter))
    log.warn(
      { subscription: name },
      'the filter cannot be evaluated, so a stream stops at a message that it excludes; write it without escapes',
    );
  const fullName = fullSubscriptionName(name, config.projectId);
  const membership = createMembership({
    consumer,
    system,
    log,
    storeTimeoutMs,
    readClock,
    store,
    isDeleted: resources.isDeleted,
    pushAgainMs: isPushed ? pushAgainMsOf(known) : undefined,
    subscription: { name: fullName, topic, filter, absentMs },
  });
  // Otherwise, and after a failure, the first early message registers it.
  if (config.hasDatabase || mode === 'inbox')
    await membership
      .register()
      .catch(logFailure(log, 'warn', 'subscription not recorded yet', { subscription: name }));
  const retentionMs = (known?.facts.retentionSeconds ?? longestRetentionSeconds) * 1_000;
  return {
    // Protection: a new subscription joins existing streams.
    joins: fifo.startAt === undefined,
    ...(!known && isUnread && { isUnread }),
    keepsEarlierGaps: config.preset.sharesEndpoint,
    isPushed,
    hasFilter: filter !== '',
    hasOpaqueFilter: Boolean(known?.filter) && (filter === '' || !parseFilter(filter)),
    topic,
    filter,
    mayHaveSiblings: !fullName.endsWith(`/${consumer}`),
    retentionMs,
    membership,
    history,
  };
}
