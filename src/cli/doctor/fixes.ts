import {
  createIndexArguments,
  noExpiry,
  safeQueue,
  safeRetries,
  safeSubscription,
} from '../../shared/google/safe-resources.ts';
import { emulatorFlags } from '../command-line/definitions.ts';
import { quoted } from '../command-line/quoted.ts';
import type { Place, ServiceName } from './facts.ts';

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

/** A back-off long enough for a lease to expire: five attempts take two and a half minutes. */
const minimumBackOffSeconds = 10;
const retries = safeRetries(minimumBackOffSeconds);

/** The members of an object, as JavaScript source. */
const members = (fields: object): string => JSON.stringify(fields).slice(1, -1);

/** A JavaScript string literal. */
const js = (text: string): string => JSON.stringify(text);

const gcloudIn =
  (projectId: string) =>
  (...args: readonly string[]) =>
    ['gcloud', ...args, `--project=${quoted(projectId)}`].join(' ');

/** A call of the Pub/Sub client for an emulator, and otherwise `gcloud` with the arguments. */
const pubsubIn =
  (projectId: string, emulator: string | undefined) =>
  (call: string, ...args: readonly string[]) =>
    emulator === undefined
      ? gcloudIn(projectId)('pubsub', ...args)
      : `node -e ${quoted(`const { PubSub } = require("@google-cloud/pubsub"); new PubSub().${call}`)}`;

/** The command that seeks a subscription to the time in the variable BACKUP_TIME. */
export const seekCommandFor = (projectId: string, emulator: string | undefined) => (name: string) =>
  pubsubIn(projectId, emulator)(
    `subscription(${js(name)}).seek(new Date(process.env.BACKUP_TIME))`,
    ...['subscriptions seek', quoted(name), '--time="$BACKUP_TIME"'],
  );

/**
 * The shell commands that fix doctor's findings: `gcloud` in the cloud. The emulator has no REST
 * API for `gcloud`, so its fixes call Google's clients, which find the emulator through the shell's
 * environment variables.
 */
