import type { RuntimeContext } from '../../runtime/context/context.ts';
import type { RuntimeDelays } from '../../runtime/delays/delays.ts';
import { invalid } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { readOptions } from '../../shared/core/options.ts';
import { pause, withStoreTimeouts } from '../../shared/core/time.ts';
import { hasTask } from '../../shared/delay/ledger.ts';
import { createTaskChecks } from '../../shared/delay/task-checks.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { Limits } from './facts.ts';
import { type HandledContext, isOutdatedLetter } from './read-handled.ts';
import type { Sources } from './sources.ts';

export type SourceParts = Pick<
  RuntimeContext,
  'config' | 'store' | 'redis' | 'system' | 'resolvedSettings'
> &
  HandledContext & {
    readonly delays: Pick<RuntimeDelays<unknown>, 'services'>;
  };

/**
 * The data sources of the operator tools, based on the current registry. Variables override the
 * registry.
 * @param own the settings of the only consumer that is asked about; the registry is then read only
 * for its topics and pauses
 * @throws STORE_UNAVAILABLE
 */
export async function sourcesOf(parts: SourceParts, own?: Partial<Limits>): Promise<Sources> {
  const { config, system } = parts;
  const { tuning, settings } = config;
  const [store, resolved] = await Promise.all([
    parts.store(),
    own ? undefined : parts.resolvedSettings(),
  ]);
  const { gapTimeoutMs, storeTimeoutMs } = readOptions(fifoOptions, {}, tuning);
  // A service may lack the permission to read the registry.
  const registered = lazy(async () => resolved ?? parts.resolvedSettings().catch(() => undefined));
  const schedulerFor = async () => {
    if (config.lacksTasksEmulator)
      throw invalid(
        'the other services are emulators, and Cloud Tasks is not: set CLOUD_TASKS_EMULATOR_HOST',
      );
    return (await parts.delays.services()).scheduler;
  };
  return {
    store,
    clock: system.clock,
    pause: (ms) => pause(system.clock, ms),
    ...(config.keyStore === 'redis' && {
      redis: {
        records: { get: async (key) => (await parts.redis()).records.get(key) },
        duplicatesIn: async (hourAtMs) => (await parts.redis()).duplicatesIn(hourAtMs),
      },
    }),
    consumers: resolved?.consumers ?? [],
    queues: {
      names: resolved?.queues ?? [],
      stateOf: async (queue) =>
        hasTask({ queue }) ? (await schedulerFor()).stateOf(queue) : 'running',
      tasks: createTaskChecks(
        withStoreTimeouts(store.delays, system.clock, storeTimeoutMs),
        async (name) => (await schedulerFor()).exists(name),
      ),
    },
    topicsOf: async (consumer) =>
      (await registered())?.subscriptionsOf(consumer).map(({ topic }) => topic) ?? [],
    registered: async () => (await registered())?.registry.subscriptions ?? [],
    isOutdatedLetter: (id) => isOutdatedLetter(parts, id),
    limitsOf(consumer) {
      const subscriptions = resolved?.subscriptionsOf(consumer) ?? [];
      const timeouts = subscriptions.flatMap((one) => one.gapTimeoutMs ?? []);
      const startAt =
        subscriptions.find((one) => one.startAt)?.startAt ?? (Number(settings.FIFO_START_AT) || 1);
      const isGiven =
        Boolean(tuning[fifoOptions.gapTimeoutMs.env]?.trim()) || timeouts.length === 0;
      return { gapTimeoutMs: isGiven ? gapTimeoutMs : Math.max(...timeouts), startAt, ...own };
    },
  };
}
