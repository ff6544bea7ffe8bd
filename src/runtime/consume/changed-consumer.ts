import { invalid } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted, quotedConsumer } from '../../shared/core/quoted.ts';
import { endOfTimeMs, withTimeout } from '../../shared/core/time.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { formerConsumersOf } from '../../shared/registry/decide.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';
import type { SubscriptionConfig } from './subscription.ts';

/** The subscriptions that a process starts within this time share one read of the registry. */
const sharedReadMs = 60_000;
const mostRegistrations = 10_000;
/** A consumer may have other subscriptions, so the first parked stream need not be of this one. */
const mostStreams = 20;

const checks = new WeakMap<RuntimeContext, ReturnType<typeof createCheck>>();

/**
 * A worker reads only the keys in its own store, and runs only its own consumer's stored messages.
 * @returns what to call once the subscription has started, if anything
 * @throws INVALID_SETTINGS if the subscription's changed settings would leave those behind
 */
export const checkEarlierSettings = (context: RuntimeContext, subscription: SubscriptionConfig) =>
  checks.getOrInsertComputed(context, createCheck)(subscription);

function createCheck({ config, store, redis, resources, system: { clock }, log }: RuntimeContext) {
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

  /**
   * A subscription also runs the work of its consumer's deleted subscriptions.
   * @returns its kind, and whether the consumer has another subscription that exists
   */
  const leftBy = async (former: RetryOwner, registered: Registry['subscriptions']) => {
    let work = await workOf(former);
    let isShared = false;
    for (const { consumer, name } of registered) {
      if (consumer !== former.consumer || name === former.subscription) continue;
      if (name !== '' && (await resources.isDeleted(name)))
        work ??= await workOf({ consumer, subscription: name });
      else isShared = true;
    }
    return { work, isShared };
  };

  /** @returns why the subscription must not start */
  const refusalOf = async (own: RetryOwner, usesRedis: boolean) => {
    const { subscriptions } = await registryFor(own.subscription);
    const { keys } =
      subscriptions.find((one) => one.consumer === own.consumer && one.name === own.subscription) ??
      {};
    if (usesRedis && (keys === 'database' || keys === 'two-tier'))
      return `the subscription ${own.subscription} last kept its keys in Firestore, and with redis alone they would not be read, so duplicates would run again. Set store: 'two-tier' to keep them, or store: 'redis' to start without them`;
    for (const consumer of formerConsumersOf(subscriptions, own, config.projectId)) {
      const { work, isShared } = await leftBy({ ...own, consumer }, subscriptions);
      if (!work) continue;
      // If both have work, each must be able to finish its own.
      if ((await leftBy(own, subscriptions)).work) return undefined;
      const former = quotedConsumer(consumer);
      const drop = `, or drop it with: npx pubsub-toolkit consumer remove ${quoted(consumer)} --force`;
      return `the subscription ${own.subscription} last ran with the consumer ${former}, whose ${work} would never run under ${quotedConsumer(own.consumer)}. Set consumer: ${former} until that work is done${isShared ? '' : drop}`;
    }
    return undefined;
  };

  return async ({ name, consumer }: SubscriptionConfig) => {
    if (!config.registers) return undefined;
    const own = { consumer: consumer.name, subscription: shortName(name) };
    const unchecked = (level: 'warn' | 'debug') =>
      logFailure(log, level, 'earlier settings of the subscription not checked', own);
    const finding = refusalOf(own, config.isRedisImplied && consumer.mode === 'lease');
    const { default: timeoutMs } = fifoOptions.storeTimeoutMs;
    const refusal = await withTimeout(clock, timeoutMs, 'the database', finding).catch(
      // With its own store of keys, a program may have no database.
      unchecked(config.hasDatabase ? 'warn' : 'debug'),
    );
    if (refusal) throw invalid(refusal);
    if (!config.hasRedis || consumer.mode === 'off') return undefined;

    // Redis has this record, because a program with Redis alone may have no database.
    const keyPlace = (place?: string) => {
      const asking = redis().then((keys) => keys.keyPlace?.(consumer.name, place));
      return probe(config.settings, clock, 'Redis', asking).catch(unchecked('warn'));
    };
    const place = config.keyStore === 'redis' && consumer.mode === 'lease' ? 'redis' : 'database';
    const earlier = await keyPlace();
    if (!earlier || earlier.place === place) return undefined;
    if (earlier.place === '') return () => keyPlace(place);
    const cause = consumer.mode === 'inbox' ? 'transaction: true' : 'another store';
    const move =
      place === 'redis'
        ? 'in the database, and with Redis alone and no transaction'
        : `only in Redis, and with ${cause}`;
    throw invalid(
      `the consumer ${quotedConsumer(consumer.name)} has kept its keys ${move} they would not be read, so duplicates would run again. Keep the earlier options, or stop its publishers, let its messages finish, stop its workers, and run: redis-cli -c DEL ${quoted(earlier.record)}`,
    );
  };
}
