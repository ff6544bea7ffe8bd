import type { OpenRuntime } from '../../runtime/open.ts';
import { resolveSettings } from '../../runtime/resolve-settings.ts';
import { sourcesOf } from '../../runtime/sources.ts';
import type { Answer, Sources } from '../../shared/diagnosis/sources.ts';
import type { Registry } from '../../shared/services/registry.ts';

/** What a page reads from, with the registry as it was a moment ago. */
export type PageSources = Sources & { readonly registry: Registry };

/** Every page pays for these. */
const mostRegistrations = 50;

/** Services register while the console is open, so the sources are made anew. @throws STORE_UNAVAILABLE */
export async function readSources(runtime: OpenRuntime): Promise<Answer & { readonly sources: PageSources }> {
  const registry = await runtime.registry(mostRegistrations);
  const sources = await sourcesOf({ ...runtime, resolvedSettings: async () => resolveSettings(runtime.config, registry) });
  return { sources: { ...sources, registry }, reads: registry.reads, nowMs: sources.clock.nowMs(), lacksIndex: false };
}

/** The registry, which is already paid for. */
export const readRegistered = async ({ registry, clock }: PageSources): Promise<Answer & { readonly registry: Registry }> => ({
  registry,
  reads: 0,
  nowMs: clock.nowMs(),
  lacksIndex: false,
});
