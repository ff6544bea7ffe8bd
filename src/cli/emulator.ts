import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { startEmulator } from '../console/emulator.ts';
import { checkRules, type FaultRule } from '../emulator/core/faults.ts';
import { manualTime } from '../emulator/core/time.ts';
import { checkIndexes } from '../emulator/firestore/index-definitions.ts';
import { savedJson } from '../emulator/saved-json.ts';
import type { EmulatorOptions } from '../emulator/server.ts';
import { bare } from '../shared/core/options.ts';
import { emulatorEnvFlags, emulatorFlags } from './common/definitions.ts';
import { UsageError } from './common/failure.ts';
import { quoted } from './common/quoted.ts';
import { returnMemoryWhenIdle } from './idle-memory.ts';

/** Beside the data: how to reach the emulator that uses it. */
const addressFile = 'env.json';

/** Runs the emulator until SIGTERM, SIGINT or `POST /shutdown`; prints how to reach it once it is ready. */
export async function runEmulator(args: string[]): Promise<void> {
  if (args[0] === 'env') return printEnvironment(args.slice(1));
  const { values } = parseArgs({ args, options: emulatorFlags });
  const seed = values.seed === undefined ? Math.floor(Math.random() * 2 ** 32) : whole('--seed', values.seed, 2 ** 32 - 1);
  const dataDir = values['data-dir'];
  const appEngineUrl = values['app-engine-url'];
  const options: EmulatorOptions = {
    host: bare(values.host),
    ports: {
      pubsub: whole('--pubsub-port', values['pubsub-port'], 65_535),
      firestore: whole('--firestore-port', values['firestore-port'], 65_535),
      tasks: whole('--tasks-port', values['tasks-port'], 65_535),
    },
    faults: { seed, rules: values.faults === undefined ? [] : readRules(values.faults) },
    pubsub: { ordering: oneOf('--ordering', values.ordering, ['batch', 'strict']) },
    ...(oneOf('--time', values.time, ['real', 'manual']) === 'manual' && { time: manualTime(Date.now()) }),
    ...(values['firestore-indexes'] !== undefined && {
      firestore: { indexes: checkIndexes(readJson('--firestore-indexes', values['firestore-indexes'])) },
    }),
    ...(appEngineUrl !== undefined && { appEngineUrl }),
    ...(dataDir !== undefined && { dataDir }),
    ...(values['allow-host'] && { allowedHosts: values['allow-host'] }),
  };
  const emulator = await startEmulator(options);
  // What goes wrong in it is told by `closed`.
  const stop = () => void emulator.close().catch(() => {});
  process.once('SIGTERM', stop);
  process.once('SIGINT', stop);
  if (dataDir !== undefined) writeFileSync(join(dataDir, addressFile), JSON.stringify(emulator.env));
  if (values.json) {
    const { pubsub, firestore, tasks, appEngine } = emulator;
    const addresses = { pubsub: pubsub.address, firestore: firestore.address, tasks: tasks.address };
    console.error(`faults: seed ${seed}`);
    console.log(JSON.stringify({ ...addresses, ...(appEngine && { appEngine: appEngine.url }) }));
  } else {
    printExports(emulator.env);
    console.log(`# web console: http://${emulator.pubsub.address}/console/`);
    console.log(`# faults: seed ${seed}; http://${emulator.tasks.address}/faults`);
    if (emulator.appEngine) console.log(`# the App Engine app, as outsiders reach it: ${emulator.appEngine.url}`);
  }
  returnMemoryWhenIdle();
  await emulator.closed;
  process.exit(0);
}

/** The variables of the emulator on the given ports, or of the one that uses the data folder; as `gcloud beta emulators … env-init`. */
function printEnvironment(args: string[]): void {
  const { values } = parseArgs({ args, options: emulatorEnvFlags });
  const folder = values['data-dir'];
  if (folder === undefined) {
    printExports({
      PUBSUB_EMULATOR_HOST: `127.0.0.1:${whole('--pubsub-port', values['pubsub-port'], 65_535)}`,
      FIRESTORE_EMULATOR_HOST: `127.0.0.1:${whole('--firestore-port', values['firestore-port'], 65_535)}`,
      CLOUD_TASKS_EMULATOR_HOST: `127.0.0.1:${whole('--tasks-port', values['tasks-port'], 65_535)}`,
      METADATA_SERVER_DETECTION: 'none',
    });
    return;
  }
  const file = join(folder, addressFile);
  if (!existsSync(file)) throw new UsageError(`no emulator has used the data folder ${folder}`);
  printExports(readJson('--data-dir', file) as Record<string, string>);
}

/** The project is the emulator's to give where the shell has none: it takes any. */
const defaultProject = 'local';

function printExports(env: Readonly<Record<string, string>>): void {
  const project = bare(process.env.GOOGLE_CLOUD_PROJECT ?? '') || defaultProject;
  for (const [name, value] of Object.entries({ ...env, GOOGLE_CLOUD_PROJECT: project })) console.log(`export ${name}=${quoted(value)}`);
}

function readRules(file: string): readonly FaultRule[] {
  return checkRules(readJson('--faults', file));
}

function readJson(flag: string, file: string): unknown {
  try {
    return savedJson(readFileSync(file));
  } catch (error) {
    throw new UsageError(`${flag}: ${file} cannot be read as JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
}

function whole(flag: string, text: string, most: number): number {
  const number = Number(bare(text));
  if (!/^\d+$/.test(bare(text)) || number > most) throw new UsageError(`${flag} is "${text}"; it must be a whole number from 0 to ${most}`);
  return number;
}

function oneOf<const Choice extends string>(flag: string, text: string, choices: readonly Choice[]): Choice {
  const found = choices.find((choice) => choice === bare(text).toLowerCase());
  if (found === undefined) throw new UsageError(`${flag} is "${text}"; it must be ${choices.join(' or ')}`);
  return found;
}
