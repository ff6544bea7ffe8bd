import type { FunctionKind } from '../../operator/subscriptions/decide-function.ts';
import {
  checkBackOff,
  checkFifoSubscription,
  checkKeys,
  type SubscriptionFacts,
} from '../../shared/backends/transports/subscription.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Consuming } from './facts.ts';
import type { SoundSettings } from './sound-settings.ts';

// This file chooses the consumer settings and rules against which a subscription is checked.

const hasVariable = ({ environment }: SoundSettings, pattern: RegExp): boolean =>
  Object.keys(environment).some((name) => pattern.test(name));

export function consumingOf(sound: SoundSettings, kind: FunctionKind | undefined): Consuming {
  const { dedup, fifo } = sound.numbers;
  const hasStreams = kind ? kind === 'fifo' || kind === 'route' : hasVariable(sound, /^FIFO_/);
  const early = sound.settings.FIFO_EARLY === 'nack' ? 'nack' : 'park';
  return {
    kind,
    leaseMs: dedup.leaseMs,
    ttlSeconds: dedup.ttlSeconds,
    fifo: hasStreams ? { early, leaseMs: fifo.leaseMs } : undefined,
  };
}

/** Whether the shell has the variables of the function that this subscription pushes to. */
export const hasVariablesOf = (sound: SoundSettings, subscription: string): boolean =>
  hasVariable(sound, /^(SINK$|DEDUP_|FIFO_)/) &&
  ['', shortName(subscription)].includes(shortName(sound.settings.SUBSCRIPTION));

/** Checks a subscription with the same rules that the consumer applies when it starts. */
export function mismatchesOf(facts: SubscriptionFacts, { kind, fifo, ...dedup }: Consuming) {
  // The delay function stores no deduplication keys, so only the back-off needs a check.
  if (kind === 'delay') return checkBackOff(facts);
  const ofStreams = fifo ? checkFifoSubscription(facts, fifo) : [];
  return [...checkKeys(facts, dedup), ...checkBackOff(facts), ...ofStreams];
}
