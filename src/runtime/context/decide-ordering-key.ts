import { malformed } from '../../shared/core/errors.ts';
import type { Outgoing } from './message.ts';

/**
 * Delayed messages are published when they are due, and the relay publishes each stream by itself.
 * Either would defeat an ordering key, unless it names the stream, which then keeps the order.
 * @param isRelayed the message waits in the outbox, and its order is the publisher's own choice
 * @throws MALFORMED_MESSAGE
 */
export function refuseDefeatedOrderingKey(
  { orderingKey, stream }: Outgoing,
  { isDelayed, isRelayed }: { readonly isDelayed: boolean; readonly isRelayed: boolean },
): void {
  if (!orderingKey || orderingKey === stream) return;
  const fix = 'remove orderingKey, and give the messages that must stay in order the same stream';
  if (isDelayed) throw malformed(`orderingKey does not order delayed messages; ${fix}`);
  if (isRelayed && stream !== undefined)
    throw malformed(`orderingKey does not order different streams in a transaction; ${fix}`);
}
