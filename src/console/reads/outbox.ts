import type { EntryRow } from '../../shared/store/inspection.ts';
import { graceMs } from './decide.ts';
import type { Page, Sources } from './sources.ts';

/** `overdue`: still unpublished a minute after it was due for a relay. `dead`: its topic refused it. */
export type OutboxList = 'overdue' | 'dead';

const entriesInPage = 50;

/**
 * 50 outbox entries: overdue entries by due time, dead entries by stream and sequence number.
 * @throws MALFORMED_MESSAGE for an `after` that no page returned; STORE_UNAVAILABLE
 */
export async function readOutbox({ store }: Sources, list: OutboxList = 'overdue', after?: string): Promise<Page<EntryRow>> {
  const queries = store.inspect.begin();
  const page =
    list === 'overdue'
      ? await queries.dueEntries((await queries.fetchNowMs()) - graceMs, entriesInPage, after)
      : await queries.deadEntries(entriesInPage, after);
  return { ...page, ...queries.summary() };
}
