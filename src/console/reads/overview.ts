import { quick } from '../../shared/diagnosis/read-problems.ts';
import { readUnowned, type UnownedReport } from '../../shared/diagnosis/read-unowned.ts';
import type { Overview } from '../../shared/overview/overview.ts';
import { readOverview } from '../../shared/overview/read.ts';
import type { PageSources } from './registered.ts';

/** What the problems and the badges leave of a page's 300 reads. It includes the registry. */
const tableReads = 120;

/**
 * One page of the table of subscriptions.
 * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an `after` that no page returned
 */
export async function readSubscriptions(sources: PageSources, after?: string): Promise<Overview> {
  const { registry } = sources;
  const overview = await readOverview(sources, { after, registry, reads: tableReads });
  return { ...overview, reads: overview.reads - registry.reads };
}

/** @throws STORE_UNAVAILABLE */
export const readUnownedWork = (sources: PageSources): Promise<UnownedReport> =>
  readUnowned(sources, {
    ...sources.pubsub,
    most: quick.rows,
    trustsRegistry: true,
    registered: sources.registry.subscriptions,
  });
