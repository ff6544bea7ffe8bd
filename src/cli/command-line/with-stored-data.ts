import { unknownNameText } from '../../operator/names/known-names.ts';
import { operatorOf } from '../../operator/operator.ts';
import { withHint } from '../../runtime/config/decide-database.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { DatabaseCall } from './invocation.ts';
import { unknownNameOf } from './unknown-name.ts';
import { type CommandConfig, withRuntime } from './with-runtime.ts';

/** A service with its keys in Redis or in a custom store may have no database. */
const mayLackDatabase = ({ name }: DatabaseCall, config: CommandConfig): boolean =>
  !config.postgres &&
  (config.keyStore === 'redis'
    ? name === 'message' || name === 'redrive'
    : name === 'redrive' && config.settings.DEDUP_MODE === 'off');

const redriveHint =
  '. If it has no database, set STORE=redis, or with a custom store DEDUP_MODE=off';

/**
 * `withRuntime` for a command that shows or changes the stored data of services. It fails on a
 * database that no service has used, whose answers would look like good news.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export const withStoredData = <T>(
  call: DatabaseCall,
  config: CommandConfig,
  run: (runtime: OpenRuntime) => Promise<T>,
): Promise<T> =>
  withRuntime(config, async (runtime) => {
    if (mayLackDatabase(call, config)) return run(runtime);
    // The error of a stopped emulator already names its fix.
    if (config.emulators.firestore && !config.postgres) await operatorOf(runtime).reports();
    const hint = call.name === 'redrive' && !config.postgres ? redriveHint : config.firestoreHint;
    await operatorOf(runtime)
      .names.refuseEmptyDatabase()
      .catch((error: unknown) => Promise.reject(withHint(error, hint)));
    // This check is only advice, so a missing index must not stop the command.
    const unknown = await unknownNameOf(runtime, call).catch(() => undefined);
    if (unknown) call.dialog?.warnOfUnknown(unknown, unknownNameText(unknown));
    return run(runtime);
  });
