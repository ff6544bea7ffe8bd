import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PubSub } from '@google-cloud/pubsub';
import { releaseService } from '../../../functions/release.ts';
import type { CheckResult } from '../../../src/cli/doctor/facts.ts';
import type { Step } from '../../../src/cli/doctor/live-steps.ts';
import { runCli } from '../../../src/cli/program.ts';
import type {
  FieldOverride,
  IndexDefinitions,
} from '../../../src/emulator/firestore/index-definitions.ts';
import type { Grant } from '../../../src/emulator/iam/grants.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { httpHandlerOf } from '../../../src/runtime/context/http.ts';
import { createTaskCalls } from '../../../src/runtime/delays/task-calls.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

export const projectId = 'shop-project';
const project = `projects/${projectId}`;
export const topic = (name: string) => `${project}/topics/${name}`;
export const subscription = (name: string) => `${project}/subscriptions/${name}`;
export const account = (name: string) => `${name}@${projectId}.iam.gserviceaccount.com`;
export const accountResource = (name: string) => `${project}/serviceAccounts/${account(name)}`;
const location = `${project}/locations/europe-west1`;
export const queue = `${location}/queues/later`;
export const pushConfig = {
  pushEndpoint: 'http://127.0.0.1:1/pubsub',
  oidcToken: { serviceAccountEmail: account('push'), audience: 'https://shop.example.com' },
};

export const shippedIndexes: Required<IndexDefinitions> = JSON.parse(
  readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
);
export const withoutOverride = (group: string, path: string): IndexDefinitions => ({
  ...shippedIndexes,
  fieldOverrides: shippedIndexes.fieldOverrides.filter(
    (one: FieldOverride) => one.collectionGroup !== group || one.fieldPath !== path,
  ),
});

const grant = (role: string, ...resources: string[]): Grant[] =>
  resources.map((on) => ({ role: `roles/${role}`, on }));
const topics = ['orders', 'letters', 'shop-probe'];

/** The roles that docs/deploying.md and terraform/README.md list for `doctor --live`. */
export const documentedGrants: readonly Grant[] = [
  ...grant(
    'datastore.user',
    `${project}/databases/pubsub-toolkit`,
    `${project}/databases/(default)`,
  ),
  ...grant('pubsub.publisher', ...topics.map(topic)),
  ...grant('pubsub.subscriber', subscription('billing'), subscription('shop-probe')),
  ...grant(
    'pubsub.viewer',
    ...topics.map(topic),
    ...['billing', 'shipping', 'shop-probe'].map(subscription),
  ),
  ...['enqueuer', 'taskDeleter', 'viewer'].flatMap((role) => grant(`cloudtasks.${role}`, queue)),
  ...grant('iam.serviceAccountUser', accountResource('tasks'), accountResource('push')),
];
const releaseGrants = [
  ...grant('datastore.user', project),
  ...grant('pubsub.publisher', ...topics.map(topic)),
  ...grant('cloudtasks.enqueuer', queue),
  ...grant('iam.serviceAccountUser', accountResource('tasks')),
];

export type Deployment = Awaited<ReturnType<typeof deploy>>;
export type Report = Required<CheckResult> & {
  readonly code: number;
  readonly steps: readonly Step[];
};

export type Mistakes = {
  readonly indexes?: IndexDefinitions;
  /** A grant to withhold from the service, given as the role and the end of the resource's name. */
  readonly serviceLacks?: readonly [role: string, on: string];
  readonly releaseLacks?: readonly [role: string, on: string];
  readonly serviceHas?: readonly Grant[];
  readonly releaseVariables?: Readonly<Record<string, string>>;
  readonly variables?: Readonly<Record<string, string>>;
  readonly isOnAppEngine?: boolean;
};

const without = (grants: readonly Grant[], [role, on]: readonly [string, string] = ['', '']) =>
  grants.filter((one) => one.role !== `roles/${role}` || !one.on?.endsWith(on));

/**
 * Creates a service's resources on a separate emulator that enforces IAM. The real release service,
 * which publishes delayed messages, runs under its own account.
 */
