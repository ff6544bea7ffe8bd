import type { Emulator } from '../emulator/server.ts';
import { type LogLevel, lineLog, terminalLog } from '../runtime/log.ts';
import { readSettings, type SettingName, type Settings } from '../runtime/settings.ts';
import { invalid } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import { emulatorsOf, findProject } from './clients.ts';
import type { ConnectOptions, Toolkit } from './connect.ts';
import { createToolkit } from './toolkit.ts';

const optionNames: Readonly<Record<keyof ConnectOptions, true>> = {
  projectId: true,
  emulator: true,
  pubsub: true,
  firestore: true,
  redis: true,
  store: true,
  log: true,
  meter: true,
  deadLetterTopic: true,
  queues: true,
  release: true,
  create: true,
  relay: true,
  numbering: true,
};

/** The variables of the deployables that mean the same here. */
const variables: readonly SettingName[] = [
  ...(['FIRESTORE_DATABASE', 'COLLECTION_PREFIX', 'DEAD_LETTER_TOPIC', 'FINAL_TOPIC', 'LOG_LEVEL'] as const),
  ...(['TASK_QUEUES', 'DRAINING_QUEUES', 'RELEASE_SERVICE', 'RELEASE_URL', 'RELEASE_ACCOUNT'] as const),
];

/** Reads the options and the environment, starts the emulator that is asked for, and finds the project. */
export async function openToolkit(options: ConnectOptions, environment: Environment = process.env): Promise<Toolkit> {
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(optionNames, name));
  if (unknown !== undefined) throw invalid(`connect has no option ${unknown}; there are ${Object.keys(optionNames).join(', ')}`);
  const ownEmulator = options.emulator === true ? await startOwn() : undefined;
  const emulator = ownEmulator ?? (typeof options.emulator === 'object' ? options.emulator : undefined);
  try {
    const emulators = emulatorsOf(emulator, environment);
    const projectId = options.projectId ?? (await findProject(options, emulators, environment));
    return connected({ options, projectId, emulator, ownEmulator, environment });
  } catch (error) {
    await ownEmulator?.close();
    throw error;
  }
}

type Connecting = {
  readonly options: ConnectOptions;
  readonly projectId: string;
  readonly emulator: Emulator | undefined;
  /** Closed with the connection. */
  readonly ownEmulator?: Emulator | undefined;
  readonly environment: Environment;
};

/** Connects at once, since no service is asked before the first call. @throws INVALID_SETTINGS */
export function connected({ options, projectId, environment, ...emulated }: Connecting): Toolkit {
  const own = Object.fromEntries(variables.map((name) => [name, environment[name]]));
  const settings = readSettings('connect', { ...own, GOOGLE_CLOUD_PROJECT: projectId });
  const log = options.log ?? ownLog(settings);
  return createToolkit({ options, settings, environment, log, emulators: emulatorsOf(emulated.emulator, environment), ...emulated });
}

async function startOwn(): Promise<Emulator> {
  const { startEmulator } = await import('../console/emulator.ts');
  return startEmulator();
}

/** For people where they look, and else as Cloud Logging reads it. */
function ownLog({ LOG_LEVEL, GOOGLE_CLOUD_PROJECT }: Settings) {
  const write = (text: string) => void process.stderr.write(text);
  const least = LOG_LEVEL as LogLevel;
  return process.stderr.isTTY ? terminalLog(write, least) : lineLog(write, least, GOOGLE_CLOUD_PROJECT);
}