export function fixesFor(place: Place) {
  const { projectId, emulators } = place;
  const gcloud = gcloudIn(projectId);
  const pubsub = pubsubIn(projectId, emulators.pubsub);

  const fieldArguments = (collection: string, field: string) => [
    quoted(field),
    `--collection-group=${quoted(collection)}`,
    `--database=${quoted(place.database)}`,
  ];

  return {
    createTopic: (name: string) =>
      pubsub(`createTopic(${js(name)})`, 'topics create', quoted(name)),

    createSubscription(name: string, topic: string, isForDeadLetters = false) {
      const { fields, flags } = safeSubscription(isForDeadLetters, minimumBackOffSeconds);
      return pubsub(
        `topic(${js(topic)}).createSubscription(${js(name)}, { ${members(fields)} })`,
        ...['subscriptions create', quoted(name), `--topic=${quoted(topic)}`, flags],
      );
    },

    removeExpiry: (name: string) =>
      pubsub(
        `subscription(${js(name)}).setMetadata({ ${members(noExpiry.fields)} })`,
        'subscriptions update',
        quoted(name),
        noExpiry.flags,
      ),

    deleteSubscription: (name: string) =>
      pubsub(`subscription(${js(name)}).delete()`, 'subscriptions delete', quoted(name)),

    /** Sets the retry policy, and the dead-letter policy if `deadLetters` is given. */
    changeSubscription(
      name: string,
      deadLetters?: { readonly topic: string; readonly attempts: number },
    ) {
      const [fields, flags] = [[members(retries.fields)], [retries.flags]];
      if (deadLetters) {
        const { topic, attempts } = deadLetters;
        fields.push(
          `deadLetterPolicy: { deadLetterTopic: ${js(topic)}, maxDeliveryAttempts: ${attempts} }`,
        );
        flags.push(`--dead-letter-topic=${quoted(topic)}`, `--max-delivery-attempts=${attempts}`);
      }
      return pubsub(
        `subscription(${js(name)}).setMetadata({ ${fields.join(', ')} })`,
        'subscriptions update',
        quoted(name),
        ...flags,
      );
    },

    keepDeadLetters: (name: string) =>
      pubsub(
        `subscription(${js(name)}).setMetadata({ deadLetterPolicy: null })`,
        ...['subscriptions update', quoted(name), '--clear-dead-letter-policy'],
      ),

    ...queueFixesFor(projectId, emulators.tasks),

    createIndex: (collection: string, fields: readonly string[]) =>
      gcloud(createIndexArguments(quoted(place.database), { table: quoted(collection), fields })),

    enableTtl: (collection: string, field: string) =>
      gcloud('firestore fields ttls update', ...fieldArguments(collection, field), '--enable-ttl'),

    /** With no orders, it exempts the field from indexing. */
    indexField: (collection: string, field: string, orders: readonly string[]) =>
      gcloud(
        ...['firestore indexes fields update', ...fieldArguments(collection, field)],
        ...(orders.length === 0
          ? ['--disable-indexes']
          : orders.map((order) => `--index=order=${order.toLowerCase()}`)),
      ),

    /** @param on a full resource name or the email of a service account; by default the project */
    grant(role: string, account: string, on = '') {
      const binding = `--member=${quoted(`serviceAccount:${account}`)} --role=roles/${role}`;
      const [, kind = ''] = /\/(topics|subscriptions|queues)\/[^/]+$/.exec(on) ?? [];
      if (on === '')
        return `gcloud projects add-iam-policy-binding ${quoted(projectId)} ${binding}`;
      const group =
        kind === '' ? 'iam service-accounts' : `${kind === 'queues' ? 'tasks' : 'pubsub'} ${kind}`;
      return gcloud(group, 'add-iam-policy-binding', quoted(on), binding);
    },

    changePush: (name: string, endpoint: string, ...flags: readonly string[]) =>
      gcloud(
        'pubsub subscriptions update',
        quoted(name),
        `--push-endpoint=${quoted(endpoint)}`,
        ...flags,
      ),

    showPolicy: (kind: 'topics' | 'subscriptions', name: string) =>
      gcloud('pubsub', kind, 'get-iam-policy', quoted(name)),

    showReleaseLog: () =>
      gcloud('logging read', quoted('jsonPayload.message=~"released|refused"'), '--freshness=10m'),

    restartWithIndexes() {
      // The index file has no collection prefix; without the file the emulator requires no index.
      const file =
        place.prefix === ''
          ? ` --firestore-indexes ${quoted(`${place.folder}/terraform/firestore.indexes.json`)}`
          : '';
      return `curl -sS -X POST ${quoted(`http://${emulators.firestore}/shutdown`)} && ${startEmulator(place)}${file}`;
    },

    createDatabase: () =>
      gcloud(`firestore databases create --database=${quoted(place.database)} --location=nam5`),

    startEmulator: () => startEmulator(place),

    enable: (service: ServiceName) => gcloud(`services enable ${names[service].api}`),

    /** Assumes the service's default port. */
    useEmulator: (service: ServiceName) =>
      `export ${names[service].variable}=127.0.0.1:${emulatorFlags[names[service].flag].default}`,

    login: () => 'gcloud auth application-default login',
  };
}

export function queueFixesFor(projectId: string, emulator: string | undefined) {
  const gcloud = gcloudIn(projectId);
  const tasks = (call: string, ...args: readonly string[]) => {
    if (emulator === undefined) return gcloud('tasks', ...args);
    const client = `cloudTasksClient(${js(projectId)}, ${js(emulator)})`;
    return `node --input-type=module -e ${quoted(`import { cloudTasksClient } from "pubsub-toolkit/tasks"; await ${client}.${call}`)}`;
  };

  return {
    createQueue: (name: string) =>
      tasks(
        `createQueue({ parent: ${js(name.slice(0, name.indexOf('/queues/')))}, queue: { name: ${js(name)}, ${members(safeQueue.fields)} } })`,
        ...['queues create', quoted(name), safeQueue.flags],
      ),

    removeAttemptLimit: (name: string) =>
      gcloud('tasks queues update', quoted(name), safeQueue.flags),

    resumeQueue: (name: string) =>
      tasks(`resumeQueue({ name: ${js(name)} })`, 'queues resume', quoted(name)),
  };
}

/** Uses the ports that the environment variables name. */
function startEmulator({ emulators }: Place): string {
  const flags = Object.entries(emulators).map(
    ([service, address]) =>
      `--${names[service as ServiceName].flag} ${address.slice(address.lastIndexOf(':') + 1)}`,
  );
  return ['npx pubsub-toolkit emulator', ...flags].join(' ');
}
