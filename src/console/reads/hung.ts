import type { Queries, Some } from '../../shared/store/inspection.ts';
import { decideHung, type HungRow } from './decide.ts';

/** The runs that do not end, the least recently renewed first. */
export async function readHung(queries: Queries, limit: number): Promise<Some<HungRow>> {
  const found = await queries.longRuns(limit);
  const rows = found.rows.flatMap((run) => decideHung(run) ?? []);
  // If one of these runs is healthy, the runs after it may be too.
  return { rows, isMore: found.isMore && rows.length === limit };
}
