import { quick } from '../../operator/diagnosis/read-problems.ts';
import { readUnowned, type UnownedReport } from '../../operator/diagnosis/read-unowned.ts';
import type { ReadResult } from '../../operator/diagnosis/sources.ts';
import type { Overview } from '../../operator/overview/overview.ts';
import { readOverview } from '../../operator/overview/read.ts';
import { readStanding, type Standing } from '../../operator/subscriptions/standing.ts';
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
export async function readServices({
  store,
  registry,
  pubsub,
}: PageSources): Promise<ReadResult & Standing> {
  const queries = store.inspect.begin();
  const nowMs = await queries.fetchNowMs();
  return {
    ...(await readStanding(registry.subscriptions, pubsub.retentionMs, nowMs)),
    ...queries.summary(),
  };
}

/** @throws STORE_UNAVAILABLE */
export const readUnownedWork = (sources: PageSources): Promise<UnownedReport> =>
  readUnowned(sources, {
    ...sources.pubsub,
    most: quick.rows,
    trustsRegistry: true,
    registered: sources.registry.subscriptions,
  });
