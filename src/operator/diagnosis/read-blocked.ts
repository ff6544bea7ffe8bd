import type { BlockedRow, Queries } from '../../shared/backends/store/inspection.ts';
import { invalid } from '../../shared/core/errors.ts';
import { type BlockCause, type BlockedStream, blockedStreamOf } from './decide-blocked.ts';

/**
 * Pages grow with the list. For each page, Postgres sorts all streams that were blocked in the same
 * millisecond, so a fixed size would take quadratic time after an outage in manual time.
 */
const pageSizeAfter = (listed: number): number => Math.max(1_000, Math.ceil(listed / 2));

/** Leaves out the streams that continue by themselves. */
export const blockedStreamsIn = (rows: readonly BlockedRow[]): BlockedStream[] =>
  rows.flatMap((row) => blockedStreamOf(row.consumer, row.stream, row) ?? []);

/**
 * Every stream that needs attention, of all consumers, the longest blocked first. It costs one
 * read for each, and keeps only names and positions in memory.
 * @param onPage is told how many have been listed
 * @throws INVALID_SETTINGS if the index is missing; STORE_UNAVAILABLE
 */
export async function listBlocked(
  queries: Pick<Queries, 'blocked' | 'summary'>,
  onPage?: (count: number) => void,
): Promise<BlockedStream[]> {
  // A stream that blocks again between two pages is in both.
  const streams = new Map<string, BlockedStream>();
  const causes = new Map<string, BlockCause>();
  let after: string | undefined;
  do {
    const page = await queries.blocked(pageSizeAfter(streams.size), after);
    if (queries.summary().lacksIndex)
      throw invalid(
        'the index of ptk-cursors on blocked.since is missing or still being built; doctor prints the command that creates it',
      );
    for (const one of blockedStreamsIn(page.rows)) {
      const cause = causes.get(one.cause.id) ?? one.cause;
      causes.set(cause.id, cause);
      streams.set(JSON.stringify([one.consumer, one.stream]), { ...one, cause });
    }
    onPage?.(streams.size);
    after = page.next;
  } while (after !== undefined);
  return [...streams.values()];
}
