import { codeOf, grpcCode } from '../shared/backends/google/grpc.ts';
import { restAt } from '../shared/backends/google/rest.ts';
import type { Environment } from '../shared/core/options.ts';

/**
 * The resources to create. Topics and subscriptions have short names; other fields follow the REST
 * APIs.
 */
export type Resources = {
  /** Topics in addition to those of the subscriptions. */
  readonly topics?: readonly string[];
  readonly subscriptions: readonly {
    readonly name: string;
    readonly topic: string;
    readonly [field: string]: unknown;
  }[];
  readonly queues: readonly { readonly name: string; readonly purge?: boolean }[];
};

export const localQueue = (project: string, name: string): string =>
  `projects/${project}/locations/local/queues/${name}`;

const retryConfig = { maxAttempts: -1, minBackoff: '0.1s', maxBackoff: '1s' };
const timeoutMs = 60_000;

/** Creates resources on the emulators of `env`, and updates the subscriptions that exist. */
export async function createResources(
  env: Environment,
  { topics = [], subscriptions, queues }: Resources,
): Promise<void> {
  const pubsub = clientOf(env.PUBSUB_EMULATOR_HOST, 'v1');
  const tasks = clientOf(env.CLOUD_TASKS_EMULATOR_HOST, 'v2');
  const project = `projects/${env.GOOGLE_CLOUD_PROJECT}`;
  for (const { name, purge } of queues) {
    const parent = name.slice(0, name.lastIndexOf('/'));
    const isNew = await isCreated(tasks('POST', parent, { name, retryConfig }));
    if (!isNew && purge) await tasks('POST', `${name}:purge`, {});
  }
  for (const topic of new Set([...topics, ...subscriptions.map(({ topic }) => topic)]))
    await isCreated(pubsub('PUT', `${project}/topics/${topic}`, {}));
  for (const { name, topic, ...fields } of subscriptions) {
    const path = `${project}/subscriptions/${name}`;
    const subscription = { ...fields, topic: `${project}/topics/${topic}` };
    if (await isCreated(pubsub('PUT', path, subscription))) continue;
    const { enableMessageOrdering: _, ...mutable } = fields;
    await pubsub('PATCH', path, { subscription, updateMask: Object.keys(mutable).join() });
  }
}

function clientOf(host: string | undefined, version: string) {
  const rest = restAt(`http://${host}`, async () => ({}), timeoutMs);
  return (method: string, path: string, body: object) =>
    rest({ method, path, body, version, retryOn: ['UNAVAILABLE'] });
}

const isCreated = (creating: Promise<unknown>): Promise<boolean> =>
  creating.then(
    () => true,
    (error: unknown) => (codeOf(error) === grpcCode.alreadyExists ? false : Promise.reject(error)),
  );
