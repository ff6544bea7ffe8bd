import { join } from 'node:path';
import {
  type DeployablesPlan,
  freeUrls,
  scheduleFifo,
  startDeployables,
} from '../../../demo/deployables.ts';
import { type Emulators, startEmulators } from '../../../demo/emulators.ts';
import { pushingTo } from '../../../demo/push-subscription.ts';
import { shortLeases } from '../../../src/stack/decide-deployment.ts';
import { createResources, localQueue } from '../../../src/stack/resources.ts';

/** The variables that the reader may set in the shell. An empty value means the default. */
export interface Variations {
  readonly DEDUP_KEY: string;
  readonly FIFO_EARLY: string;
}

export type ChainPlan = {
  readonly variations: Variations;
  readonly sinkUrl: string;
  /** Without it, the dedup function keeps its keys in Firestore. */
  readonly redisUrl: string | undefined;
  readonly onLog: DeployablesPlan['onLog'];
};

export type Chain = {
  /** The variables of a publisher. */
  readonly env: Readonly<Record<string, string>>;
  readonly emulators: Emulators;
  stop(): Promise<void>;
};

const dist = join(import.meta.dirname, '../../../dist');
const projectId = 'ptk-pipeline';
const queue = localQueue(projectId, 'ptk-delay');
/** The topic that each function reads, as in `terraform/main.tf` of this example. */
const topics = { delay: 'ptk-delayed', dedup: 'ptk-final', fifo: 'ptk-dedup-out' } as const;

/** Starts the emulator and the deployables, and connects them with topics and a queue. */
export async function startChain({
  variations,
  sinkUrl,
  redisUrl,
  onLog,
}: ChainPlan): Promise<Chain> {
  const urls = await freeUrls();
  const emulators = await startEmulators({
    dist,
    seed: 1,
    appEngineUrl: urls.appengine,
    settings: {},
    official: false,
    production: false,
  });
  const env = { GOOGLE_CLOUD_PROJECT: projectId, ...emulators.env };
  await createResources(env, {
    subscriptions: (['delay', 'dedup', 'fifo'] as const).map((name) => ({
      name: `ptk-${name}`,
      topic: topics[name],
      ackDeadlineSeconds: 10,
      ...pushingTo(urls[name]),
    })),
    queues: [{ name: queue }],
  });

  const delay = { TASK_QUEUES: queue, FINAL_TOPIC: topics.dedup };
  const settings = {
    delay,
    appengine: delay,
    dedup: {
      CONSUMER: 'ptk-dedup',
      SINK: `topic:${topics.fifo}`,
      DEDUP_KEY: variations.DEDUP_KEY,
      ...(redisUrl !== undefined && { STORE: 'redis', REDIS_URL: redisUrl }),
    },
    fifo: { CONSUMER: 'ptk-fifo', SINK: sinkUrl, FIFO_EARLY: variations.FIFO_EARLY },
  };
  const deployables = await startDeployables({
    dist,
    urls,
    environmentOf: (name) => ({
      ...env,
      ...shortLeases(10_000),
      LOG_LEVEL: 'debug',
      ...settings[name],
    }),
    onLog,
  });
  const schedule = scheduleFifo(urls);
  return {
    env,
    emulators,
    async stop() {
      schedule.stop();
      await Promise.all([deployables.stop(), emulators.stop()]);
    },
  };
}