export async function deploy(
  onFinished: (close: () => Promise<void>) => void,
  mistakes: Mistakes = {},
) {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { indexes, isOnAppEngine } = mistakes;
  const emulator = await startEmulator({
    strict: true,
    firestore: { indexes },
    ...(isOnAppEngine && { appEngineUrl: url }),
  });
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  const target = isOnAppEngine
    ? { RELEASE_SERVICE: 'release' }
    : { RELEASE_URL: url, RELEASE_ACCOUNT: account('tasks') };
  const shared = {
    GOOGLE_CLOUD_PROJECT: projectId,
    FIRESTORE_DATABASE: 'pubsub-toolkit',
    DEAD_LETTER_TOPIC: 'letters',
    TASK_QUEUES: queue,
    ...target,
  };
  const releaser = await emulator.account(
    account('release'),
    without(releaseGrants, mistakes.releaseLacks),
  );
  const ofRelease = {
    ...releaser.env,
    ...shared,
    FINAL_TOPIC: 'orders',
    PROBE_TIMEOUT_MS: '60000',
    ...mistakes.releaseVariables,
  };
  const release = openRuntime(configOf('appengine', ofRelease), { log: silentLog });
  onFinished(async () => {
    server.closeAllConnections();
    await Promise.all([
      once(server.close(), 'close'),
      release.close(),
      pubsub.close(),
      tasks.close(),
    ]);
    await emulator.close();
  });

  await Promise.all(topics.map((name) => pubsub.createTopic(name)));
  const lasting = { expirationPolicy: {}, retryPolicy: { minimumBackoff: { seconds: 1 } } };
  await Promise.all([
    ...['letters', 'shop-probe'].map((name) => pubsub.createSubscription(name, name, lasting)),
    pubsub.createSubscription('orders', 'billing', lasting),
    pubsub.createSubscription('orders', 'shipping', { ...lasting, pushConfig }),
    tasks.createQueue({
      parent: location,
      queue: { name: queue, retryConfig: { maxAttempts: -1, minBackoff: { nanos: 1e8 } } },
    }),
  ]);
  // This release service records no lateness statistics, so it leaves only data that `doctor` can
  // remove.
  await releaseService(release);
  const listener = httpHandlerOf(createTaskCalls(await release.delays.taskCalls()), {
    log: silentLog,
    logText: '',
    answerText: '',
  });
  const ofItsStart = emulator.firestore.storedBytes();
  const calls: string[] = [];
  server.on('request', (request, response) => {
    calls.push(request.url ?? '');
    if (request.url === '/tasks/release') void listener(request, response);
    else response.writeHead(404).end();
  });

  const grants = [
    ...without(documentedGrants, mistakes.serviceLacks),
    ...(mistakes.serviceHas ?? []),
  ];
  const service = await emulator.account(account('shop'), grants);
  const push = { PUSH_ACCOUNT: account('push'), PUSH_AUDIENCE: pushConfig.oidcToken.audience };
  const variables = { ...shared, ...push, PROBE_TOPIC: topic('shop-probe'), ...mistakes.variables };
  const args = [
    'doctor',
    '--live',
    '--topic',
    'orders',
    '--subscription',
    'billing',
    '--subscription',
    'shipping',
    '--timeout',
    '100s',
  ];
  return {
    emulator,
    pubsub,
    tasks,
    server,
    url,
    calls,
    variables,
    args,
    env: { ...service.env, ...variables },

    async doctor(more: Readonly<Record<string, string>> = {}): Promise<Report> {
      const lines: string[] = [];
      const code = await runCli(
        [...args, '--json'],
        { ...service.env, ...variables, ...more },
        (line) => void lines.push(line),
      );
      return { code, ...JSON.parse(lines.join()).doctor };
    },

    /**
     * The collections with new documents, tasks, undelivered messages, and temporary topics and
     * subscriptions.
     */
    async leftovers(): Promise<string[]> {
      const [waiting] = await tasks.listTasks({ parent: queue }).catch(() => [[]]);
      const [[allTopics], [allSubscriptions]] = await Promise.all([
        pubsub.getTopics(),
        pubsub.getSubscriptions(),
      ]);
      return [
        ...Object.entries(emulator.firestore.storedBytes()).flatMap(([collection, bytes]) =>
          bytes === ofItsStart[collection] ? [] : collection,
        ),
        ...waiting.map(({ name }) => `${name}`),
        ...[...allTopics, ...allSubscriptions]
          .map(({ name }) => name)
          .filter((name) => name.includes('ptk-doctor')),
        ...allSubscriptions
          .map(({ name }) => name)
          .filter((name) => emulator.pubsub.backlog(name) > 0),
      ];
    },
  };
}
