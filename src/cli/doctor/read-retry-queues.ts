import type { OpenRuntime } from '../../runtime/open.ts';
import { hasSink } from '../../shared/core/names.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { type Asking, told } from './ask.ts';
import type { RetryQueue } from './facts.ts';

/**
 * Reads the state of the queues that wake the registered functions.
 * @param checked the queues that doctor checks anyway, because a variable names them
 */
export function readRetryQueues(
  { config, delays }: OpenRuntime,
  registered: readonly RegisteredSubscription[],
  checked: readonly string[],
  place: Asking,
): Promise<RetryQueue[]> {
  const names = registered.flatMap(({ service }) =>
    hasSink(service.program) ? service.queues : [],
  );
  const read = async (name: string): Promise<RetryQueue> => ({
    name,
    state: config.lacksTasksEmulator
      ? { unchecked: 'the other services are emulators, and CLOUD_TASKS_EMULATOR_HOST is not set' }
      : await told(place, async () => (await delays.services()).scheduler.stateOf(name)),
  });
  return Promise.all([...new Set(names)].filter((name) => !checked.includes(name)).map(read));
}
