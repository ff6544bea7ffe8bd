import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { startAppEngine, startFunction } from '../../../test/support/processes/deployables.ts';
import { freePort } from '../../scripts/servers/processes.ts';
import { leanClient } from '../emulator/lean-client.ts';
import { encoderOf } from '../emulator/raw-client.ts';
import { type Ours, startOurs } from '../emulator/servers.ts';

export const projectId = 'bench';
const location = `projects/${projectId}/locations/local`;

/**
 * A queue dispatches at most 500 tasks per second. With four queues, that limit is not the
 * bottleneck.
 */
export const queues = [1, 2, 3, 4].map((queue) => `${location}/queues/delay-${queue}`);
/** The limit per queue. All queues together allow more dispatches than one process can use. */
const concurrentDispatches = 50;

export type Process = 'delay' | 'appEngine' | 'emulator';

export type Stack = {
  readonly pubsub: PubSub;
  readonly tasks: CloudTasksClient;
  /**
   * Publishes directly over HTTP/2. Google's client would use a tenth of the CPU that the measured
   * processes share.
   */
  publish(messages: readonly OutgoingMessage[]): Promise<unknown>;
  /** The number of unacked messages in the subscriptions. */
  backlog(): Promise<number>;
  stop(): Promise<void>;
};

/**
 * Starts the emulator, the delay function and the App Engine app, each in its own process.
 * The topic `delayed` pushes to the function. Released messages wait in the
 * subscription `final`.
 *
 * @param inspectPorts the debugger port of each process
 */
export async function startStack(
  inspectPorts: Partial<Readonly<Record<Process, number>>> = {},
): Promise<Stack> {
  const port = String(await freePort());
  const debuggable = (name: Process) =>
    inspectPorts[name] ? [`--inspect=${inspectPorts[name]}`, '--inspect-publish-uid=http'] : [];
  const emulator = await startOurs(debuggable('emulator'), [
    `--app-engine-url=http://127.0.0.1:${port}`,
  ]);
  const env = { ...environmentOf(emulator), FINAL_TOPIC: 'final', TASK_QUEUES: queues.join(',') };
  const envOf = (name: Process) => ({ ...env, NODE_OPTIONS: debuggable(name).join(' ') });
  const [delay, appEngine] = await Promise.all([
    startFunction('delay', envOf('delay')),
    startAppEngine({ ...envOf('appEngine'), PORT: port }),
  ]);
  const pubsub = new PubSub({
    projectId,
    apiEndpoint: emulator.addresses.pubsub,
    emulatorMode: true,
  });
  const tasks = cloudTasksClient(projectId, emulator.addresses.tasks);
  const [final] = await pubsub.createTopic('final');
  await final.createSubscription('final', { ackDeadlineSeconds: 600 });
  const [source] = await pubsub.createTopic('delayed');
  await source.createSubscription('delayed', {
    ackDeadlineSeconds: 600,
    pushConfig: { pushEndpoint: delay.url },
  });
  await createQueues(tasks);
  const publisher = leanClient(emulator.addresses.pubsub);
  const encode = encoderOf('@google-cloud/pubsub');
  return {
    pubsub,
    tasks,
    publish: (messages) =>
      publisher.unary(
        '/google.pubsub.v1.Publisher/Publish',
        encode('google.pubsub.v1.PublishRequest', {
          topic: `projects/${projectId}/topics/delayed`,
          messages,
        }),
      ),
    async backlog() {
      const answer = await fetch(`http://${emulator.addresses.pubsub}/backlog`);
      return Number(((await answer.json()) as { messages: number }).messages);
    },
    async stop() {
      publisher.close();
      await Promise.all([
        tasks.close(),
        pubsub.close(),
        ...[delay, appEngine].map((running) => running.kill()),
      ]);
      await emulator.stop();
    },
  };
}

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
