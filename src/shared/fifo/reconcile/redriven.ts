import {
  ack,
  type DeliveryContext,
  extendContext,
  type Verdict,
  type VerdictHandler,
} from '../../core/delivery.ts';
import type { Message } from '../../core/message.ts';
import { settledGet } from '../../core/records.ts';
import { isBefore } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { hasDedupRecord } from '../parking/conflicts.ts';
import { cursorOfMessage } from '../restore/origins.ts';
import {
  atFormerPosition,
  isRedrivenForOther,
  mayAwaitStream,
  type Repositioned,
} from './decide-redriven.ts';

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
  return former
    ? deliverRedriven(layer, message, former, context, deliverInStream)
    : layer.dedup.deliver(message, context);
}

async function deliverRedriven(
  layer: FifoLayer,
  message: Message,
  former: Repositioned,
  context: DeliveryContext,
  deliverInStream: VerdictHandler,
): Promise<Verdict> {
  const { consumer, dedup, passOver, clock } = layer;
  const { stream } = former.ref;
  const read = (key: string) => settledGet(layer, key);
  const stored = await cursorOfMessage(read, consumer, stream, former.message);
  if (!stored)
    return mayAwaitStream(message, passOver?.joinsUntilMs(), clock.nowMs())
      ? deliverInStream(former.message, context)
      : dedup.deliver(message, context);
  const cursor = stored.record;
  if (isBefore(cursor, former.ref)) return deliverInStream(former.message, context);
  if (isRedrivenForOther(cursor, message) && !(await hasDedupRecord(layer, cursor, message)))
    return ack('duplicate');
  return dedup.deliver(message, extendContext(context, { round: cursor.round }));
}
