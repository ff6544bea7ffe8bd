import { invalid } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { endOfTimeMs, withTimeout } from '../../shared/core/time.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { formerConsumersOf } from '../../shared/registry/decide.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { SubscriptionConfig } from './subscription.ts';

/** The subscriptions that a process starts within this time share one read of the registry. */
const sharedReadMs = 60_000;
const mostRegistrations = 10_000;
/** A consumer may have other subscriptions, so the first parked stream need not be of this one. */
const mostStreams = 20;

/**
 * Only a worker with the same consumer name runs the messages that a consumer has acked and stored.
 * @returns a check that rejects a subscription whose new consumer name would leave them behind
 */
export function createConsumerCheck({ config, store, system: { clock }, log }: RuntimeContext) {
  let shared: { registry: Promise<Registry>; untilMs: number; names: Set<string> } | undefined;
  const registryFor = (name: string) => {
    if (!shared || shared.names.has(name) || clock.monotonicMs() > shared.untilMs) {
      const registry = store().then(({ services }) =>
        readRegistry({ services }, mostRegistrations),
      );
      shared = { registry, untilMs: clock.monotonicMs() + sharedReadMs, names: new Set() };
      registry.catch(() => (shared = undefined));
    }
    shared.names.add(name);
    return shared.registry;
  };

  const workOf = async (owner: RetryOwner): Promise<string | undefined> => {
    const { retries, deadLetters, cursors } = await store();
    if ((await retries.nextDueAtMs(owner)) !== undefined) return 'stored retries';
    if ((await deadLetters.due(owner, endOfTimeMs, 1)).length > 0) return 'retries of dead letters';
    let count = 0;
    for await (const place of cursors.due(owner.consumer, endOfTimeMs)) {
      const { parked } = await cursors.look(cursorKeyOf(owner.consumer, place.stream), place);
      if (shortName(parked?.subscription) === owner.subscription) return 'parked messages';
      if (++count === mostStreams) break;
    }
    return undefined;
  };

  const findLeftWork = async (own: RetryOwner) => {
    const { subscriptions } = await registryFor(own.subscription);
    for (const consumer of formerConsumersOf(subscriptions, own, config.projectId)) {
      const work = await workOf({ ...own, consumer });
      // If both have work, each must be able to finish its own.
      if (work) return (await workOf(own)) ? undefined : { consumer, work };
    }
    return undefined;
  };

  return async ({ name, consumer }: SubscriptionConfig): Promise<void> => {
    if (!config.registers || !(config.hasDatabase || consumer.mode === 'inbox')) return;
    const own = { consumer: consumer.name, subscription: shortName(name) };
    const left = await withTimeout(
      clock,
      fifoOptions.storeTimeoutMs.default,
      'the database',
      findLeftWork(own),
    ).catch(logFailure(log, 'warn', 'work of a former consumer not checked', own));
    if (left)
      throw invalid(
        `the subscription ${own.subscription} last ran with the consumer ${JSON.stringify(left.consumer)}, whose ${left.work} would never run under ${JSON.stringify(own.consumer)}. Set consumer: ${JSON.stringify(left.consumer)} until that work is done, or drop it with: npx pubsub-toolkit consumer remove ${quoted(left.consumer)} --force`,
      );
  };
}
