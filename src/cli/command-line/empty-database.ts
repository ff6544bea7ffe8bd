import { unknownNameText } from '../../operator/names/known-names.ts';
import type { Config } from '../../runtime/config/config.ts';
import { isFirestoreByDefault } from '../../runtime/config/decide-database.ts';
import { isDataInFirestore, type OpenRuntime } from '../../runtime/open.ts';
import { lazy } from '../../shared/core/lazy.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { DatabaseCall } from './decide-fallback.ts';
import { warn } from './dialog.ts';
import { unknownNameOf } from './unknown-name.ts';
import { commandLog, withRuntime } from './with-runtime.ts';

/** Warns that Firestore is empty, in case the user has forgotten DATABASE_URL. Never rejects. */
export async function warnIfEmpty(
  call: Pick<DatabaseCall, 'dialog'>,
  config: Config,
  environment: Environment,
  isEmpty: () => Promise<boolean>,
): Promise<void> {
  // If DATABASE_URL is set but Firestore is used, another warning has already told the user.
  if (environment.DATABASE_URL || !isFirestoreByDefault(config.database, environment)) return;
  if (await isEmpty().catch(() => false))
    warn(
      call,
      commandLog(),
      'this command has read Firestore, which holds no toolkit data. If your service uses Postgres, set DATABASE_URL before you import or change anything',
    );
}

/**
 * `withRuntime` for a command that shows or changes the stored data of services.
 * @param run may call `warnIfUnused` to print the empty-database warning before its own advice;
 *   otherwise the warning is printed last
 */
export function withStoredData<T>(
  call: DatabaseCall,
  config: Config,
  environment: Environment,
  run: (runtime: OpenRuntime, warnIfUnused: () => Promise<void>) => Promise<T>,
): Promise<T> {
  const runAndWarn = async (runtime: OpenRuntime) => {
    // The check is only advice, so a missing index must not stop the command.
    const unknown = await unknownNameOf(runtime, call).catch(() => undefined);
    if (unknown) call.dialog?.warnOfUnknown(unknown, unknownNameText(unknown));
    const isEmpty = async () =>
      (await runtime.registry(1)).services.length === 0 &&
      !(await isDataInFirestore(config, config.settings));
    const warnIfUnused = lazy(() => warnIfEmpty(call, config, environment, isEmpty));
    const result = await run(runtime, warnIfUnused);
    await warnIfUnused();
    return result;
  };
  return withRuntime(
    config,
    (runtime) => call.dialog?.withLateWarnings(() => runAndWarn(runtime)) ?? runAndWarn(runtime),
  );
}
