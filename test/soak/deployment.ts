import { fileURLToPath } from 'node:url';
import type { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { inspected } from '../../tools/bench/measure/inspected.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { startAppEngine, startFunction } from '../support/processes/deployables.ts';
import type { Way } from './decide.ts';

export const deployables = ['fifo', 'dedup', 'delay', 'release'] as const;

const sink = (file: string) => `module:${fileURLToPath(new URL(file, import.meta.url))}`;

/**
 * Settings for the two ways to keep a handler's write from repeating after a kill: the write
 * commits with its deduplication record, or `reconcile` checks whether it happened. Only the second
 * way needs a lease that outlasts a running handler, so that lease is long. Other leases can expire
 * early without changing the result.
 */
const ownSettings: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  fifo: { SINK: sink('./firestore-sink.ts'), DEDUP_MODE: 'inbox' },
  dedup: {
    SINK: sink('./redis-sink.ts'),
    STORE: 'redis',
    DEDUP_EFFECTS: 'external',
    DEDUP_LEASE_MS: '60000',
  },
};

export type Deployment = Awaited<ReturnType<typeof deploy>>;

/**
 * Starts the three functions and the release service as processes, with their own topics,
 * subscriptions and queue.
 */
export async function deploy(
  name: string,
  pubsub: PubSub,
  tasks: CloudTasksClient,
  environment: Readonly<Record<string, string>>,
) {
  const parent = `projects/${pubsub.projectId}/locations/local`;
  const queue = `${parent}/queues/${name}`;
  const topicOf = (way: Way) => `${name}-${way}`;
  const releasePort = String(await freePort());
  const settings = {
    ...environment,
    CONSUMER: name,
    DEDUP_LEASE_MS: '20000',
    FIFO_LEASE_MS: '10000',
    FIFO_HOLD_MS: '5000',
    FIFO_HOLD_MESSAGES: '1000',
    FIFO_COMMIT_EVERY: '50',
    FIFO_SWEEP_AFTER_MS: '5000',
    DELAY_LEASE_MS: '20000',
    FINAL_TOPIC: topicOf('dedup'),
    TASK_QUEUES: queue,
    RELEASE_URL: `http://127.0.0.1:${releasePort}`,
    RELEASE_ACCOUNT: `release@${pubsub.projectId}.iam.gserviceaccount.com`,
  };
  await tasks.createQueue({
    parent,
    queue: { name: queue, retryConfig: { maxBackoff: { seconds: 5 } } },
  });

  const processes = await Promise.all(
    deployables.map(async (deployable) => {
      const inspectPort = await freePort();
      const env = {
        ...settings,
        ...ownSettings[deployable],
        NODE_OPTIONS: `--inspect=${inspectPort}`,
      };
      if (deployable === 'release')
        return {
          ...(await startAppEngine({ ...env, PORT: releasePort })),
          deployable,
          inspectPort,
        };
      const running = await startFunction(deployable, env);
      const [topic] = await pubsub.createTopic(topicOf(deployable));
      const retryPolicy = { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 5 } };
      await topic.createSubscription(topicOf(deployable), {
        pushConfig: { pushEndpoint: running.url },
        retryPolicy,
        ackDeadlineSeconds: 30,
      });
      return { ...running, deployable, inspectPort };
    }),
  );

  return {
    name,
    topicOf,
    processes,
    /**
     * Calls the `/sweep` and `/relay` endpoints, as Cloud Scheduler would. If the function is down,
     * the next call tries again.
     */
    async sweep(): Promise<void> {
      await Promise.allSettled(
        ['sweep', 'relay'].map(async (path) =>
          (await fetch(`${processes[0]?.url}/${path}`, { method: 'POST' })).text(),
        ),
      );
    },
    /** The heap size of each process after garbage collection. */
    async heapsMb(): Promise<Record<string, number>> {
      const heaps: Record<string, number> = {};
      for (const { deployable, inspectPort } of processes) {
        const inspector = await inspected(inspectPort);
        heaps[deployable] = Number((await inspector.heldMb()).toFixed(1));
        inspector.close();
      }
      return heaps;
    },
  };
}
