import type { Cursor } from '../../shared/fifo/cursor.ts';
import { rewindOf } from '../../shared/fifo/replay/rewind.ts';

/** Whether a move back to `to` may pass a sequence number that the consumer has handled. */
export function passesHandled(cursor: Cursor, to: number): boolean {
  const { last, start, skipped, recent, round } = cursor;
  if (to >= last) return false;
  // A number that is skipped during a replay may have been handled before it.
  if (rewindOf(cursor)) return true;
  const first = Math.max(to + 1, start);
  if (new Set(skipped.filter((seq) => seq >= first && seq <= last)).size <= last - first)
    return true;
  // A long skip moves `start` past handled numbers. Only `recent` then shows them, unless a replay
  // has emptied that list.
  return to + 1 < start && (round > 0 || recent.some(({ seq }) => seq > to));
}
