import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { type Schedule, startSchedule } from '../src/cli/dev/schedule.ts';
import {
  freePort,
  type ProcessPlan,
  type Running,
  run,
  untilAnswers,
} from '../tools/scripts/servers/processes.ts';

// The three functions and the App Engine app on this machine, for the demo.

export type DeployableName = 'dedup' | 'delay' | 'fifo' | 'appengine';
export type Urls = Readonly<Record<DeployableName, string>>;
export type LogEntry = Readonly<Record<string, unknown>>;

export type DeployablesPlan = {
  /** The folder that `npm run build` has filled. */
  readonly dist: string;
  readonly urls: Urls;
  readonly env: Readonly<Record<string, string>>;
  readonly onLog: (entry: LogEntry) => void;
};

export type Deployables = {
  readonly fifo: Running;
  stop(): Promise<void>;
};

const mostStarts = 10;
const scheduleEveryMs = 2_000;

/** Free addresses. The emulator needs that of App Engine before the deployables can start. */
export async function freeUrls(): Promise<Urls> {
  const free = async () => `http://127.0.0.1:${await freePort()}`;
  const [dedup, delay, fifo, appengine] = await Promise.all([free(), free(), free(), free()]);
  return { dedup, delay, fifo, appengine };
}

/** Starts each deployable as a process of its own, from the files that Terraform deploys. */
export async function startDeployables({
  dist,
  urls,
  env,
  onLog,
}: DeployablesPlan): Promise<Deployables> {
  const portOf = (name: DeployableName) => new URL(urls[name]).port;
  const onLine = (line: string) => {
    if (line.startsWith('{')) onLog(JSON.parse(line));
  };
  const framework = join(
    dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')),
    'main.js',
  );
  const startFunction = (name: DeployableName) =>
    runUntilUp({
      name,
      script: framework,
      args: [`--target=${name}`, `--port=${portOf(name)}`],
      cwd: join(dist, 'deploy/functions'),
      env: { ...env, FUNCTION_TARGET: name },
      untilReady: () => untilAnswers(`${urls[name]}/`),
      onLine,
    });
  const [fifo, ...others] = await Promise.all([
    startFunction('fifo'),
    startFunction('dedup'),
    startFunction('delay'),
    runUntilUp({
      name: 'appengine',
      script: join(dist, 'deploy/appengine/app.mjs'),
      env: { ...env, PORT: portOf('appengine') },
      untilReady: () => untilAnswers(`${urls.appengine}/healthz`),
      onLine,
    }),
  ]);
  return {
    fifo,
    async stop() {
      await Promise.all([fifo, ...others].map((running) => running.kill()));
    },
  };
}

/** Calls the fifo function as Cloud Scheduler does. */
export const scheduleFifo = ({ fifo }: Urls): Schedule =>
  startSchedule(
    scheduleEveryMs,
    ['relay', 'sweep'].map((command) => () => fetch(`${fifo}/${command}`, { method: 'POST' })),
  );

/**
 * As the platform does: a function that does not start is started again. Google's Firestore
 * emulator lets its check of the store wait.
 */
async function untilUp<T>(start: () => Promise<T>): Promise<T> {
  for (let starts = 1; ; starts++) {
    try {
      return await start();
    } catch (error) {
      if (starts === mostStarts) throw error;
    }
  }
}

async function runUntilUp(plan: ProcessPlan): Promise<Running> {
  const running = await untilUp(() => run(plan));
  return { ...running, restart: () => untilUp(running.restart) };
}
