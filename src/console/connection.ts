import type { Emulator } from '../emulator/server.ts';
import { configOf } from '../runtime/config.ts';
import { findProject, openRuntime } from '../runtime/open.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import { checkCredentials } from '../shared/google/credentials.ts';
import type { Connection } from './view/view.ts';

export type ConnectionParts = {
  readonly environment: Environment;
  readonly log: Log;
  /** An emulator in this process. */
  readonly emulator?: Emulator | undefined;
};

/** Opens a runtime on the project, or on its emulators, by the variables of the deployables. @throws INVALID_SETTINGS */
export async function openConnection({ environment: given, log, emulator }: ConnectionParts): Promise<Connection> {
  const environment = { ...given, ...emulator?.env };
  const config = configOf('console', { ...environment, GOOGLE_CLOUD_PROJECT: await findProject(environment) }, { relay: false });
  const { settings, projectId: project, isLocal, emulators } = config;
  const { FIRESTORE_DATABASE: database, COLLECTION_PREFIX: prefix, CONSUMER, STORE, TASK_QUEUES } = settings;
  const runtime = openRuntime(config, { log, emulator });
  const pubsub = await runtime.pubsub();
  if (!isLocal) await checkCredentials(pubsub);
  const { system, publisher } = runtime;
  const { scheduler, queues } = await runtime.delays.services();
  return {
    place: { kind: isLocal ? 'emulator' : 'project', project, database, prefix },
    sources: {
      store: await runtime.store(),
      clock: system.clock,
      ...(STORE === 'redis' && { redis: await runtime.redis() }),
      ...(CONSUMER !== '' && { consumers: [CONSUMER] }),
      // An emulator's default queue does not exist before the first delayed message.
      ...(TASK_QUEUES !== '' && { queues: { names: queues, stateOf: scheduler.stateOf } }),
    },
    delays: TASK_QUEUES !== '' || (isLocal && emulators.tasks) ? await runtime.delays.commands() : undefined,
    ...{ runtime, pubsub, publisher, system, log, settings, environment, emulator },
  };
}
