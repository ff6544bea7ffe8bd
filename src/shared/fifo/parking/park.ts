import { arrivalOf } from '../arrival.ts';
import { readParked } from '../cursor-access.ts';
import { isLateMessage } from '../gaps/late-messages.ts';
import type { FifoLayer } from '../options.ts';
import { decideTurn } from '../reconcile/decide.ts';
import { otherNameOf } from '../restore/origins.ts';
import { type ParkReason, parkedFor, type StreamPosition, unlessTooLarge } from '../store.ts';
import type { Positioned } from '../stream-item.ts';
import { deadLetterOfPassed, differsFromParked } from './conflicts.ts';

/** @returns the message that was already parked at the position, which is kept */
export async function park(
  { store, deliveries, clock, sweepAfterMs }: FifoLayer,
  { position, message }: Positioned,
  reason: ParkReason,
) {
  deliveries.noteParked(position);
  try {
    return await store.park(parkedFor(position, message, reason, clock.nowMs(), sweepAfterMs));
  } catch (error) {
    return unlessTooLarge(error);
  }
}

/**
 * Parks a message.
 * @returns true if the message is too large, or another message has its position
 */
export async function failsToPark(
  layer: FifoLayer,
  item: Positioned,
  reason: ParkReason,
): Promise<boolean> {
  const there = await park(layer, item, reason);
  return there === 'tooLarge' || (there !== undefined && differsFromParked(layer, there, item));
}

/**
 * Removes a parked message that the cursor has passed, and dead-letters it if it was never handled.
 * A replay may park the message again at any time, so only the version that was read together with
 * the cursor is removed.
 * @returns whether there was such a message
 */
export async function clearPassed(layer: FifoLayer, position: StreamPosition): Promise<boolean> {
  const { cursor, parked: message, parkedVersion } = await readParked(layer, position);
  if (!message || isLateMessage(layer, cursor?.record, position)) return false;
  const decision = decideTurn(cursor, arrivalOf(message, position), {}, layer.startAt);
  // An older epoch may be that of another origin.
  if (decision.kind !== 'ack' || (await otherNameOf(layer, position, message, cursor?.record)))
    return false;
  const letter = await deadLetterOfPassed(layer, { position, message }, decision, cursor?.record);
  // Protection: a parked message that a reset passes becomes a dead letter.
  if (letter) await layer.deadLetters.publish(message, letter);
  await layer.store.unpark(position, parkedVersion);
  return true;
}
