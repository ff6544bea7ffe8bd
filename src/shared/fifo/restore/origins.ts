import { attribute, type Message, streamSourceOf } from '../../core/message.ts';
import type { RecordStore, Stored } from '../../core/ports.ts';
import { type Cursor, cursorKeyOf, freshCursor, originOf } from '../cursor.ts';
import { readCursor, writeCursor } from '../cursor-access.ts';
import { isForgotten, mayBeForgotten } from '../gaps/decide-missing.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import { cursorNamesOf, nameOfOrigin } from '../stream-names.ts';

/**
 * Finds the cursor of a message that does not match the cursor under its stream's own name
 * (protocol 4.14).
 * @returns the name of another cursor, or `undefined` if the message belongs to this cursor
 * @throws STORE_UNAVAILABLE
 */
export async function otherNameOf(
  layer: FifoLayer,
  { stream, epoch }: StreamPosition,
  message: Message,
  cursor: Cursor | undefined,
): Promise<string | undefined> {
  if (stream !== message.attributes[attribute.stream]) return undefined;
  const origin = streamSourceOf(message)?.origin;
  // A message may lack an origin, although other messages of its publisher name one.
  if (origin === undefined)
    return cursor?.epoch === epoch ? undefined : layer.database?.nameOfEpoch({ stream, epoch });
  // After a reset to another epoch, the cursor still knows the origin of the epoch that it left.
  const owner = cursor?.source?.epoch === epoch ? cursor.source.origin : cursor && originOf(cursor);
  // Protection: a message of a cursor's epoch is not moved to a further origin.
  if (cursor?.epoch === epoch && (owner ?? origin) === origin) return undefined;
  const name = nameOfOrigin(stream, origin);
  // Protection: a further origin gets a cursor of its own.
  if (cursor && owner !== origin) return name;
  return (await readCursor(layer, name)) && name;
}

/** The cursor that a received message has, under whichever name. @throws STORE_UNAVAILABLE */
export async function cursorOfMessage(
  read: RecordStore<Cursor>['get'],
  consumer: string,
  stream: string,
  message: Pick<Message, 'attributes'>,
): Promise<Stored<Cursor> | undefined> {
  const [own = stream, ofOrigin] = cursorNamesOf(message, stream);
  const first = await read(cursorKeyOf(consumer, own));
  if (!first || ofOrigin === undefined) return first;
  if (originOf(first.record) === streamSourceOf(message)?.origin) return first;
  return (await read(cursorKeyOf(consumer, ofOrigin))) ?? first;
}

/**
 * Creates the cursor of a stream that continues after its cursor has expired (protocol 4.16).
 * @returns whether the cursor must be read again
 * @throws STORE_UNAVAILABLE
 */
export async function continueForgotten(
  layer: FifoLayer,
  position: StreamPosition,
  message: Message,
): Promise<boolean> {
  const { consumer, store, database, clock } = layer;
  const { stream, epoch, seq } = position;
  const source = streamSourceOf(message);
  if (!database || !source || !mayBeForgotten(source, clock.nowMs())) return false;
  // Protection: a stream continues after its cursor has expired.
  if (!isForgotten(source, await database.expiredUntilMs())) return false;
  // No cursor expires before the counter of its own database, so this stream never had a cursor.
  if (await database.numbers(position, source.origin)) return false;
  const lowest = await store.lowest(consumer, stream);
  if (lowest && (lowest.epoch - epoch || lowest.seq - seq) < 0) return false;
  // No cursor expires while a message is parked, so this stream never had one.
  // Protection: a stream that has waited for days for its first message is not taken as expired.
  if (lowest && !mayBeForgotten(source, lowest.parkedAtMs)) return false;
  await createCursor(layer, position);
  return true;
}

/**
 * Prepares the move of a parked message to the name of its origin. If the message has waited for
 * days, it would look there as if it continued an expired stream, so the stream gets its cursor.
 * @throws STORE_UNAVAILABLE
 */
export async function keepWaiting(layer: FifoLayer, position: StreamPosition, message: Message) {
  const { clock, startAt } = layer;
  const source = streamSourceOf(message);
  if (!source?.previous || startAt === 'firstSeen' || !mayBeForgotten(source, clock.nowMs()))
    return;
  if (!mayBeForgotten(source, message.publishTimeMs ?? clock.nowMs()))
    await createCursor(layer, { ...position, seq: startAt });
}

/** Creates a cursor whose next message is at this position, unless the stream has a cursor. */
export async function createCursor(layer: FifoLayer, { stream, epoch, seq }: StreamPosition) {
  const cursor = { ...freshCursor(epoch, seq), rev: 1, opId: layer.peers.newId() };
  await writeCursor(layer, stream, cursor, undefined);
}
