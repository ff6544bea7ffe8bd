import type { RuntimeContext } from '../../runtime/context/context.ts';
import { decideConsumers, type NameKind } from './decide-consumers.ts';
import { knownConsumers } from './known-names.ts';

/**
 * `decideConsumers` for a database. Stored records are searched only if they can change the result.
 * @throws STORE_UNAVAILABLE
 */
export async function resolveName(
  parts: Pick<RuntimeContext, 'store' | 'registry'>,
  name: string,
  kind: NameKind,
): Promise<string[]> {
  const { subscriptions } = await parts.registry();
  const registered = decideConsumers(name, kind, subscriptions);
  if (kind !== 'consumer' || registered.includes(name)) return registered;
  return decideConsumers(name, kind, subscriptions, await knownConsumers(parts));
}
