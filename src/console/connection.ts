import type { PubSub } from '@google-cloud/pubsub';
import { emulatorsOf, findProject, openClients } from '../connect/clients.ts';
import { queuesIn, releaseOf } from '../connect/queues.ts';
import type { Emulator } from '../emulator/server.ts';
import { connectRedis } from '../runtime/dedup-store.ts';
import { readSettings, type SettingName } from '../runtime/settings.ts';
import { calendar } from '../shared/calendar.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { fullTopicName } from '../shared/core/message.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log, Scheduler, System } from '../shared/core/ports.ts';
import { system as machine } from '../shared/core/time.ts';
import { createDelays } from '../shared/delay/client.ts';
import { firestoreStore } from '../shared/firestore/store.ts';
import { pubsubPublisher } from '../shared/google/pubsub.ts';
import { cloudTasksScheduler } from '../shared/google/tasks.ts';
import { duplicatesInRedis } from '../shared/redis/duplicates.ts';
import { redisRecordStore } from '../shared/redis/records.ts';
import type { Connection } from './view/view.ts';

export type ConnectionParts = {
  readonly environment: Environment;
  readonly log: Log;
  /** One in this process. */
  readonly emulator?: Emulator | undefined;
};

/** Of the variables of the deployables those that say where things are kept. */
const variables: readonly SettingName[] = [
  ...(['FIRESTORE_DATABASE', 'COLLECTION_PREFIX', 'CONSUMER', 'DEAD_LETTER_TOPIC', 'STORE', 'DEDUP_KEY'] as const),
  ...(['REDIS_URL', 'REDIS_CLUSTER', 'REDIS_CA_FILE', 'TASK_QUEUES', 'FINAL_TOPIC', 'TARGET_TOPICS'] as const),
  ...(['RELEASE_SERVICE', 'RELEASE_URL', 'RELEASE_ACCOUNT'] as const),
];

/**
 * Clients of the project, or of the emulators that stand in for it, by the variables that the deployables and Google's clients read.
 * @throws INVALID_SETTINGS
 */
export async function openConnection({ environment, log, emulator }: ConnectionParts): Promise<Connection> {
  const emulators = emulatorsOf(emulator, environment);
  const project = await findProject({}, emulators, environment);
  const own = Object.fromEntries(variables.map((name) => [name, environment[name]]));
  const settings = readSettings('connect', { ...own, GOOGLE_CLOUD_PROJECT: project });
  const { pubsub, firestore } = openClients({}, settings, emulators, emulator !== undefined);
  if (emulators.pubsub === undefined) await checkCredentials(pubsub);
  const db = firestore();
  const system: System = emulator ? { ...machine, clock: { ...machine.clock, nowMs: () => emulator.time.nowMs() } } : machine;
  const { FIRESTORE_DATABASE: database, COLLECTION_PREFIX: prefix, CONSUMER, STORE, TASK_QUEUES } = settings;
  const isEmulated = emulators.pubsub !== undefined;
  const queues = queuesIn(settings, isEmulated && emulators.tasks !== undefined);
  const publisher = pubsubPublisher(pubsub);
  const scheduler = queues.length > 0 ? schedulerOf(settings, emulators.tasks, system) : undefined;
  const store = firestoreStore(db, system.clock, prefix);
  const redis = STORE === 'redis' && (await connectRedis(settings, log));
  return {
    place: { kind: isEmulated ? 'emulator' : 'project', project, database, prefix },
    sources: {
      store,
      clock: system.clock,
      ...(redis && {
        redis: { records: redisRecordStore(redis, `${prefix}ptk:dedup:`), duplicatesIn: duplicatesInRedis(redis, prefix).read },
      }),
      ...(CONSUMER !== '' && { consumers: [CONSUMER] }),
      // That of an emulator is made with the first delayed message.
      ...(scheduler && TASK_QUEUES !== '' && { queues: { names: queues, stateOf: scheduler.stateOf } }),
    },
    openDatabase: async () => db,
    delays:
      scheduler &&
      createDelays({
        publisher,
        finalTopic: fullTopicName(settings.FINAL_TOPIC, project),
        targets: 'any',
        scheduler,
        queues,
        ledger: store.delays,
        payloads: store.payloads,
        calendar,
        system,
        log,
      }),
    pubsub,
    publisher,
    system,
    log,
    settings,
    environment,
    emulator,
  };
}

/**
 * With the first call Google's clients would throw it where nobody can catch it, and end the app in which the console is mounted.
 * @throws INVALID_SETTINGS where there are none
 */
async function checkCredentials({ auth }: PubSub): Promise<void> {
  await auth.getClient().catch((error: unknown) => {
    throw invalid(
      `no credentials for Google Cloud: run gcloud auth application-default login, or set GOOGLE_APPLICATION_CREDENTIALS (${textOf(error)})`,
    );
  });
}

/** Its client is loaded with the first call: most pages need none. */
function schedulerOf(settings: Connection['settings'], emulatorHost: string | undefined, system: System): Scheduler {
  let loading: Promise<Scheduler> | undefined;
  const loaded = () => {
    loading ??= import('../shared/google/tasks-client.ts').then(({ cloudTasksClient }) => {
      const client = cloudTasksClient(settings.GOOGLE_CLOUD_PROJECT, emulatorHost);
      return cloudTasksScheduler({ client, release: releaseOf(settings), system });
    });
    return loading;
  };
  return {
    schedule: async (task) => (await loaded()).schedule(task),
    remove: async (name) => (await loaded()).remove(name),
    exists: async (name) => (await loaded()).exists(name),
    stateOf: async (queue) => (await loaded()).stateOf(queue),
  };
}
