import type { Stored } from '../core/ports.ts';
import { type StoreParts, settledGet, settledPut, versionOrAbsent } from '../core/records.ts';
import { type Cursor, cursorKeyOf } from './cursor.ts';
import type { FifoStore, StreamPosition } from './store.ts';

// Reads and writes of a consumer's cursors, by stream name. Each may throw STORE_UNAVAILABLE.

export type CursorAccess = StoreParts<Cursor> & {
  readonly consumer: string;
  readonly store: FifoStore;
};

export const readCursor = (access: CursorAccess, stream: string) =>
  settledGet(access, cursorKeyOf(access.consumer, stream));

/** Writes a cursor, unless the stored cursor has changed since it was read as `current`. */
export const writeCursor = (
  access: CursorAccess,
  stream: string,
  cursor: Cursor,
  current: Stored<Cursor> | undefined,
) =>
  settledPut(
    access,
    cursorKeyOf(access.consumer, stream),
    cursor,
    versionOrAbsent(current),
    'forever',
  );

/** Reads the message that is parked at a position and its stream's cursor, in one snapshot. */
export const readParked = ({ store }: Pick<CursorAccess, 'store'>, position: StreamPosition) =>
  store.look(cursorKeyOf(position.consumer, position.stream), position);

/**
 * Sweeps leave a blocked stream alone for hours, so call this before a write that may unblock it.
 */
export async function sweepSoon(
  { consumer, store, system }: Omit<CursorAccess, 'storeTimeoutMs'>,
  stream: string,
): Promise<void> {
  const lowest = await store.lowest(consumer, stream);
  if (lowest) await store.postpone(lowest, system.clock.nowMs());
}
