import { type Cursor, passedOver, placedAt } from '../cursor.ts';
import type { StreamPosition } from '../store.ts';
import { isDerivedName } from '../stream-names.ts';

// A handler that forwards a stream's attributes publishes to a derived stream, which its
// subscribers never asked for. A subscriber with a filter may be unable to tell whether the filter
// has excluded a missing message. It then passes the gap after a timeout, and runs a message that
// arrives later outside the stream (protocol 4.13).

/** The gaps that were passed in the cursor's current epoch and replay round. */
const filteredGapsOf = ({ filtered, epoch, round }: Cursor): Cursor['filtered'] =>
  filtered?.epoch === epoch && filtered.round === round ? filtered : undefined;

/** Like `passedOver`, but the skipped messages still run if they arrive. */
export function passedAsFiltered(
  cursor: Cursor,
  writeId: string,
  last: number,
  origin?: string,
): Cursor {
  const { epoch, round } = cursor;
  const before = filteredGapsOf(cursor);
  // The range must not include a message that an operator has skipped since.
  const from = before && cursor.skipped.at(-1) === before.to ? before.from : cursor.last + 1;
  // A first gap is listed as skipped too, which proves that its messages have not run.
  const { start, skipped } = placedAt(cursor, writeId, last);
  return {
    ...passedOver(cursor, writeId, last, origin),
    start,
    skipped,
    filtered: { epoch, round, from, to: last },
  };
}

/** Whether the cursor has passed this message on the assumption that the filter excludes it. */
export function wasPassedAsFiltered(
  cursor: Cursor,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
): boolean {
  const gaps = filteredGapsOf(cursor);
  if (gaps?.epoch !== epoch || seq < gaps.from || seq > gaps.to) return false;
  // Once the list has overflowed, only a dedup record can tell whether the message has run.
  return cursor.skipped.includes(seq) || (seq < cursor.start && seq > (cursor.unrecorded ?? 0));
}

/** Whether a sequence number that stays missing may be assumed to be excluded by the filter. */
export const isFilteredAndDerived = (
  { hasFilter, hasOpaqueFilter }: Partial<Record<'hasFilter' | 'hasOpaqueFilter', boolean>>,
  stream: string,
): boolean => Boolean(hasFilter || hasOpaqueFilter) && isDerivedName(stream);
