import type { ReadResult } from '../../operator/diagnosis/sources.ts';
import type { Operator } from '../../operator/operator.ts';
import type { Overview } from '../../operator/overview/overview.ts';
import type { BatchCounts } from '../../operator/reports/dead-letters.ts';
import type { Reports } from '../../operator/reports/reports.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';

/** What a page can read: the operator's reports, with the registry as it was a moment ago. */
export interface PageReports extends Reports {
  /** That registry, without further reads. If `whyUnread` is set, it is an empty stand-in. */
  registered(): Promise<
    ReadResult & { readonly registry: Registry; readonly whyUnread: string | undefined }
  >;
  /** One page of the table of subscriptions. */
  subscriptions(after?: string): Promise<Overview>;
  /**
   * `deadLetterBatch`. `isOver` is only part of the key under which viewers share the answer, so that
   * the final counts are read anew.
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

/** Every page pays for these. */
const mostRegistrations = 50;
/** What the problems and the badges leave of a page's 300 reads. It includes the registry. */
const tableReads = 120;

/**
 * Services register while the console is open, so the reports are opened anew. The pages also work
 * for an account that may not read the registry.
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
