import { noteIdOf } from '../../../dedup/open-runs.ts';
import type { ListCounts } from '../../store/inspection.ts';
import { instant, type Sql, sql } from '../sql.ts';
import type { Tables } from '../tables.ts';
import { ownedBy, type Reader } from './reader.ts';

/** The note of an open transaction expires with its lease, and stands for its locked record. */
export function isLongRun({ name }: Tables['dedup'], nowMs: number): Sql {
  const now = instant(nowMs);
  const hasNote = sql`EXISTS (SELECT FROM ${name} n WHERE n.id = t.id || ${noteIdOf('')} AND n.renewed_at IS NOT NULL AND n.expires_at > ${now})`;
  return sql`t.renewed_at IS NOT NULL AND coalesce(t.expires_at, 'infinity') > ${now} AND NOT ${hasNote}`;
}

export const listCounts = (
  { count, fetchNowMs }: Reader,
  { dedup, outbox }: Tables,
): ListCounts => ({
  async countLongRuns(afterMs, limit, of) {
    const isLong = isLongRun(dedup, await fetchNowMs());
    return count(
      dedup,
      sql`${isLong} AND t.renewed_at > ${instant(afterMs)} AND ${ownedBy(of)} ORDER BY t.renewed_at`,
      limit,
    );
  },
  countDueEntries: (dueByMs, limit) =>
    count(
      outbox,
      sql`t.state = 'pending' AND t.due_at <= ${instant(dueByMs)} ORDER BY t.due_at`,
      limit,
    ),
});
