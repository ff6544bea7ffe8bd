import { malformed } from '../../shared/core/errors.ts';
import type { Outgoing } from './message.ts';

/**
 * A delayed message is published when it is due, and a stream's message waits in the outbox or at
 * its subscriber without holding up other streams. Either would defeat an ordering key, unless it
 * names the stream, which then keeps the order.
 * @param isReceived whether a handler passes on the stream and ordering key that it received
 * @throws MALFORMED_MESSAGE
 */
export function refuseDefeatedOrderingKey(
  message: Outgoing,
  isDelayed: boolean,
  isReceived: (message: Outgoing) => boolean,
): void {
  const { orderingKey, stream } = message;
  if (!orderingKey || orderingKey === stream) return;
  const fix = 'remove orderingKey, and give the messages that must stay in order the same stream';
  if (isDelayed) throw malformed(`orderingKey does not order delayed messages; ${fix}`);
  if (stream !== undefined && !isReceived(message))
    throw malformed(`orderingKey does not order messages of different streams; ${fix}`);
}
