import type { RuntimeContext } from '../../runtime/context/context.ts';
import { type DeadLetterContext, letterStorePartsOf } from '../../runtime/context/dead-letters.ts';
import { unlessUnreadable } from '../../shared/core/errors.ts';
import { isReadable } from '../../shared/core/records.ts';
import { hasHandledMessage } from '../../shared/failures/dead-letters/handled.ts';
import { runsDuplicates } from '../names/decide-consumers.ts';

export type HandledContext = DeadLetterContext & Pick<RuntimeContext, 'redis' | 'registry'>;

/**
 * Whether a dead letter is still open although its message has been handled, as a stored one may
 * be after a replay. It changes nothing.
 * @throws STORE_UNAVAILABLE
 */
export async function isOutdatedLetter(context: HandledContext, id: string): Promise<boolean> {
  const parts = await letterStorePartsOf(context);
  const { record } = (await parts.store.get(id)) ?? {};
  if (!record || !isReadable(record) || record.state === 'closed') return false;
  // `recordsOf` may write a probe, which a viewer may not do.
  const inStore = (await context.store()).records;
  const inRedis = context.config.keyStore === 'redis' ? (await context.redis()).records : undefined;
  const get = async (key: string) => (await inStore.get(key)) ?? inRedis?.get(key);
  const records = { ...inStore, get };
  if (!(await hasHandledMessage({ ...parts, records }, record).catch(unlessUnreadable)))
    return false;
  return !runsDuplicates((await context.registry()).subscriptions, record.consumer);
}
