import { invalid } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';

/** The `host:port` of each emulator; a service without one is Google Cloud's. */
export const emulatorsIn = (environment: Environment) => ({
  pubsub: environment.PUBSUB_EMULATOR_HOST || undefined,
  firestore: environment.FIRESTORE_EMULATOR_HOST || undefined,
  tasks: environment.CLOUD_TASKS_EMULATOR_HOST || undefined,
});

/**
 * Decides how the toolkit differs on an emulator. Other code asks for one of these facts, and does
 * not test an emulator's address to choose a behaviour.
 * @param setsUpEmulator whether the program offers local conveniences at all
 * @throws INVALID_SETTINGS
 */
export function emulationOf(environment: Environment, setsUpEmulator: boolean) {
  const emulators = emulatorsIn(environment);
  const mode = environment.PTK_EMULATOR_MODE || undefined;
  if (mode !== undefined && mode !== 'production')
    throw invalid(
      `PTK_EMULATOR_MODE is ${JSON.stringify(mode.slice(0, 50))}; it must be "production" or unset`,
    );
  const takesShortcuts = emulators.pubsub !== undefined && mode === undefined;
  return {
    emulators,
    /**
     * The differences that remain in production mode: no credentials are needed, tokens are signed
     * with the emulator's keys, and the console may act.
     */
    isEmulated: setsUpEmulator && emulators.pubsub !== undefined,
    /**
     * The local conveniences: resources, a queue and a release service appear by themselves, callers
     * need no token, and settings and indexes are not checked.
     */
    isLocal: setsUpEmulator && takesShortcuts,
    /**
     * Any program assumes that it has CPU and every permission, and that its release service runs.
     * An embedded relay never stands by.
     */
    takesShortcuts,
    /** The emulator runs in production mode. */
    isProduction: mode !== undefined,
    /**
     * The data is an emulator's and Cloud Tasks is not. Such data must not trigger calls to Google
     * Cloud.
     */
    lacksTasksEmulator: !emulators.tasks && Boolean(emulators.pubsub || emulators.firestore),
  };
}

/** Whether background work runs as on Google Cloud. Its timers would not notice manual time. */
export const takesProductionPaths = ({
  config,
  emulator,
}: {
  readonly config: { readonly isProduction: boolean };
  readonly emulator: { readonly time: object } | undefined;
}): boolean => config.isProduction && !(emulator && 'advance' in emulator.time);
