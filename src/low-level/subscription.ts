import {
  checkFifoSubscription,
  checkSubscription,
  type FifoSubscriptionRules,
  type Finding,
  factsOf,
  type SubscriptionFacts,
} from '../shared/backends/transports/subscription.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { refuseIgnored } from '../shared/core/ignored-members.ts';
import { guardedLog } from '../shared/core/observers.ts';
import { type Options, readOptions } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import type { ReadSubscription } from '../shared/core/pubsub-client.ts';
import { dedupOptions } from '../shared/dedup/options.ts';

/**
 * Reads a subscription's settings in one request, which requires `pubsub.subscriptions.get`:
 * `const { exactlyOnce } = await subscriptionOf(pubsub.subscription('orders'))`.
 * @throws the client's error
 */
export async function subscriptionOf(subscription: ReadSubscription): Promise<SubscriptionFacts> {
  const [read] = await subscription.getMetadata();
  return factsOf(read);
}

export type SubscriptionCheck = {
  /** The options that you pass to `createDedup`. */
  readonly options?: Partial<Options<typeof dedupOptions>>;
  readonly log: Log;
};

/**
 * Reads a subscription at startup and checks it against the dedup lease and TTL. Warnings, and a
 * failure to read the subscription, are logged and do not prevent startup.
 *
 * `await checkedSubscription(pubsub.subscription('orders'), { options: { leaseMs: 120_000 }, log: console })`
 * @returns the settings, or `undefined` if they could not be read
 * @throws INVALID_SETTINGS listing every incompatible setting
 */
export async function checkedSubscription(
  subscription: ReadSubscription,
  check: SubscriptionCheck,
): Promise<SubscriptionFacts | undefined> {
  refuseIgnored('checkedSubscription', check);
  const { options, log } = check;
  const settings = readOptions(dedupOptions, options);
  return await checked(subscription, log, 'dedup', (facts) => checkSubscription(facts, settings));
}

/**
 * Like `checkedSubscription`, for a fifo consumer. Checks that the subscription supports the
 * `early` mode and that its dead-letter policy cannot remove a stream's next message.
 *
 * `await checkedFifoSubscription(pubsub.subscription('orders'), { early: 'park', leaseMs: 60_000, log: console })`
 * @throws INVALID_SETTINGS listing every incompatible setting
 */
export const checkedFifoSubscription = async (
  subscription: ReadSubscription,
  { log, ...rules }: FifoSubscriptionRules & { readonly log: Log },
): Promise<SubscriptionFacts | undefined> => {
  refuseIgnored('checkedFifoSubscription', rules);
  return await checked(subscription, log, 'fifo', (facts) => checkFifoSubscription(facts, rules));
};

async function checked(
  subscription: ReadSubscription,
  log: Log,
  what: string,
  findingsOf: (facts: SubscriptionFacts) => readonly Finding[],
): Promise<SubscriptionFacts | undefined> {
  log = guardedLog(log);
  const { name } = subscription;
  let facts: SubscriptionFacts;
  try {
    facts = await subscriptionOf(subscription);
  } catch (error) {
    log.warn(
      { subscription: name, reason: textOf(error) },
      `could not read the subscription; its settings were not checked for ${what}`,
    );
    return undefined;
  }
  const findings = findingsOf(facts);
  const textsOf = (level: Finding['level']) =>
    findings.flatMap((finding) => (finding.level === level ? [finding.text] : []));
  for (const reason of textsOf('warn'))
    log.warn({ subscription: name, reason }, `subscription does not fit ${what}`);
  const refusals = textsOf('refuse');
  if (refusals.length > 0)
    throw invalid(`${name} does not fit ${what}: ${refusals.join('; and ')}`);
  return facts;
}
