import { exponentialBackOff } from '../../shared/core/back-off.ts';
import { readOptions } from '../../shared/core/options.ts';
import { defaultBackOff, type RetryPolicy } from '../../shared/core/retry-policy.ts';
import type { BackOff, RetryPlan } from '../../shared/execution/retry-plan.ts';
import { retryBackOffMs } from '../../shared/fifo/decide-state.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { KnownSubscription } from '../context/resources.ts';
import type { ResolvedConsumer } from './layers.ts';

export type RetryTransport = {
  readonly known: KnownSubscription | undefined;
  readonly isPushed?: boolean;
  /** Whether a push receiver has everything that it needs to run stored retries on time. */
  readonly runsStoredRetries?: boolean;
};

/** Resolves a consumer's options, its subscription and the preset into a retry plan. */
export function decideRetryPlan(
  { config, emulator }: Pick<RuntimeContext, 'config' | 'emulator'>,
  { retry, mode, dedup, fifo, lease }: ResolvedConsumer,
  transport: RetryTransport,
): RetryPlan {
  const { known, isPushed, runsStoredRetries } = transport;
  const { isFunction, isRoute, hasTicks } = config.preset;
  const policy = known?.facts.retryPolicy;
  const ofSubscription = policy && {
    attempts: 0,
    minMs: policy.minimumSeconds * 1_000,
    maxMs: policy.maximumSeconds * 1_000,
  };
  const backOff = ofSubscription ?? defaultBackOff;
  // In manual time a default back-off would not end by itself. A test that sets a retry policy
  // advances the time anyway.
  const retriesAtOnce = emulator !== undefined && 'advance' in emulator.time && !policy;
  const storesAll = runsStoredRetries && !retriesAtOnce;
  // Pub/Sub would redeliver at once. An unknown subscription gets no default, because a stored retry
  // could run before the subscription's own back-off ends.
  // Protection: a subscription without a policy gets a back-off.
  const lacksPolicy = known && !policy && known.deadLetterTopic === undefined && !retriesAtOnce;
  // Without a queue, Pub/Sub's own back-off of pushes is more punctual than a stored retry.
  const isPunctual = !isPushed || (config.wakeUps.hasQueue && hasTicks);
  const keyAttempts = mode === 'off' ? 0 : dedup.maxAttempts;
  const deliveryAttempts = retry ? undefined : known?.facts.maxDeliveryAttempts;
  return {
    followsSubscription: !retry,
    backOff: retry ?? (storesAll || (lacksPolicy && isPunctual) ? backOff : undefined),
    deliveryAttempts,
    storedBackOff: deliveryAttempts
      ? { ...backOff, attempts: Math.min(deliveryAttempts, keyAttempts || deliveryAttempts) }
      : retry
        ? undefined
        : ofSubscription,
    keyAttempts,
    streamAttempts: fifo ? readOptions(fifoOptions, fifo.options, config.tuning).maxAttempts : 0,
    streamBackOffMs:
      retry?.attempts || retriesAtOnce ? undefined : streamBackOffOf(ofSubscription, isRoute),
    stores: storesAll ? 'all' : isPushed && !hasTicks ? 'nothing' : 'delays',
    redelivery: redeliveryOf(transport),
    keyOrderKeptBy:
      isFunction && (lease?.onOutage === 'open' || lease?.shadow) ? 'pubsub' : 'store',
    hasStrictOrderingKeys: isRoute,
  };
}

const streamBackOffOf = (policy: RetryPolicy | undefined, isRoute: boolean): BackOff =>
  policy
    ? (attempts) =>
        Math.max(
          // A route never gives a stream up, so its attempts need not last for minutes.
          retryBackOffMs(isRoute ? 1 : attempts),
          exponentialBackOff(attempts - 1, policy.minMs, policy.maxMs),
        )
    : retryBackOffMs;

function redeliveryOf({ known, isPushed }: RetryTransport): RetryPlan['redelivery'] {
  if (!known) return 'unknown';
  if (known.facts.retryPolicy || isPushed) return 'delayed';
  return known.deadLetterTopic === undefined ? 'immediate' : 'counted';
}
