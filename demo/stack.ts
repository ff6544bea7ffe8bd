import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { shortLeases } from '../src/stack/decide-deployment.ts';
import { localQueue } from '../src/stack/resources.ts';
import { startPostgresServer } from '../tools/scripts/servers/postgres-server.ts';
import type { Running } from '../tools/scripts/servers/processes.ts';
import { freeUrls, type LogEntry, startDeployables, type Urls } from './deployables.ts';
import { type Emulators, startEmulators } from './emulators.ts';
import { demoDatabase } from './open-database.ts';

export const projectId = 'ptk-demo';
export const topics = {
  delayed: 'ptk-demo-delayed',
  final: 'ptk-demo-final',
  plain: 'ptk-demo-plain',
} as const;
export const queue = localQueue(projectId, 'ptk-demo');

export type StackOptions = {
  readonly seed: number;
  readonly without: string | undefined;
  readonly store: string | undefined;
  /** On Google's emulators of Pub/Sub and Firestore. */
  readonly official: boolean;
  readonly production: boolean;
  readonly onLog: (entry: LogEntry) => void;
};

export type Stack = {
  /** For clients in this process and for the user's own. */
  readonly env: Readonly<Record<string, string>> & Emulators['env'];
  readonly urls: Urls;
  readonly fifo: Running;
  readonly emulators: Emulators;
  /**
   * Whether every message is acked, as far as the emulator tells; else whether none has come for a
   * while.
   */
  idle(): Promise<boolean>;
  stop(): Promise<void>;
};

const dist = dirname(dirname(fileURLToPath(import.meta.url)));
const leaseMs = 2_000;
/** Above the longest back-off of the subscriptions. */
const quietMs = 5_000;

/**
 * A server with the schema and the table of effects: a deployable does not start without the
 * schema.
 */
async function startPostgres() {
  const { url, stop } = await startPostgresServer();
  const env = { STORE: 'postgres', DATABASE_URL: url };
  const database = await demoDatabase(env);
  await database.prepare?.();
  await database.close();
  return { env, stop };
}

/**
 * The emulators, three functions and the App Engine app, each a process of its own, from what
 * `npm run build` made.
 */
export async function startStack({
  seed,
  without,
  store,
  official,
  production,
  onLog,
}: StackOptions): Promise<Stack> {
  const urls = await freeUrls();
  const server = store === 'postgres' ? await startPostgres() : undefined;
  const settings = {
    ...server?.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'demo',
    FINAL_TOPIC: topics.final,
    TASK_QUEUES: queue,
  };
  const emulators = await startEmulators({
    dist,
    seed,
    official,
    production,
    settings,
    appEngineUrl: urls.appengine,
  });
  const env = { GOOGLE_CLOUD_PROJECT: projectId, ...emulators.env, ...server?.env };
  let lastLineAtMs = 0;
  const shared = {
    ...env,
    ...settings,
    SINK: 'module:../../demo/sink.js',
    DEDUP_MODE: without === 'dedup' ? 'off' : 'inbox',
    ...shortLeases(leaseMs),
    FIFO_HOLD_MS: '1000',
    LOG_LEVEL: 'debug',
  };
  const deployables = await startDeployables({
    dist,
    urls,
    env: shared,
    onLog(entry) {
      lastLineAtMs = performance.now();
      onLog(entry);
    },
  });
  return {
    env,
    urls,
    fifo: deployables.fifo,
    emulators,
    async idle() {
      const backlog = await emulators.backlog();
      return backlog === undefined ? performance.now() - lastLineAtMs > quietMs : backlog === 0;
    },
    async stop() {
      await Promise.all([deployables.stop(), emulators.stop()]);
      await server?.stop();
    },
  };
}
