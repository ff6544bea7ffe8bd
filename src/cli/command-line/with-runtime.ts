import { type Config, configOf } from '../../runtime/config/config.ts';
import { decideDatabase, firestoreHintOf, withHint } from '../../runtime/config/decide-database.ts';
import type { Program } from '../../runtime/config/settings.ts';
import type { KeptRegistries } from '../../runtime/context/ports.ts';
import {
  requireEmulators,
  servicesWith,
  warnOfStoppedEmulator,
} from '../../runtime/local/listening.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';
import { invalid } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { databaseFlagsOf } from './database-flags.ts';
import type { DatabaseCall } from './invocation.ts';
import { stderrLog } from './log.ts';
import { whereOf } from './place.ts';

/** Warnings go to standard error, beside the command's own output. */
export const commandLog = (projectId?: string) => stderrLog('warn', projectId);

export type CommandConfig = Config & {
  /**
   * Caches the settings that services have registered in the database, so that a command that
   * connects several times reads them only once.
   */
  readonly keptRegistries: KeptRegistries | undefined;
  readonly firestoreHint: string;
};

const withoutProbes = (config: Config): Config => ({
  ...config,
  preset: { ...config.preset, writesProbes: false },
});

/**
 * The first step of a command: chooses the project and the database from flags and variables, and
 * prints the choice. The project never comes from the database, because a copy names that of its
 * original. Other missing settings are later taken from those that services have registered in the
 * database (see `resolveSettings`). A dry run skips the database's self-test, which writes a
 * record.
 * @throws INVALID_SETTINGS
 */
export function commandConfig(
  program: Program,
  call: DatabaseCall,
  environment: Environment,
): CommandConfig {
  const { flags } = call;
  const postgres = decideDatabase(environment, databaseFlagsOf(flags));
  if (!environment.GOOGLE_CLOUD_PROJECT)
    throw invalid('GOOGLE_CLOUD_PROJECT is not set; set it, or pass --project');
  const config = configOf(program, environment, { postgres });
  call.dialog?.announce(whereOf(config));
  return {
    ...('dry-run' in flags && flags['dry-run'] ? withoutProbes(config) : config),
    // A relay runs for a long time, so it must not cache the settings that services have
    // registered.
    keptRegistries: call.name === 'relay' ? undefined : new Map(),
    firestoreHint: firestoreHintOf(environment, databaseFlagsOf(flags)),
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
    if (config.postgres)
      await runtime
        .store()
        .catch((error: unknown) => Promise.reject(withHint(error, config.firestoreHint)));
    return await run(runtime);
  } finally {
    await runtime.close();
  }
}
