import { operatorOf } from '../../operator/operator.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { UsageError } from './failure.ts';
import { type CommandConfig, withRuntime } from './with-runtime.ts';

/**
 * Returns the only match, and throws if there are several: a command that changes data must not
 * guess the consumer.
 */
function onlyConsumer(given: string, found: readonly string[]): string {
  if (found.length > 1)
    throw new UsageError(
      `the subscription ${quoted(given)} has several consumers (${found.toSorted().map(quoted).join(', ')}): name the consumer instead`,
    );
  return found[0] ?? given;
}

/**
 * @param given the name of a consumer or of its subscription
 * @throws UsageError, STORE_UNAVAILABLE
 */
export async function resolveConsumer(runtime: OpenRuntime, given: string): Promise<string> {
  return onlyConsumer(given, await operatorOf(runtime).names.resolve(given, 'consumer'));
}

async function resolveSubscription(runtime: OpenRuntime, given: string): Promise<string> {
  const found = await operatorOf(runtime).names.resolve(given, 'subscription');
  if (found.length > 0) return onlyConsumer(given, found);
  const { subscriptions } = await runtime.registry();
  const known = [...new Set(subscriptions.flatMap(({ name }) => name || []))].sort();
  throw new UsageError(
    `--subscription is "${given}", which no service has registered in this database (known: ${known.map(quoted).join(', ') || 'none'}); check the name, or pass --consumer`,
  );
}

/**
 * Sets CONSUMER to the consumer that `--consumer` or `--subscription` stands for.
 * @throws UsageError, STORE_UNAVAILABLE
 */
export async function withNamedConsumer(
  config: CommandConfig,
  {
    consumer,
    subscription,
  }: { readonly [Name in 'consumer' | 'subscription']?: string | undefined },
): Promise<CommandConfig> {
  if (subscription === undefined && consumer === undefined) return config;
  if (subscription !== undefined && consumer !== undefined)
    throw new UsageError('pass either --consumer or --subscription, not both');
  const CONSUMER = await withRuntime(config, async (runtime) => {
    if (subscription !== undefined) return resolveSubscription(runtime, subscription);
    const given = config.settings.CONSUMER;
    // A deployment that keeps its dedup keys in Redis may have no database in which to look up the
    // consumer's name.
    const hasRegistry = await runtime.storesDeadLetters().catch(() => false);
    return hasRegistry ? resolveConsumer(runtime, given) : given;
  });
  return { ...config, settings: { ...config.settings, CONSUMER } };
}
