import { logFailure } from '../../shared/core/log-failure.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';
import type { ConsumerConfig } from './layers.ts';

/**
 * Warns if a consumer's keys have moved to another store, because it then handles old messages
 * again. Redis records the location, at the cost of one command for each `subscribe`; the database
 * is not queried, since a program with Redis may have none.
 * @param isNew whether this process has just created the subscription
 */
export async function warnIfKeyStoreChanged(
  { config, redis, system, log }: RuntimeContext,
  { name: consumer, mode }: ConsumerConfig,
  isNew: boolean,
): Promise<void> {
  const { keyStore, hasRedis, settings } = config;
  if (typeof keyStore === 'object' && mode === 'inbox')
    log.warn(
      { consumer },
      'transaction: true keeps keys in the database, and ignores the option store',
    );
  if (!hasRedis || typeof keyStore === 'object') return;
  const now = keyStore === 'redis' && mode !== 'inbox' ? 'redis' : 'database';
  const swap = async () => (await redis()).swapKeyPlace?.(consumer, now);
  const before = await probe(settings, system.clock, 'Redis', swap()).catch(
    logFailure(log, 'debug', 'could not check where the deduplication keys were stored before', {
      consumer,
    }),
  );
  // Redis may lack the record of a consumer that has run, with or without it.
  const isUnknown = before === '' && keyStore === 'redis' && !isNew;
  if (!isUnknown && (!before || before === now)) return;
  const [here, there] = now === 'redis' ? ['Redis', 'the database'] : ['the database', 'Redis'];
  const past = isUnknown
    ? `if this consumer kept them in ${there} before,`
    : `this consumer kept them in ${there} before, so`;
  const fix =
    now === 'redis'
      ? "store: 'two-tier' keeps the old keys"
      : 'keys in Redis are not read with transaction: true, or with a store other than redis';
  log.warn(
    { consumer },
    `keys are now kept in ${here}; ${past} a message handled then runs again if it is redelivered or republished: ${fix}`,
  );
}
