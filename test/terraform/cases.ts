import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { everyApi } from './provider/apis.ts';
import type { Resource } from './provider/cloud.ts';

/** One deployment: a root module and what it is told. */
export type Case = {
  readonly name: string;
  /** Below the tree, with `/`; `.` for its own root. */
  readonly folder: string;
  readonly variables: Readonly<Record<string, unknown>>;
  /** What the project held before. */
  readonly existing?: readonly Resource[];
  /** The kind of address of the Cloud SQL instance that its traffic needs. */
  readonly cloudSql?: 'PRIMARY' | 'PRIVATE';
};

export const projectId = 'my-project-1';
const everyFeature = { dedup: true, delay: true, fifo: true, observability: true };
const existing = (type: string, values: Resource['values']): Resource => ({
  type,
  values: { project: projectId, ...values },
});
/** For what does not enable them itself. */
export const enabledApis: readonly Resource[] = [
  ...everyApi.map((service) => existing('google_project_service', { service })),
];

/** The input `postgres` for the instance and the secret of `hooks/cloud-sql.ts`. */
export const existingPostgres = {
  connection_name: `${projectId}:europe-west1:main`,
  secret: 'database-url',
};
export const existingSecret = existing('google_secret_manager_secret', {
  secret_id: existingPostgres.secret,
});

/** The root with what changes most, and every example. */
export function casesOf(root: string): readonly Case[] {
  const project = { project_id: projectId };
  // One that an example does not have is ignored.
  const exampleVariables = { ...project, ...existingPostgres, alert_email: 'on-call@example.com' };
  const examples = existsSync(join(root, 'examples'))
    ? readdirSync(join(root, 'examples'), { withFileTypes: true })
    : [];
  return [
    { name: 'defaults', folder: '.', variables: project },
    everyFeatureCase,
    redisCase,
    postgresCase,
    {
      ...postgresCase,
      name: 'postgres, with keys in redis',
      variables: { ...postgresCase.variables, dedup_backend: 'redis' },
    },
    handlerLessCase,
    releaseFunctionCase,
    switchingCase('function'),
    switchingCase('app_engine'),
    usedProjectCase,
    shopCase,
    { name: 'valkey', folder: '.', variables: { ...project, dedup_backend: 'valkey' } },
    ...examples
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => ({
        name: `examples/${name}`,
        folder: `examples/${name}`,
        variables: exampleVariables,
        existing: [existingSecret],
      })),
  ];
}

/** What carries the traffic of tier C, and most of the planted faults. */
export const everyFeatureCase: Case = {
  name: 'every feature',
  folder: '.',
  variables: { project_id: projectId, features: everyFeature },
};

/** Carries traffic too: dedup with its keys in a Memorystore. */
export const redisCase: Case = {
  name: 'redis',
  folder: '.',
  variables: { project_id: projectId, dedup_backend: 'redis' },
};

/** Carries traffic too: every feature, on an instance that has only a private address. */
export const postgresCase: Case = {
  name: 'postgres',
  folder: '.',
  variables: {
    project_id: projectId,
    features: everyFeature,
    postgres: {
      ...existingPostgres,
      vpc_connector: `projects/${projectId}/locations/europe-west1/connectors/to-sql`,
    },
  },
  existing: [existingSecret],
  cloudSql: 'PRIVATE',
};

/** Carries traffic too: the release as a function, with the longest names. */
export const releaseFunctionCase: Case = {
  name: 'release function',
  folder: '.',
  variables: {
    project_id: projectId,
    name_prefix: 'fourteen-chars',
    features: { delay: true },
    delay: { release: 'function' },
  },
};

/** Both releases, while the tasks of the other one drain. */
export const switchingCase = (release: 'function' | 'app_engine'): Case => ({
  name: `switching to ${release}`,
  folder: '.',
  variables: {
    project_id: projectId,
    features: { dedup: false, delay: true },
    delay: { release, draining_release: release === 'function' ? 'app_engine' : 'function' },
  },
});

/** Tasks that publish by themselves, to a topic of a message's own choice too. */
export const handlerLessCase: Case = {
  name: 'handler-less',
  folder: '.',
  variables: {
    project_id: projectId,
    features: { dedup: false, delay: true },
    delay: { mode: 'handler-less', target_topics: ['reminders'] },
  },
  existing: [existing('google_pubsub_topic', { name: 'reminders' })],
};

const channel = `projects/${projectId}/notificationChannels/17`;
/**
 * Everything beside what others have: APIs, an application, collections, a topic, and somebody whom
 * alerts tell.
 */
export const usedProjectCase: Case = {
  name: 'a project in use',
  folder: '.',
  variables: {
    project_id: projectId,
    enable_apis: false,
    features: everyFeature,
    topics: { final: 'orders' },
    dedup_backend: 'redis',
    cache: { two_tier: true },
    queues: { count: 2, draining: 1, max_attempts: 10 },
    app_engine: { create: false, location: 'europe-west1' },
    firestore: { collection_prefix: 'shop-' },
    notification_channels: [channel],
  },
  existing: [
    ...enabledApis,
    existing('google_app_engine_application', { location_id: 'europe-west' }),
    existing('google_pubsub_topic', { name: 'orders' }),
    existing('google_monitoring_notification_channel', { id: channel }),
  ],
};

/** `examples/shop/terraform`, with alerts. */
export const shopCase: Case = {
  name: 'shop',
  folder: 'examples/shop',
  variables: {
    project_id: projectId,
    orders_image: 'orders',
    shipping_image: 'shipping',
    orders_postgres: existingPostgres,
    billing_postgres: {
      connection_name: `${projectId}:europe-west1:billing`,
      secret: 'billing-url',
    },
    alerts: { notification_channels: [channel] },
  },
  existing: [
    existingSecret,
    existing('google_secret_manager_secret', { secret_id: 'billing-url' }),
    existing('google_monitoring_notification_channel', { id: channel }),
  ],
  cloudSql: 'PRIMARY',
};
