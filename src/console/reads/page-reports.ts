import type { ReadResult } from '../../operator/diagnosis/sources.ts';
import type { Operator } from '../../operator/operator.ts';
import type { Overview } from '../../operator/overview/overview.ts';
import type { BatchCounts } from '../../operator/reports/dead-letters.ts';
import type { Reports } from '../../operator/reports/reports.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';

/**
 * The reports that a page can read: the operator's reports, based on a recent copy of the registry.
 */
export interface PageReports extends Reports {
  /** The copy of the registry, at no further cost. If `whyUnread` is set, the registry is empty. */
  registered(): Promise<
    ReadResult & { readonly registry: Registry; readonly whyUnread: string | undefined }
  >;
  /** One page of the table of subscriptions. */
  subscriptions(after?: string): Promise<Overview>;
  /**
   * Calls `deadLetterBatch`. `isOver` only changes the cache key, so that the final counts are not
   * served from the cache.
   */
  batchProgress(
    isOver: boolean,
    ...call: Parameters<Reports['deadLetterBatch']>
  ): Promise<BatchCounts>;
}

/** Reads a report by its name. */
export type PageReader<Of extends Record<keyof Of, Report> = PageReports> = <Name extends keyof Of>(
  name: Name,
  ...given: Parameters<Of[Name]>
) => ReturnType<Of[Name]>;

export type Report = (...given: never[]) => Promise<ReadResult>;

/** The most registrations to read. Every page pays for these reads. */
const mostRegistrations = 50;
/**
 * The subscription table's share of a page's 300 reads, including the registry. The problems and
 * the badges use the rest.
 */
const tableReads = 120;

/**
 * Opens the reports on a fresh copy of the registry, because services may register while the
 * console is open. The pages also work for an account that may not read the registry.
 */
export async function openPageReports({
  runtime,
  operator,
}: {
  readonly runtime: OpenRuntime;
  readonly operator: Operator;
}): Promise<ReadResult & { readonly reports: PageReports }> {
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
  const reports: PageReports = {
    ...shared,
    registered: async () => ({ registry, whyUnread, ...costOf(0) }),
    async subscriptions(after) {
      const overview = await shared.overview({ after, reads: tableReads });
      return { ...overview, reads: overview.reads - registry.reads };
    },
    batchProgress: (_isOver, ...call) => shared.deadLetterBatch(...call),
  };
  return { reports, ...costOf(registry.reads) };
}
