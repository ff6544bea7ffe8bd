import { longestRetentionSeconds } from '../../shared/backends/google/safe-resources.ts';
import {
  checkBackOff,
  checkFifoSubscription,
  checkKeys,
  checkStreamAttempts,
  type SubscriptionFacts,
} from '../../shared/backends/transports/subscription.ts';
import { invalid } from '../../shared/core/errors.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { KnownSubscription } from '../context/resources.ts';
import { factsForKeys } from './decide-function-fit.ts';
import type { ResolvedConsumer } from './layers.ts';

const defaults = {
  leaseMs: dedupOptions.leaseMs.default,
  ttlSeconds: dedupOptions.ttlSeconds.default,
};

/** The lease covers the ack deadline, and a record outlives every delivery of its message. */
export function lifetimesFor(known: KnownSubscription | undefined): typeof defaults {
  if (!known) return { ...defaults, ttlSeconds: longestRetentionSeconds };
  const { ackDeadlineSeconds, retentionSeconds, topicRetentionSeconds = 0 } = known.facts;
  const withDeadLetters =
    known.deadLetterTopic === undefined ? 0 : retentionSeconds + longestRetentionSeconds;
  const ttlSeconds = Math.max(
    defaults.ttlSeconds,
    retentionSeconds,
    topicRetentionSeconds,
    withDeadLetters,
  );
  return {
    leaseMs: Math.max(defaults.leaseMs, ackDeadlineSeconds * 1_000),
    ttlSeconds: Math.min(Math.ceil(ttlSeconds), dedupOptions.ttlSeconds.max),
  };
}

/** @throws INVALID_SETTINGS with every reason why messages would be lost, duplicated or stuck */
export function checkFits(
  { log, config }: Pick<RuntimeContext, 'log' | 'config'>,
  name: string,
  facts: SubscriptionFacts,
  { mode, dedup, fifo }: ResolvedConsumer,
): void {
  // Only a function sets `early`, and without stored retries it relies on the subscription.
  const ofStreams = fifo?.early
    ? checkFifoSubscription(facts, { early: fifo.early, leaseMs: fifo.options?.leaseMs ?? 0 })
    : checkStreamAttempts(facts, { early: 'park', leaseMs: dedup.leaseMs });
  const forKeys = factsForKeys(facts, config);
  // A pulled message uses no delivery attempts while it waits for a lease.
  const ofKeys = checkKeys(forKeys, dedup).filter(
    ({ fix }) => facts.isPush || fix.change !== 'addAttempts',
  );
  const findings = [
    ...(mode === 'off' ? [] : [...ofKeys, ...checkBackOff(forKeys)]),
    ...(fifo ? ofStreams : []),
  ];
  const refused = findings.flatMap(({ level, text }) => (level === 'refuse' ? [text] : []));
  if (refused.length > 0)
    throw invalid(`subscription ${name} has incompatible settings: ${refused.join('; and ')}`);
  if (!config.isLocal)
    for (const { text } of findings)
      log.warn({ subscription: name, reason: text }, 'subscription has incompatible settings');
}
