import {
  type DeliveryContext,
  extendContext,
  orderingOf,
  type Verdict,
} from '../../core/delivery.ts';
import type { Cursor } from '../cursor.ts';
import { readParked } from '../cursor-access.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import type { Positioned } from '../stream-item.ts';
import { wasPassedAsFiltered } from './decide-filtered.ts';

/**
 * Whether a message arrives after its gap was passed as filtered, and must still run. Without dedup
 * records each of its duplicates would run, so it becomes a dead letter like any skipped message.
 */
export const isLateMessage = (
  { dedup }: FifoLayer,
  cursor: Cursor | undefined,
  position: StreamPosition,
): boolean =>
  cursor !== undefined && dedup.store !== undefined && wasPassedAsFiltered(cursor, position);

/** Runs a late message like a message without a stream. Its key keeps it from running twice. */
export async function runLateMessage(
  { dedup, log }: FifoLayer,
  { position: { stream, seq }, message }: Positioned,
  context: DeliveryContext,
  round = 0,
): Promise<Verdict> {
  const verdict = await dedup.deliver(
    message,
    extendContext(context, {
      deliveryOrdering: context.deliveryOrdering ?? orderingOf(message),
      ...(round > 0 && { round }),
    }),
  );
  if (verdict.reason === 'processed')
    log.warn(
      { stream, seq },
      'message arrived after its gap was passed as filtered, and ran out of order; raise fifo.gapTimeoutMs to wait longer',
    );
  return verdict;
}

/**
 * Runs a late message that was parked while its gap was being passed.
 * @returns the message stays parked if this is a nack
 */
export async function runParkedLateMessage(
  layer: FifoLayer,
  position: StreamPosition,
  context: DeliveryContext,
): Promise<Verdict | undefined> {
  const { store, deadLetters } = layer;
  const { cursor, parked: message, parkedVersion } = await readParked(layer, position);
  if (!message || !isLateMessage(layer, cursor?.record, position)) return undefined;
  const verdict = await runLateMessage(layer, { position, message }, context, cursor?.record.round);
  if (verdict.kind === 'deadLetter') await deadLetters.publish(message, verdict);
  if (verdict.kind !== 'nack') await store.unpark(position, parkedVersion);
  return verdict;
}
