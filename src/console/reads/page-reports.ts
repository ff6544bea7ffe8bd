import type { ReadResult } from '../../operator/diagnosis/sources.ts';
import type { Operator } from '../../operator/operator.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import { readRegistry } from '../../shared/registry/registry.ts';

/**
 * The database queries that a page can run. They use a recent copy of the registry, the list of
 * services and subscriptions that have recorded themselves in the database.
 */
export type PageReports = Awaited<ReturnType<typeof openPageReports>>['reports'];

/** Runs one of the queries of `PageReports`, by its name. */
export type PageReader<Of extends Record<keyof Of, Report> = PageReports> = <Name extends keyof Of>(
  name: Name,
  ...given: Parameters<Of[Name]>
) => ReturnType<Of[Name]>;

export type Report = (...given: never[]) => Promise<ReadResult>;

/** The most records of registered services to read. Every page pays for these reads. */
const mostRegistrations = 50;
/**
 * Of the 300 database reads that a page may make, this many are for the table of subscriptions and
 * the registered services. The problems and the counts in the menu use the rest.
 */
const tableReads = 120;

/**
 * Rereads the list of registered services, because new services may start while the console is
 * open, and returns the queries for pages. They also work if the account may not read that list.
 */
export async function openPageReports({
  runtime,
  operator,
}: {
  readonly runtime: OpenRuntime;
  readonly operator: Operator;
}) {
  let whyUnread: string | undefined;
  const registry = await runtime.registry(mostRegistrations).catch((error: unknown) => {
    whyUnread = textOf(error);
    return readRegistry({ services: { list: async () => [] } });
  });
  const costOf = (reads: number) => ({
    reads,
    nowMs: runtime.system.clock.nowMs(),
    lacksIndex: false,
  });
  const shared = await operator.reports(registry);
  const reports = {
    ...shared,
    /**
     * The registered services and subscriptions, without further database reads. If they could not
     * be read, the list is empty and `whyUnread` gives the reason.
     */
    registered: async () => ({ registry, whyUnread, ...costOf(0) }),
    /** One page of the table of subscriptions. */
    async subscriptions(after?: string) {
      const overview = await shared.overview({ after, reads: tableReads });
      return { ...overview, reads: overview.reads - registry.reads };
    },
    /**
     * The progress of a "Retry all" or "Discard all". `isOver` only changes the cache key, so that
     * the final counts are not served from the cache.
     */
    batchProgress: (_isOver: boolean, ...call: Parameters<typeof shared.deadLetterBatch>) =>
      shared.deadLetterBatch(...call),
  };
  return { reports, ...costOf(registry.reads) };
}
