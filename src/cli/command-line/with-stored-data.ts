import { consumersNamed } from '../../operator/names/decide-consumers.ts';
import { type UnknownName, unknownNameText } from '../../operator/names/known-names.ts';
import { operatorOf } from '../../operator/operator.ts';
import { withHint } from '../../runtime/config/decide-database.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { DatabaseCall } from './invocation.ts';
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

type Finding = Promise<UnknownName | undefined>;

/**
 * Finds a name in the command's arguments that the database does not know. `subscriptions` and
 * `status` check their names themselves.
 */
async function unknownNameOf(runtime: OpenRuntime, call: DatabaseCall): Finding {
  const [operand] = call.operands;
  const { CONSUMER } = runtime.config.settings;
  const { names } = operatorOf(runtime);
  const ifUnknown = (consumer: string | undefined) => names.unknown({ consumer });
  switch (call.name) {
    case 'consumer':
      return call.flags.yes ? ifUnknown(operand) : unknownOwner(runtime, operand);
    case 'message':
      return ifUnknown(call.flags.consumer && CONSUMER);
    case 'streams': {
      if (call.verb === 'blocked') return ifUnknown(call.flags.consumer && CONSUMER);
      if (!operand) return ifUnknown(CONSUMER);
      const stream = await names.unknownStream(operand);
      return stream && ((await ifUnknown(CONSUMER)) ?? stream);
    }
    case 'delay':
      return operand ? names.unknownDelay(operand) : undefined;
    case 'dead-letters': {
      if (call.verb === 'import') return undefined;
      const { subscription, consumer } = call.flags;
      return (await names.unknown({ subscription })) ?? unknownOwner(runtime, consumer);
    }
    default:
      return undefined;
  }
}

/** @param name the name of a consumer or of its subscription */
async function unknownOwner(runtime: OpenRuntime, name: string | undefined): Finding {
  if (!name) return undefined;
  const [latest] = consumersNamed(name, (await runtime.registry()).subscriptions);
  return operatorOf(runtime).names.unknown({ consumer: latest });
}
