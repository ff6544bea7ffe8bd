import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { shortName } from '../../shared/core/names.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { readStats } from './read-stats.ts';
import type { FullStats } from './stats.ts';

const readTimeoutMs = 45_000;

type Running = Pick<RunningSubscription, 'name' | 'consumer' | 'activity'>;

/** The registry is up to five minutes late, but this process knows what it has done. */
function withOwnActivity(
  registered: RegisteredSubscription,
  running: readonly Running[],
): RegisteredSubscription {
  const own = running.filter(
    ({ name, consumer }) => shortName(name) === registered.name && consumer === registered.consumer,
  );
  if (own.length === 0) return registered;
  const { lastHandledAtMs = 0, buckets = [] } = registered.activity ?? {};
  const lastMs = Math.max(lastHandledAtMs, ...own.map(({ activity }) => activity.lastHandledMs()));
  return {
    ...registered,
    isWorkerPaused: registered.isWorkerPaused || own.some(({ activity }) => activity.isPaused()),
    activity: { lastHandledAtMs: lastMs || undefined, buckets },
  };
}

/** The stats of the database. @throws STORE_UNAVAILABLE */
export async function statsOf(
  { store, registry, registration, system, log }: RuntimeContext,
  running: Iterable<Running>,
): Promise<FullStats> {
  const read = async () => {
    const sources = { store: await store(), clock: system.clock };
    // A subscription that has just started may not be registered yet.
    await registration.renewed();
    const registered = await registry();
    const subscriptions = registered.subscriptions.map((one) => withOwnActivity(one, [...running]));
    return readStats(sources, { ...registered, subscriptions });
  };
  const stats = await withTimeout(system.clock, readTimeoutMs, 'reading the stats', read());
  if (stats.lacksIndex)
    warnOnce(
      log,
      'some stats and gauges are unknown, because the database lacks an index; `pubsub-toolkit doctor` prints the command that creates it',
    );
  return stats;
}
