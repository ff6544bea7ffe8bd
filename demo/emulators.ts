import { join } from 'node:path';
import type { FaultRule } from '../src/emulator/core/faults.ts';
import { modeVariables } from '../src/emulator/mode.ts';
import { startGoogleEmulator } from '../tools/scripts/servers/google-emulators.ts';
import { run } from '../tools/scripts/servers/processes.ts';

/** Pub/Sub, Firestore and Cloud Tasks for the processes of the demo. */
export type Emulators = {
  readonly env: Readonly<
    Record<'PUBSUB_EMULATOR_HOST' | 'FIRESTORE_EMULATOR_HOST' | 'CLOUD_TASKS_EMULATOR_HOST', string>
  >;
  setFaults(rules: readonly FaultRule[]): Promise<void>;
  faultCounts(): Promise<Readonly<Record<string, number>>>;
  /** The messages without an ack; `undefined` where the emulator does not tell. */
  backlog(): Promise<number | undefined>;
  stop(): Promise<void>;
};

export type EmulatorsOptions = {
  /** The folder that `npm run build` has filled. */
  readonly dist: string;
  readonly seed: number;
  readonly appEngineUrl: string;
  /** Variables by which the console finds what the deployables keep. */
  readonly settings: Readonly<Record<string, string>>;
  /** Google's own for Pub/Sub and Firestore; of Cloud Tasks there is none. */
  readonly official: boolean;
  /** The emulator's production mode, in which the deployables take their production paths. */
  readonly production: boolean;
};

/** Each a process of its own. */
export async function startEmulators({
  official,
  ...options
}: EmulatorsOptions): Promise<Emulators> {
  const [own, google] = await Promise.all([
    startEmbedded(options),
    official ? startGoogles() : undefined,
  ]);
  const { pubsub = '', firestore = '', tasks = '' } = { ...own.addresses, ...google?.addresses };
  const ask = async (path: string, init?: RequestInit) => {
    // On a busy machine, the emulator can close a reused connection as idle before reading from it.
    const headers = { connection: 'close' };
    const response = await fetch(`http://${tasks}${path}`, { ...init, headers });
    return (await response.json()) as Record<string, unknown>;
  };
  return {
    env: {
      PUBSUB_EMULATOR_HOST: pubsub,
      FIRESTORE_EMULATOR_HOST: firestore,
      CLOUD_TASKS_EMULATOR_HOST: tasks,
      ...modeVariables(options.production),
    },
    async setFaults(rules) {
      await ask('/faults', { method: 'PUT', body: JSON.stringify(rules) });
    },
    faultCounts: async () => (await ask('/faults')).counts as Record<string, number>,
    backlog: async () => (official ? undefined : Number((await ask('/backlog')).messages)),
    async stop() {
      await Promise.all([own, ...(google?.running ?? [])].map((running) => running.kill()));
    },
  };
}

async function startEmbedded({
  dist,
  seed,
  appEngineUrl,
  settings,
  production,
}: Omit<EmulatorsOptions, 'official'>) {
  let addresses: Readonly<Record<string, string>> = {};
  const running = await run({
    name: 'emulator',
    script: join(dist, 'src/cli/main.js'),
    args: [
      'emulator',
      '--json',
      '--pubsub-port=0',
      '--firestore-port=0',
      '--tasks-port=0',
      `--seed=${seed}`,
      `--app-engine-url=${appEngineUrl}`,
      ...(production ? ['--production'] : []),
    ],
    env: settings,
    untilReady: async (firstLine) => {
      addresses = JSON.parse(await firstLine);
    },
  });
  return { ...running, addresses };
}

async function startGoogles() {
  const [pubsub, firestore] = await Promise.all([
    startGoogleEmulator('pubsub'),
    startGoogleEmulator('firestore'),
  ]);
  return {
    addresses: { pubsub: pubsub.address, firestore: firestore.address },
    running: [pubsub, firestore],
  };
}
