import type { OpenRuntime } from '../runtime/open.ts';
import { resolveSettings } from '../runtime/resolve-settings.ts';
import { sourcesOf } from '../runtime/sources.ts';
import { within } from '../shared/core/time.ts';
import type { Sources } from '../shared/diagnosis/sources.ts';
import { emptyRegistry, type Registry, readRegistry, registrationsRead } from '../shared/services/registry.ts';
import type { ServiceStore } from '../shared/services/store.ts';

const sharedMs = 5_000;

/**
 * The sources of the pages, with the services that have registered by now. One query of the registry serves all pages and viewers for 5 s.
 * Opening them sends no request.
 */
export async function openSources(runtime: OpenRuntime): Promise<{ readonly sources: Sources; currentSources(): Promise<Sources> }> {
  const { config, system } = runtime;
  const { clock } = system;
  const { services } = await runtime.store();
  const sourcesWith = (registry: Registry) => sourcesOf({ ...runtime, resolvedSettings: async () => resolveSettings(config, registry) });
  let latest = await sourcesWith(emptyRegistry);
  let shared: { readonly untilMs: number; readonly sources: Promise<Sources> } | undefined;

  const read = async (): Promise<Sources> => {
    const timeoutMs = Number(config.settings.PROBE_TIMEOUT_MS);
    const stored = await within(clock, timeoutMs, 'STORE_UNAVAILABLE', 'the registry', services.list(registrationsRead + 1));
    const listed: ServiceStore = { ...services, list: async (limit) => stored.slice(0, limit) };
    const sources = await sourcesWith(await readRegistry({ services: listed }));
    return { ...sources, store: { ...sources.store, services: listed } };
  };

  return {
    sources: latest,
    currentSources() {
      const nowMs = clock.monotonicMs();
      if (shared && nowMs < shared.untilMs) return shared.sources;
      const sources = read().then(
        (found) => (latest = found),
        // The page's own queries report what is wrong with the database.
        () => ({ ...latest, store: { ...latest.store, services } }),
      );
      // An emulator bills no reads, so that each request has its own.
      shared = config.isLocal ? undefined : { untilMs: nowMs + sharedMs, sources };
      return sources;
    },
  };
}
