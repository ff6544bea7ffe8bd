import { choosePostgres, withRegisteredProject } from '../../runtime/choose-database.ts';
import { type Config, configOf } from '../../runtime/config/config.ts';
import { decideDatabase } from '../../runtime/config/decide-database.ts';
import type { Program } from '../../runtime/config/settings.ts';
import type { KeptRegistries } from '../../runtime/context/ports.ts';
import {
  requireEmulators,
  servicesWith,
  warnOfStoppedEmulator,
} from '../../runtime/local/listening.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { databaseFlagsOf } from './database-flags.ts';
import { changesData, type DatabaseCall } from './decide-fallback.ts';
import { warn } from './dialog.ts';
import { stderrLog } from './log.ts';
import { whereIn, whereOf } from './place.ts';

/** Warnings go to standard error, beside the command's own output. */
export const commandLog = (projectId?: string) => stderrLog('warn', projectId);

/**
 * A command's configuration. `keptRegistries` caches the settings that services have registered in
 * the database, so that a command that connects several times reads them only once.
 */
type CommandConfig = Config & { readonly keptRegistries?: KeptRegistries | undefined };

const withoutProbes = (config: Config): Config => ({
  ...config,
  preset: { ...config.preset, writesProbes: false },
});

/**
 * Whether a command may act on the Google Cloud project: publish a message, seek a subscription, or
 * create or delete a task. False for `restored`, which checks the project more strictly itself.
 */
const mayReachProject = (call: DatabaseCall): boolean =>
  changesData(call) &&
  call.name !== 'restored' &&
  call.name !== 'consumer' &&
  call.verb !== 'pause';

/**
 * The first step of a command: chooses the database from flags and variables, and prints the
 * choice. Other missing settings are later taken from those that services have registered in the
 * database (see `resolveSettings`). A dry run skips the database's self-test, which writes a
 * record.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function commandConfig(
  program: Program,
  call: DatabaseCall,
  environment: Environment,
): Promise<CommandConfig> {
  const { flags } = call;
  const mayFallBack = async () => {
    if (!changesData(call)) return true;
    const { hasSubject } = await import('./subject.ts');
    const onFirestore = withoutProbes(configOf(program, environment, { postgres: undefined }));
    return withRuntime(onFirestore, (runtime) => hasSubject(runtime, call));
  };
  const postgres = await choosePostgres(
    environment,
    databaseFlagsOf(flags),
    commandLog(),
    mayFallBack,
  ).catch((error: unknown) => {
    const tried = decideDatabase(environment, databaseFlagsOf(flags));
    if (tried.database === 'postgres') call.dialog?.announce(whereIn(environment, tried.address));
    throw error;
  });
  const config = configOf(
    program,
    await withRegisteredProject(environment, postgres, commandLog()),
    { postgres },
  );
  call.dialog?.announce(whereOf(config));
  if (!environment.GOOGLE_CLOUD_PROJECT && config.projectId && mayReachProject(call))
    warn(
      call,
      commandLog(),
      `the project ${config.projectId} was taken from the database, so this command acts on the topics, subscriptions and queues of ${config.projectId} even if this database is a copy; pass --project to name the project`,
    );
  return {
    ...('dry-run' in flags && flags['dry-run'] ? withoutProbes(config) : config),
    // A relay runs for a long time, so it must not cache the settings that services have
    // registered.
    keptRegistries: call.name === 'relay' ? undefined : new Map(),
  };
}

/**
 * Opens the clients and stores that a command needs, calls `run` with them, and closes them.
 * @param withoutEmulator whether a call to an emulator that is not running fails, or waits after a
 *   warning
 */
export async function withRuntime<T>(
  config: CommandConfig,
  run: (runtime: OpenRuntime) => Promise<T>,
  withoutEmulator: 'fail' | 'wait' = 'fail',
): Promise<T> {
  const { emulators, database, projectId, keptRegistries } = config;
  const [{ clock }, log] = [system, commandLog(projectId)];
  const checkEmulator = withoutEmulator === 'fail' ? requireEmulators(emulators, clock) : undefined;
  if (!checkEmulator) void warnOfStoppedEmulator(emulators, servicesWith(database), { clock, log });
  const runtime = openRuntime(config, { log, checkEmulator, keptRegistries });
  try {
    return await run(runtime);
  } finally {
    await runtime.close();
  }
}
