import type { CloudTasksClient } from '@google-cloud/tasks';
import type { Ours } from './servers.ts';

export const projectId = 'bench';
const location = `projects/${projectId}/locations/local`;

/**
 * A queue dispatches at most 500 tasks per second. With four queues, that limit is not the
 * bottleneck.
 */
export const queues = [1, 2, 3, 4].map((queue) => `${location}/queues/delay-${queue}`);
/** The limit per queue. All queues together allow more dispatches than one process can use. */
const concurrentDispatches = 50;

/** What a deployable needs to reach the emulator. */
export const environmentOf = ({ addresses }: Ours) => ({
  GOOGLE_CLOUD_PROJECT: projectId,
  PUBSUB_EMULATOR_HOST: addresses.pubsub,
  FIRESTORE_EMULATOR_HOST: addresses.firestore,
  CLOUD_TASKS_EMULATOR_HOST: addresses.tasks,
  LOG_LEVEL: 'warn',
});

export async function createQueues(tasks: CloudTasksClient): Promise<void> {
  const rateLimits = { maxDispatchesPerSecond: 500, maxConcurrentDispatches: concurrentDispatches };
  await Promise.all(
    queues.map((name) => tasks.createQueue({ parent: location, queue: { name, rateLimits } })),
  );
}
