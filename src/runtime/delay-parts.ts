import { fullTopicName } from '../shared/core/message.ts';
import type { Environment } from '../shared/core/options.ts';
import { readOptions } from '../shared/core/options.ts';
import { system } from '../shared/core/time.ts';
import { delayOptions } from '../shared/delay/options.ts';
import type { ReleaseTarget } from '../shared/delay/tasks.ts';
import { firestoreDelayLedger, firestoreLatenessStore } from '../shared/firestore/delays.ts';
import { firestorePayloadStore } from '../shared/firestore/payloads.ts';
import { cloudTasksScheduler, tasksSettings } from '../shared/google/tasks.ts';
import { loadClient } from '../shared/packages.ts';
import { connected, connectFirestore, withoutChannelz } from './clients.ts';
import type { Settings } from './settings.ts';

/** What everything that delays works with: queues, ledger, payloads, lateness, and what closes their clients. */
export async function connectDelay(settings: Settings, environment: Environment) {
  const { GOOGLE_CLOUD_PROJECT, TASK_QUEUES, RELEASE_SERVICE, RELEASE_URL, RELEASE_ACCOUNT, FINAL_TOPIC, TARGET_TOPICS } = settings;
  const full = (topic: string) => fullTopicName(topic, GOOGLE_CLOUD_PROJECT);
  const options = readOptions(delayOptions, {}, environment);
  const { CloudTasksClient, grpc } = await loadClient('tasks', async () => ({
    ...(await import('@google-cloud/tasks')),
    grpc: await import('@grpc/grpc-js'),
  }));
  const client = new CloudTasksClient({
    ...withoutChannelz,
    ...tasksSettings(GOOGLE_CLOUD_PROJECT, environment.CLOUD_TASKS_EMULATOR_HOST, grpc),
  });
  const release: ReleaseTarget = RELEASE_URL ? { url: RELEASE_URL, account: RELEASE_ACCOUNT } : { service: RELEASE_SERVICE };
  const pubsubUrl = environment.PUBSUB_EMULATOR_HOST ? `http://${environment.PUBSUB_EMULATOR_HOST}` : 'https://pubsub.googleapis.com';
  const publishing = RELEASE_ACCOUNT ? { publishing: { url: pubsubUrl, account: RELEASE_ACCOUNT } } : {};
  const db = await connectFirestore(settings, { environment });
  return {
    scheduler: cloudTasksScheduler({ client, release, ...publishing, system }),
    queues: TASK_QUEUES.split(','),
    finalTopic: full(FINAL_TOPIC),
    targets: TARGET_TOPICS === '' ? [] : TARGET_TOPICS.split(',').map(full),
    ledger: firestoreDelayLedger(db, system.clock, settings.COLLECTION_PREFIX),
    payloads: firestorePayloadStore(db, system.clock, settings.COLLECTION_PREFIX),
    lateness: firestoreLatenessStore(db, settings.COLLECTION_PREFIX),
    options,
    db,
    warmUp: () => connected(client),
    close: () => Promise.all([client.close(), db.terminate()]),
  };
}
