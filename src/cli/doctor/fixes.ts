import { createRequire } from 'node:module';
import { startEmulatorCommand } from '../../runtime/local/listening.ts';
import {
  noExpiry,
  type SubscriptionUse,
  safeQueue,
  safeRetries,
  safeSubscription,
} from '../../shared/backends/google/safe-resources.ts';
import { type DeadLetterPolicy, gcloudIn, loginCommand } from '../../shared/core/gcloud.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { emulatorFlags } from '../command-line/definitions.ts';
import type { DeploymentLocation, ServiceName } from './facts.ts';

/** Each service's port flag, emulator variable and Google Cloud API name. */
const names = {
  pubsub: { flag: 'pubsub-port', variable: 'PUBSUB_EMULATOR_HOST', api: 'pubsub.googleapis.com' },
  firestore: {
    flag: 'firestore-port',
    variable: 'FIRESTORE_EMULATOR_HOST',
    api: 'firestore.googleapis.com',
  },
  tasks: {
    flag: 'tasks-port',
    variable: 'CLOUD_TASKS_EMULATOR_HOST',
    api: 'cloudtasks.googleapis.com',
  },
} as const satisfies Readonly<Record<ServiceName, object>>;

/**
 * The minimum back-off to suggest. Five delivery attempts then take two and a half minutes, which
 * is long enough for the lease of a crashed worker to expire.
 */
const minimumBackOffSeconds = 10;
const retries = safeRetries(minimumBackOffSeconds);

/** The members of an object, as JavaScript source. */
const members = (fields: object): string => JSON.stringify(fields).slice(1, -1);

/** A JavaScript string literal. */
const js = (text: string): string => JSON.stringify(text);

/**
 * The Pub/Sub client's full path. With pnpm or `npx`, its name does not resolve in the user's
 * folder.
 */
const pubsubPath = () => createRequire(import.meta.url).resolve('@google-cloud/pubsub');

/**
 * Chooses the shell command of a Pub/Sub fix: on an emulator, a Node one-liner that runs `call` on
 * the Pub/Sub client, and otherwise the `gcloud` command.
 */
const pubsubAt = (emulator: string | undefined) => (call: string, command: string) =>
  emulator === undefined
    ? command
    : `node -e ${quoted(`const { PubSub } = require(${js(pubsubPath())}); new PubSub().${call}`)}`;

/** The command that seeks a subscription to the time in the variable BACKUP_TIME. */
export const seekCommandFor = (projectId: string, emulator: string | undefined) => (name: string) =>
  pubsubAt(emulator)(
    `subscription(${js(name)}).seek(new Date(process.env.BACKUP_TIME))`,
    gcloudIn(projectId).seekToBackup(name),
  );

/**
 * The shell commands that fix doctor's findings: `gcloud` in the cloud. The emulator has no REST
 * API for `gcloud`, so its fixes call Google's clients, which find the emulator through the shell's
 * environment variables.
 */
export function fixesFor(place: DeploymentLocation) {
  const { projectId, emulators, database } = place;
  const gcloud = gcloudIn(projectId);
  const pubsub = pubsubAt(emulators.pubsub);

  return {
    createTopic: (name: string) => pubsub(`createTopic(${js(name)})`, gcloud.createTopic(name)),

    createSubscription(name: string, topic: string, use: SubscriptionUse = 'subscriber') {
      const { fields, flags } = safeSubscription(use, minimumBackOffSeconds);
      return pubsub(
        `topic(${js(topic)}).createSubscription(${js(name)}, { ${members(fields)} })`,
        gcloud.createSubscription(name, topic, flags),
      );
    },

    removeExpiry: (name: string) =>
      pubsub(
        `subscription(${js(name)}).setMetadata({ ${members(noExpiry.fields)} })`,
        gcloud.updateSubscription(name, noExpiry.flags),
      ),

    deleteSubscription: (name: string) =>
      pubsub(`subscription(${js(name)}).delete()`, gcloud.deleteSubscription(name)),

    /** Sets the retry policy, and the dead-letter policy if `deadLetters` is given. */
    changeSubscription(name: string, deadLetters?: DeadLetterPolicy) {
      const fields = [members(retries.fields)];
      if (deadLetters)
        fields.push(
          `deadLetterPolicy: { deadLetterTopic: ${js(deadLetters.topic)}, maxDeliveryAttempts: ${deadLetters.attempts} }`,
        );
      return pubsub(
        `subscription(${js(name)}).setMetadata({ ${fields.join(', ')} })`,
        gcloud.updateSubscription(name, retries.flags, deadLetters),
      );
    },

    keepDeadLetters: (name: string) =>
      pubsub(
        `subscription(${js(name)}).setMetadata({ deadLetterPolicy: null })`,
        gcloud.clearDeadLetterPolicy(name),
      ),

    ...queueFixesFor(projectId, emulators.tasks),

    grant: gcloud.grant,

    replacePush: gcloud.replacePush,

    showPolicy: gcloud.showPolicy,

    showReleaseLog: () => gcloud.readRecentLog('jsonPayload.message=~"released|refused"'),

    createDatabase: () => gcloud.createDatabase(database),

    startEmulator: () => startEmulatorCommand(place.emulators),

    enable: (service: ServiceName) => gcloud.enableService(names[service].api),

    /** Assumes the service's default port. */
    useEmulator: (service: ServiceName) =>
      `export ${names[service].variable}=127.0.0.1:${emulatorFlags[names[service].flag].default}`,

    login: () => loginCommand,
  };
}

export function queueFixesFor(projectId: string, emulator: string | undefined) {
  const gcloud = gcloudIn(projectId);
  const tasks = (call: string, command: string) => {
    if (emulator === undefined) return command;
    const client = `cloudTasksClient(${js(projectId)}, ${js(emulator)})`;
    return `node --input-type=module -e ${quoted(`import { cloudTasksClient } from "pubsub-toolkit/tasks"; await ${client}.${call}`)}`;
  };

  return {
    createQueue: (name: string) =>
      tasks(
        `createQueue({ parent: ${js(name.slice(0, name.indexOf('/queues/')))}, queue: { name: ${js(name)}, ${members(safeQueue.fields)} } })`,
        gcloud.createQueue(name, safeQueue.flags),
      ),

    removeAttemptLimit: (name: string) => gcloud.updateQueue(name, safeQueue.flags),

    resumeQueue: (name: string) =>
      tasks(`resumeQueue({ name: ${js(name)} })`, gcloud.resumeQueue(name)),
  };
}
