// Terraform updates a function before its subscription, and an old revision may start an instance
// afterwards. So a function adapts to a subscription that `connect` would refuse.

import {
  checkKeys,
  checkStreamAttempts,
  type SubscriptionFacts,
} from '../../shared/backends/transports/subscription.ts';
import { readOptions } from '../../shared/core/options.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import type { Config } from '../config/config.ts';
import type { ConsumerConfig } from './layers.ts';

const reasons = {
  leaseMs: "the subscription's ack deadline is longer",
  ttlSeconds: "the subscription's message retention is longer",
  early: "the subscription's dead-letter policy would take nacked early messages",
} as const;

/** A variable whose value the function has replaced. */
const adjustmentOf = (
  variable: string,
  given: number | string,
  value: number | string,
  reason: string,
) => ({
  variable,
  value,
  warning: `${variable} is ${given}, but ${reason}, so this instance uses ${value}; unless a deployment is in progress, change the variable or the subscription`,
});

/** The facts that keys must fit. The only instance may have a lease below the ack deadline. */
export const factsForKeys = (
  facts: SubscriptionFacts,
  { isOnlyInstance }: Pick<Config, 'isOnlyInstance'>,
): SubscriptionFacts => (isOnlyInstance ? { ...facts, ackDeadlineSeconds: 0 } : facts);

/** The smallest change of a function's settings that lets it start beside its subscription. */
export function decideFunctionFit(
  config: Pick<Config, 'isOnlyInstance' | 'tuning'>,
  consumer: ConsumerConfig,
  facts: SubscriptionFacts,
) {
  const adjustments: ReturnType<typeof adjustmentOf>[] = [];
  const dedup = { ...readOptions(dedupOptions, consumer.dedup, config.tuning) };
  const mismatches = consumer.mode === 'off' ? [] : checkKeys(factsForKeys(facts, config), dedup);
  for (const { level, fix } of mismatches) {
    if (level !== 'refuse' || !('atLeast' in fix)) continue;
    const { change } = fix;
    const value = Math.ceil(fix.atLeast);
    adjustments.push(adjustmentOf(dedupOptions[change].env, dedup[change], value, reasons[change]));
    dedup[change] = value;
  }
  const { fifo } = consumer;
  const mustPark =
    fifo?.early === 'nack' &&
    !facts.ordering &&
    checkStreamAttempts(facts, { early: 'nack', leaseMs: dedup.leaseMs }).some(
      ({ level }) => level === 'refuse',
    );
  if (mustPark) adjustments.push(adjustmentOf('FIFO_EARLY', 'nack', 'park', reasons.early));
  const parking = mustPark && { fifo: { ...fifo, early: 'park' as const } };
  return { consumer: { ...consumer, dedup, ...parking }, adjustments };
}
