import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { startEmulator } from '../console/emulator.ts';
import { checkRules } from '../emulator/core/faults.ts';
import { manualTime } from '../emulator/core/time.ts';
import { checkIndexes } from '../emulator/firestore/index-definitions.ts';
import type { AccountDefinition } from '../emulator/iam/accounts.ts';
import { modeVariables } from '../emulator/mode.ts';
import type { Emulator, EmulatorOptions } from '../emulator/server.ts';
import type { Environment } from '../shared/core/options.ts';
import { quoted } from '../shared/core/quoted.ts';
import { addressFile, portsOf, saveVariables, whole } from './command-line/emulator-flags.ts';
import { UsageError } from './command-line/failure.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { readJsonArgument } from './command-line/json-argument.ts';
import { returnMemoryWhenIdle } from './idle-memory.ts';

type Variables = Readonly<Record<string, string>>;

/**
 * Runs the emulator until SIGTERM, SIGINT or `POST /shutdown`; prints how to reach it once it is
 * ready.
 */
export async function runEmulator(
  { verb, flags }: Invocation<'emulator'>,
  { environment, print }: Context,
): Promise<void> {
  if (verb === 'env') return print(exportsOf(await variablesOf(flags), environment));
  const seed =
    flags.seed === undefined
      ? Math.floor(Math.random() * 2 ** 32)
      : whole('--seed', flags.seed, 2 ** 32 - 1);
  const dataDir = flags['data-dir'];
  const appEngineUrl = flags['app-engine-url'];
  const production = flags.production === true;
  const strict = production || flags.strict === true;
  for (const flag of ['accounts', 'print-permissions'] as const)
    if (flags[flag] && !strict) throw new UsageError(`--${flag} needs --strict`);
  // `startEmulator` validates the account definitions.
  const definitions = (
    flags.accounts === undefined ? [] : await readJsonArgument('--accounts', flags.accounts)
  ) as readonly AccountDefinition[];
  const options: EmulatorOptions = {
    strict,
    production,
    accounts: definitions,
    host: flags.host.trim(),
    ports: portsOf(flags),
    faults: {
      seed,
      rules:
        flags.faults === undefined
          ? []
          : checkRules(await readJsonArgument('--faults', flags.faults)),
    },
    pubsub: { ordering: oneOf('--ordering', flags.ordering, ['batch', 'strict']) },
    ...(oneOf('--time', flags.time, ['real', 'manual']) === 'manual' && {
      time: manualTime(Date.now()),
    }),
    ...(flags['firestore-indexes'] !== undefined && {
      firestore: {
        indexes: checkIndexes(
          await readJsonArgument('--firestore-indexes', flags['firestore-indexes']),
        ),
      },
    }),
    ...(appEngineUrl !== undefined && { appEngineUrl }),
    ...(dataDir !== undefined && { dataDir }),
    allowedHosts: flags['allow-host'],
  };
  const emulator = await startEmulator(options);
  // A failure to close is reported through `emulator.closed`.
  const stop = () => void emulator.close().catch(() => {});
  process.once('SIGTERM', stop);
  process.once('SIGINT', stop);
  if (dataDir !== undefined) saveVariables(dataDir, emulator.env);
  const accounts = await Promise.all(definitions.map(({ email }) => emulator.account(email)));
  if (flags.json) {
    const { pubsub, firestore, tasks, appEngine } = emulator;
    const addresses = {
      pubsub: pubsub.address,
      firestore: firestore.address,
      tasks: tasks.address,
    };
    console.error(`faults: seed ${seed}`);
    print(
      JSON.stringify({
        ...addresses,
        ...(appEngine && { appEngine: appEngine.url }),
        ...(accounts.length > 0 && { accounts }),
      }),
    );
  } else {
    print(exportsOf(emulator.env, environment));
    print(`# web console: http://${emulator.pubsub.address}/console/`);
    print(`# faults: seed ${seed}; http://${emulator.tasks.address}/faults`);
    for (const { email, env } of accounts) print(`# as ${email}: ${assignmentsOf(env).join(' ')}`);
    if (emulator.appEngine)
      print(`# the App Engine app, as outsiders reach it: ${emulator.appEngine.url}`);
  }
  returnMemoryWhenIdle();
  await emulator.closed;
  if (flags['print-permissions']) {
    print(permissionsOf(emulator, flags.json === true));
    // Flush before the exit, because a pipe may not have accepted all output yet.
    await new Promise((flushed) => process.stdout.write('', flushed));
  }
  process.exit(0);
}

function permissionsOf(emulator: Emulator, asJson: boolean): string {
  const lists = { used: emulator.permissionsUsed(), denied: emulator.permissionsDenied() };
  if (asJson) return JSON.stringify(lists);
  const lines = Object.entries(lists).flatMap(([outcome, uses]) =>
    uses.map(
      ({ account, permission, resource }) => `# ${outcome}: ${account} ${permission} ${resource}`,
    ),
  );
  return lines.join('\n') || '# no permission was used';
}

/**
 * The environment variables for the emulator on the given ports, or for the emulator that uses the
 * data folder. Similar to `gcloud beta emulators … env-init`.
 */
async function variablesOf(flags: Invocation<'emulator'>['flags']): Promise<Variables> {
  const folder = flags['data-dir'];
  if (folder === undefined) {
    const { pubsub, firestore, tasks } = portsOf(flags);
    return {
      PUBSUB_EMULATOR_HOST: `127.0.0.1:${pubsub}`,
      FIRESTORE_EMULATOR_HOST: `127.0.0.1:${firestore}`,
      CLOUD_TASKS_EMULATOR_HOST: `127.0.0.1:${tasks}`,
      METADATA_SERVER_DETECTION: 'none',
      ...modeVariables(flags.production === true),
    };
  }
  const file = join(folder, addressFile);
  if (!existsSync(file)) throw new UsageError(`no emulator has used the data folder ${folder}`);
  const variables = (await readJsonArgument('--data-dir', file)) as Variables;
  if (flags.production && variables.PTK_EMULATOR_MODE === undefined)
    throw new UsageError(
      `the emulator of ${folder} is not in production mode; restart it with --production`,
    );
  return variables;
}

/** Exported if the shell sets no project; the emulator accepts any project id. */
const defaultProject = 'local';

function exportsOf(variables: Variables, environment: Environment): string {
  const project =
    variables.GOOGLE_CLOUD_PROJECT || environment.GOOGLE_CLOUD_PROJECT || defaultProject;
  return assignmentsOf({ ...variables, GOOGLE_CLOUD_PROJECT: project })
    .map((assignment) => `export ${assignment}`)
    .join('\n');
}

const assignmentsOf = (variables: Variables) =>
  Object.entries(variables).map(([name, value]) => `${name}=${quoted(value)}`);

function oneOf<const Choice extends string>(
  flag: string,
  text: string,
  choices: readonly Choice[],
): Choice {
  const found = choices.find((choice) => choice === text.trim().toLowerCase());
  if (found === undefined)
    throw new UsageError(`${flag} is "${text}"; it must be ${choices.join(' or ')}`);
  return found;
}
