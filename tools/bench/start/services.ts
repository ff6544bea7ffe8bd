import { PubSub } from '@google-cloud/pubsub';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { createQueues, environmentOf, projectId } from '../emulator/project.ts';
import { type Ours, startOurs } from '../emulator/servers.ts';

/** The subscription that the pushes name. The delay function looks up the subscription's topic. */
export const subscription = `projects/${projectId}/subscriptions/pushed`;

/**
 * Runs a measurement with the variables of an emulator that has the topic `final` and the queues.
 */
export async function onEmulator<T>(
  measure: (env: Readonly<Record<string, string>>) => Promise<T>,
): Promise<T> {
  const emulator = await startOurs();
  try {
    await makeTargets(emulator);
    return await measure(environmentOf(emulator));
  } finally {
    await emulator.stop();
  }
}

/** Creates the resources that the functions receive from and send to. */
async function makeTargets({ addresses }: Ours): Promise<void> {
  const pubsub = new PubSub({ projectId, apiEndpoint: addresses.pubsub, emulatorMode: true });
  const tasks = cloudTasksClient(projectId, addresses.tasks);
  await Promise.all([pubsub.createTopic('final'), createQueues(tasks)]);
  await pubsub.createTopic('pushed');
  await pubsub.createSubscription('pushed', subscription);
  await Promise.all([pubsub.close(), tasks.close()]);
}
