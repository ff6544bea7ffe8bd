import {
  ack,
  type DeliveryContext,
  extendContext,
  type Verdict,
  type VerdictHandler,
} from '../../core/delivery.ts';
import type { Message } from '../../core/message.ts';
import { settledGet } from '../../core/records.ts';
import { cursorIn, isBefore } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { hasDedupRecord } from '../parking/conflicts.ts';
import { cursorOfMessage } from '../restore/origins.ts';
import { atFormerPosition, isRedrivenForOther } from './decide-redriven.ts';

/**
 * Delivers a message without a sequence number. If a redrive for another subscription has removed
 * that number, the message must neither overtake its stream here nor run again.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export function deliverUnnumbered(
  layer: FifoLayer,
  message: Message,
  context: DeliveryContext,
  deliverInStream: VerdictHandler,
): Promise<Verdict> {
  const former = context.checkOnly ? undefined : atFormerPosition(message);
  if (!former) return layer.dedup.deliver(message, context);
  const { stream } = former.ref;
  return cursorOfMessage(
    (key) => settledGet(layer, key),
    layer.consumer,
    stream,
    former.message,
  ).then(async (stored) => {
    const cursor = stored && cursorIn(stored, stream);
    if (!cursor || isBefore(cursor, former.ref)) return deliverInStream(former.message, context);
    const hasRun =
      isRedrivenForOther(cursor, message) && !(await hasDedupRecord(layer, cursor, message));
    return hasRun
      ? ack('duplicate')
      : layer.dedup.deliver(message, extendContext(context, { round: cursor.round }));
  });
}
