import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { everyApi } from './provider/apis.ts';
import type { Resource } from './provider/cloud.ts';
import { treeOfRepository } from './workspace.ts';

/** One deployment: a root module and its variables. */
export type Case = {
  readonly name: string;
  /** The root module's folder, relative to the tree and with `/` separators; `.` for the top. */
  readonly folder: string;
  readonly variables: Readonly<Record<string, unknown>>;
  /** The resources that exist in the project before the apply. */
  readonly existing?: readonly Resource[];
  /**
   * If set, the test that sends messages through this deployment starts a fake Cloud SQL instance
   * with this type of IP address.
   */
  readonly cloudSql?: 'PRIMARY' | 'PRIVATE';
};

export const projectId = 'my-project-1';
const everyFeature = { dedup: true, delay: true, fifo: true, observability: true };
const existing = (type: string, values: Resource['values']): Resource => ({
  type,
  values: { project: projectId, ...values },
});
/** Already enabled APIs, for configurations that do not enable the APIs themselves. */
export const enabledApis: readonly Resource[] = [
  ...everyApi.map((service) => existing('google_project_service', { service })),
];

/**
 * The value of the Terraform variable `postgres` that selects the fake Cloud SQL instance and
 * secret of `hooks/cloud-sql.ts`.
 */
export const existingPostgres = {
  connection_name: `${projectId}:europe-west1:main`,
  secret: 'database-url',
};
export const existingSecret = existing('google_secret_manager_secret', {
  secret_id: existingPostgres.secret,
});

/**
 * A deployment with every feature on. Tests send messages through it, and use it to detect most of
 * the deliberate mistakes in `planted/`.
 */
export const everyFeatureCase: Case = {
  name: 'every feature',
  folder: '.',
  variables: { project_id: projectId, features: everyFeature },
};

/**
 * The dedup function, with its keys in Memorystore. Tests also send messages through this
 * deployment.
 */
export const redisCase: Case = {
  name: 'redis',
  folder: '.',
  variables: { project_id: projectId, dedup_backend: 'redis' },
};

/**
 * Every feature, on a Cloud SQL instance that has only a private address. Tests send messages
 * through this deployment.
 */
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

/**
 * Uses the databases, and the kind of service for publishing delayed messages, that
 * `everyFeatureCase` does not use.
 */
export const postgresAndRedisCase: Case = {
  ...postgresCase,
  name: 'postgres, redis and the release function',
  variables: { ...postgresCase.variables, dedup_backend: 'redis', delay: { release: 'function' } },
};

/**
 * Delayed messages are published by a function instead of App Engine, and all names have the
 * maximum length. Tests send messages through this deployment.
 */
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

/**
 * A deployment that is switching the service that publishes delayed messages between App Engine and
 * a function. Both exist until the old service's tasks have run.
 */
const switchingCase = (release: 'function' | 'app_engine'): Case => ({
  name: `switching to ${release}`,
  folder: '.',
  variables: {
    project_id: projectId,
    features: { dedup: false, delay: true },
    delay: { release, draining_release: release === 'function' ? 'app_engine' : 'function' },
  },
});

/**
 * Tasks that publish directly to Pub/Sub, with an additional target topic and an existing database.
 */
export const handlerLessCase: Case = {
  name: 'handler-less',
  folder: '.',
  variables: {
    project_id: projectId,
    features: { dedup: false, delay: true },
    delay: { mode: 'handler-less', target_topics: ['reminders'] },
    firestore: { create: false },
  },
  existing: [
    existing('google_pubsub_topic', { name: 'reminders' }),
    existing('google_firestore_database', {
      name: 'pubsub-toolkit',
      location_id: 'europe-west1',
      type: 'FIRESTORE_NATIVE',
    }),
  ],
};

const channel = `projects/${projectId}/notificationChannels/17`;
/**
 * Every feature, in a project that already has APIs, an App Engine application, collections, a
 * topic and a notification channel.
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
    subscription: { retain_acked_messages: true, retention_seconds: 2_678_400 },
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

export const billingRoute = { topic: 'orders', url: 'https://billing.example.com/events' };
/** A route name that is too long to fit in the id of the service account that invokes the route. */
export const longRouteName = 'customer-reminders';
/** Routes on a new and an existing topic, with the delay function. */
export const routesCase: Case = {
  name: 'routes',
  folder: '.',
  variables: {
    project_id: projectId,
    postgres: existingPostgres,
    features: { delay: true },
    topics: { final: 'orders' },
    routes: {
      billing: billingRoute,
      [longRouteName]: {
        topic: 'customers',
        create_topic: false,
        url: 'https://mail.example.com',
        filter: 'attributes.kind = "paid"',
        concurrency: 50,
        rate_per_second: 10,
        timeout_seconds: 300,
        settings: { ERROR_DETAILS: 'on' },
      },
    },
  },
  existing: [existingSecret, existing('google_pubsub_topic', { name: 'customers' })],
};

/** Two routes beside the delay function, without App Engine. */
export const routesAndReleaseFunctionCase: Case = {
  name: 'routes and the release function',
  folder: '.',
  variables: {
    project_id: projectId,
    features: { delay: true, observability: false },
    delay: { release: 'function' },
    topics: { final: 'orders' },
    routes: { billing: billingRoute, refunds: { ...billingRoute, topic: 'refunds' } },
  },
};

/** `examples/shop/terraform`, with alerts. */
export const shopCase: Case = {
  name: 'shop',
  folder: 'examples/shop',
  variables: {
    project_id: projectId,
    orders_image: 'orders',
    billing_image: 'billing',
    shipping_image: 'shipping',
    payment_api_url: 'https://payments.example.com',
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

/** `examples/pipeline/terraform`, with this store for the keys of the dedup function. */
export const pipelineCase = (dedup: 'firestore' | 'redis'): Case => ({
  name: `pipeline-${dedup}`,
  folder: 'examples/pipeline',
  variables: { project_id: projectId, dedup },
});

export const valkeyExampleCase: Case = {
  name: 'valkey',
  folder: 'examples/dedup-redis',
  variables: { project_id: projectId, engine: 'valkey' },
};

/** The root module, with the variables that change the most resources. */
export const rootCases: readonly Case[] = [
  { name: 'defaults', folder: '.', variables: { project_id: projectId } },
  everyFeatureCase,
  redisCase,
  postgresCase,
  postgresAndRedisCase,
  handlerLessCase,
  releaseFunctionCase,
  switchingCase('function'),
  switchingCase('app_engine'),
  usedProjectCase,
  routesCase,
  { name: 'valkey', folder: '.', variables: { project_id: projectId, dedup_backend: 'valkey' } },
];

/** The shop, the pipeline, `verify:cloud` and every folder of `terraform/examples`. */
export const exampleCases: readonly Case[] = [
  shopCase,
  pipelineCase('firestore'),
  pipelineCase('redis'),
  { name: 'verify-cloud', folder: 'examples/verify-cloud', variables: { project_id: projectId } },
  ...readdirSync(join(treeOfRepository, 'examples'), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => ({
      name: `examples/${name}`,
      folder: `examples/${name}`,
      // An example ignores the variables that it does not declare.
      variables: { project_id: projectId, ...existingPostgres, alert_email: 'on-call@example.com' },
      existing: [existingSecret],
    })),
];
