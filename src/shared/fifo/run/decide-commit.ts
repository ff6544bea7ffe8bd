import { toCompletedEntry } from '../arrival.ts';
import { advancedTo, type Cursor, withPassedSource } from '../cursor.ts';
import { shortFingerprintOf } from '../parking/decide-conflicts.ts';
import type { StreamItem } from '../stream-item.ts';

/**
 * The cursor after its next messages.
 * @param existedMs see `toCompletedEntry`
 */
export function cursorPast(
  held: Cursor,
  items: readonly StreamItem[],
  existedMs: number | undefined,
): Cursor {
  const recent = items.flatMap(({ message, arrival, work }) => {
    const done = toCompletedEntry(arrival, message.publishTimeMs, existedMs);
    return done ? { ...done, ...(work && { content: shortFingerprintOf(work.fingerprint) }) } : [];
  });
  return items.reduce(
    (cursor, { arrival: { sequence, source } }) =>
      source ? withPassedSource(cursor, sequence, source) : cursor,
    advancedTo(held, items.at(-1)?.position.seq ?? held.last, recent),
  );
}
