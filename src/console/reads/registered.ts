import { sourcesOf } from '../../operator/diagnosis/runtime-sources.ts';
import type { ReadResult, Sources } from '../../operator/diagnosis/sources.ts';
import { retentionReaderOf } from '../../operator/subscriptions/projects.ts';
import type { ReadRetention } from '../../operator/subscriptions/standing.ts';
import { resolveSettings } from '../../runtime/config/resolve-settings.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import { type Registry, readRegistry } from '../../shared/registry/registry.ts';

/** What a page reads from, with the registry as it was a moment ago. */
export type PageSources = Sources &
  Registered & {
    readonly pubsub: {
      readonly projectId: string;
      isDeleted(subscription: string): Promise<boolean>;
      readonly retentionMs: ReadRetention;
    };
  };

/** Calls a function of this folder with a page's sources. */
export type PageReader = <Given extends readonly unknown[], A extends ReadResult>(
  of: (sources: PageSources, ...given: Given) => Promise<A>,
  ...given: Given
) => Promise<A>;

/** `whyUnread`: the registry could not be read, and stands here as an empty one. */
type Registered = { readonly registry: Registry; readonly whyUnread: string | undefined };

/** Every page pays for these. */
const mostRegistrations = 50;

/**
 * Services register while the console is open, so the sources are made anew. The pages also work
 * for an account that may not read the registry.
 */
export async function readSources(
  runtime: OpenRuntime,
): Promise<ReadResult & { readonly sources: PageSources }> {
  let whyUnread: string | undefined;
  const registry = await runtime.registry(mostRegistrations).catch((error: unknown) => {
    whyUnread = textOf(error);
    return readRegistry({ services: { list: async () => [] } });
  });
  const sources = await sourcesOf({
    ...runtime,
    resolvedSettings: async () => resolveSettings(runtime.config, registry),
  });
  const { isDeleted } = runtime.resources;
  const retentionMs = retentionReaderOf(runtime);
  const pubsub = { projectId: runtime.config.projectId, isDeleted, retentionMs };
  return {
    sources: { ...sources, registry, whyUnread, pubsub },
    reads: registry.reads,
    nowMs: sources.clock.nowMs(),
    lacksIndex: false,
  };
}

/** Returns the registry that this request has already loaded, without further reads. */
export const readRegistered = async ({
  registry,
  whyUnread,
  clock,
}: PageSources): Promise<ReadResult & Registered> => ({
  registry,
  whyUnread,
  reads: 0,
  nowMs: clock.nowMs(),
  lacksIndex: false,
});
