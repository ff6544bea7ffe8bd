import { type Registry, readRegistry } from '../../shared/registry/registry.ts';
import type { Sources } from '../diagnosis/sources.ts';
import {
  hasCountableRecords,
  isAny,
  limitWithin,
  type OverviewSubject,
  shareOf,
} from './decide.ts';
import { budgetOf } from './decide-budget.ts';
import { paceOf } from './decide-pace.ts';
import { earliestOf, hasStoredDelays } from './decide-wait.ts';
import type { Overview, OverviewRow } from './overview.ts';
import { readCounts } from './read-counts.ts';
import { readRunning } from './read-running.ts';
import { mostSubjectsInPage, readSubjects } from './read-subjects.ts';

export type OverviewOptions = {
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /**
   * A page has as many rows as fit into this many reads, the registry's included, and at least one.
   */
  readonly reads?: number;
  /** Saves a query if the caller has just read the registry. */
  readonly registry?: Registry | undefined;
};

/**
 * One row for each subscription, with its counts. A count whose store-wide total is zero costs no
 * reads per row, so pages get shorter when there is more to count.
 * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an `after` that no page returned
 */
export async function readOverview(
  sources: Sources,
  options: OverviewOptions = {},
): Promise<Overview> {
  const { store, redis } = sources;
  const { after, reads = 140 } = options;
  const budget = budgetOf(reads);
  const [queries, runQueries] = [store.inspect.begin(), store.inspect.begin()];
  const registry = options.registry ?? (await readRegistry(store));
  const [counts, running] = await Promise.all([
    readCounts(sources, queries, registry.subscriptions, reads),
    redis ? undefined : readRunning(runQueries, budget.listed),
  ]);
  const allRunning = await running?.count(budget.limit);
  const used = () => registry.reads + runQueries.summary().reads + queries.summary().reads;

  const counted = [
    ...counts.countedPerSubscription,
    // A count of runs takes two queries.
    ...(running?.isMore ? [allRunning, allRunning] : []).filter(isAny),
  ];
  const oldestReads = Number(isAny(counts.totals.parked));
  // Finding a consumer in the store takes two reads.
  const size = Math.min(
    Math.max(Math.floor((reads - used() - 2) / (2 + counted.length + oldestReads)), 1),
    mostSubjectsInPage,
  );
  const { subjects, next } = await readSubjects(sources, queries, registry, size, after);
  const limit = limitWithin(
    reads - used() - subjects.length * oldestReads,
    subjects.flatMap(() => counted),
    budget.limit,
  );

  async function rowOf(subject: OverviewSubject): Promise<OverviewRow> {
    const { consumer, name, registered } = subject;
    const own = await counts.countsOf(subject, limit);
    const runs =
      running && hasCountableRecords(registered) ? shareOf(running, consumer) : undefined;
    const retries = shareOf(counts.retrying, consumer).rows;
    const hasDelays = hasStoredDelays(registered, retries);
    const late = [...(runs?.rows ?? []), ...retries.filter(({ failure }) => failure || !hasDelays)];
    const parkedAtMs =
      isAny(own.parked) && !hasDelays ? await queries.firstParkedAtMs(consumer) : undefined;
    return {
      consumer,
      name,
      registered,
      running: runs && (await running?.count(limit, consumer)),
      ...own,
      oldestAtMs: earliestOf([...late.map(({ firstSeenAtMs }) => firstSeenAtMs), parkedAtMs]),
      pace: paceOf(registered, queries.nowMs()),
    };
  }

  const rows = await Promise.all(subjects.map(rowOf));
  return {
    rows: rows.sort((a, b) => a.name.localeCompare(b.name, 'en')),
    totals: { ...counts.totals, running: allRunning },
    next,
    isMore: next !== undefined || registry.isMore,
    reads: used(),
    nowMs: queries.nowMs(),
    lacksIndex: queries.summary().lacksIndex || runQueries.summary().lacksIndex,
  };
}
