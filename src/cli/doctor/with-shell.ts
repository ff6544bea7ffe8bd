import type { Program } from '../../runtime/config/settings.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { DatabaseCall } from '../command-line/invocation.ts';
import { type Location, locationOf } from '../command-line/location.ts';
import { withNamedConsumer } from '../command-line/named-consumer.ts';
import { commandConfig } from '../command-line/with-runtime.ts';
import { withStoredData } from '../command-line/with-stored-data.ts';
import type { Shell } from './action-commands.ts';

type Session = Shell & { readonly location: Location };

/** Runs a command that prints diagnoses. `--consumer` or `--subscription` replaces CONSUMER. */
export async function withShell<T>(
  program: Program,
  call: DatabaseCall,
  environment: Environment,
  run: (runtime: OpenRuntime, shell: Session) => Promise<T>,
): Promise<T> {
  const { flags } = call;
  const given = commandConfig(program, call, {
    ...environment,
    ...('consumer' in flags && flags.consumer !== undefined && { CONSUMER: flags.consumer }),
  });
  const config = 'consumer' in flags ? await withNamedConsumer(given, flags) : given;
  const location = locationOf(config, flags);
  const shell = { projectId: config.projectId, tasksEmulator: config.emulators.tasks, location };
  return withStoredData(call, config, (runtime) => run(runtime, shell));
}
