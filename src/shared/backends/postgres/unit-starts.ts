import type { Stored } from '../../core/ports.ts';
import { streamInId } from '../../core/stream-id.ts';
import { runOfNote } from '../../dedup/open-runs.ts';
import { type Cursor, isHeldByUnit } from '../../fifo/cursor.ts';
import { publishedNameOf } from '../../fifo/stream-names.ts';
import { sql } from './sql.ts';
import type { Tables } from './tables.ts';

/**
 * Adds to a cursor that a unit holds when that unit began, so that a handler which hangs is reported.
 * Only the note of a long run has that time (`open-runs.ts`).
 */
export async function withUnitStart(
  { dedup }: Tables,
  cursorKey: string,
  cursor: Stored<Cursor> | undefined,
): Promise<Stored<Cursor> | undefined> {
  if (!cursor || !isHeldByUnit(cursor.record)) return cursor;
  const { epoch, started: seq } = cursor.record;
  const scope = cursorKey.slice(0, cursorKey.indexOf('~') + 1);
  const stream = JSON.stringify(publishedNameOf(streamInId(cursorKey) ?? ''));
  // Only the index of long runs may serve this. `starts_with` would read the scope's every key.
  const runs = await dedup.select(
    sql`t.renewed_at IS NOT NULL AND strpos(t.id, ${scope}) = 1 AND strpos(t.record, ${`"stream":${stream}`}) > 0
      ORDER BY t.renewed_at`,
  );
  const note = runs
    .map(runOfNote)
    .find((run) => run?.record.seqRef?.epoch === epoch && run.record.seqRef.sequence === seq);
  if (!note) return cursor;
  return {
    ...cursor,
    record: { ...cursor.record, tried: { seq, sinceMs: note.record.firstSeenAtMs } },
  };
}
