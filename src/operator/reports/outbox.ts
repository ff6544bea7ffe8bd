import type { EntryRow } from '../../shared/backends/store/inspection.ts';
import type { Page, Sources } from '../diagnosis/sources.ts';

/** `pending`: not published yet. `dead`: its topic refused it. */
export type OutboxList = 'pending' | 'dead';

const entriesInPage = 50;
/** Longer than any back-off of a relay. */
const aheadMs = 3_600_000;

/**
 * 50 outbox entries: pending entries by their next attempt, dead entries by stream and sequence
 * number.
 * @throws MALFORMED_MESSAGE for an `after` that no page returned; STORE_UNAVAILABLE
 */
export async function readOutbox(
  { store }: Sources,
  list: OutboxList = 'pending',
  after?: string,
): Promise<Page<EntryRow>> {
  const queries = store.inspect.begin();
  const page =
    list === 'pending'
      ? await queries.dueEntries((await queries.fetchNowMs()) + aheadMs, entriesInPage, after)
      : await queries.deadEntries(entriesInPage, after);
  return { ...page, ...queries.summary() };
}
