import { invalid } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import { createSharedRate, type SharedRate } from '../../shared/execution/shared-rate.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { SubscriptionConfig } from './subscription.ts';

/** @throws INVALID_SETTINGS without a database */
export function sharedRateOf(
  context: Pick<RuntimeContext, 'config' | 'store' | 'system' | 'log' | 'emulator'>,
  { name, consumer, perSecond, sharesRate }: SubscriptionConfig,
): SharedRate | undefined {
  if (!sharesRate || perSecond === undefined) return undefined;
  const { config, system, log } = context;
  if (!config.hasDatabase && consumer.mode !== 'inbox')
    throw invalid(
      'rate.shared needs a database, in which the workers share the rate. Pass database or firestore to connect, or remove shared to limit each process',
    );
  // In manual time the database's clock stands still, so reserved starts would never pass.
  if (context.emulator?.time.waitFor) return undefined;
  return createSharedRate({
    subscription: fullSubscriptionName(name, config.projectId),
    perSecond,
    store: async () => (await context.store()).relayLeases,
    storeTimeoutMs: consumer.dedup?.storeTimeoutMs ?? dedupOptions.storeTimeoutMs.default,
    system,
    log,
  });
}
