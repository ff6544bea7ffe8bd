import { rules } from './all.ts';
import { type Applied, createWorld, type Fields, type World } from './world.ts';

const project = 'projects/p';
const uri = 'https://fifo.run.app';
const account = (name: string) => `${name}@p.iam.gserviceaccount.com`;
const agent = 'serviceAccount:service-12@gcp-sa-pubsub.iam.gserviceaccount.com';
const member = (name: string) => `serviceAccount:${account(name)}`;
const worker = member('worker');
const never = [{ ttl: '' }];
const oidc = [{ service_account_email: account('invoker'), audience: uri }];
const publisher = 'roles/pubsub.publisher';
const queue = `${project}/locations/europe-west1/queues/q`;
const index = (collection: string, ...fields: readonly string[]): Fields => ({
  collection,
  fields: [
    ...fields.map((field_path) => ({ field_path, order: 'ASCENDING' })),
    { field_path: '__name__', order: 'ASCENDING' },
  ],
});
const ending = (collection: string): Fields => ({ collection, ttl_config: [{ state: 'ACTIVE' }] });
const buildOf = (entry_point: string): Fields => ({
  entry_point,
  service_account: `${project}/serviceAccounts/${account('builder')}`,
});
const readsBuckets = (name: string, prefix: string): Fields => ({
  role: 'roles/storage.objectViewer',
  member: member(name),
  condition: [{ expression: `resource.name.startsWith("projects/_/buckets/${prefix}")` }],
});
const defaultAccount = 'serviceAccount:p@appspot.gserviceaccount.com';
const stages = (builder: string): Fields => ({
  role: 'roles/storage.admin',
  member: builder,
  bucket: 'staging.p.appspot.com',
});
const usesDatabase = (name: string): Fields => ({
  role: 'roles/datastore.user',
  member: member(name),
  condition: [{ expression: `resource.name == "${project}/databases/ptk"` }],
});
const job = (path: string): Fields => ({
  name: path,
  schedule: '* * * * *',
  http_target: [{ uri: `${uri}/${path}`, oidc_token: oidc }],
});

/**
 * The applied resources of a fifo function, and of a delay function with its App Engine service.
 * They satisfy every rule.
 */
export const validResources = {
  'google_pubsub_topic.orders': {
    id: `${project}/topics/orders`,
    message_retention_duration: null,
  },
  'google_pubsub_topic.out': { id: `${project}/topics/out` },
  'google_pubsub_topic.dead': { id: `${project}/topics/dead` },
  'google_pubsub_subscription.orders': {
    id: `${project}/subscriptions/orders`,
    topic: `${project}/topics/orders`,
    ack_deadline_seconds: 60,
    message_retention_duration: '604800s',
    enable_message_ordering: true,
    expiration_policy: never,
    push_config: [{ push_endpoint: uri, oidc_token: oidc }],
    dead_letter_policy: [
      { dead_letter_topic: `${project}/topics/dead`, max_delivery_attempts: 100 },
    ],
    retry_policy: [{ minimum_backoff: '1s', maximum_backoff: '60s' }],
  },
  'google_pubsub_subscription.later': {
    id: `${project}/subscriptions/later`,
    topic: `${project}/topics/orders`,
    ack_deadline_seconds: 60,
    expiration_policy: never,
    push_config: [
      {
        push_endpoint: 'https://delay.run.app',
        oidc_token: [
          { service_account_email: account('invoker'), audience: 'https://delay.run.app' },
        ],
      },
    ],
  },
  'google_pubsub_subscription.dead': {
    id: `${project}/subscriptions/dead`,
    topic: `${project}/topics/dead`,
    message_retention_duration: '2678400s',
    expiration_policy: never,
  },
  'google_service_account_iam_member.push_tokens': {
    service_account_id: `${project}/serviceAccounts/${account('invoker')}`,
    role: 'roles/iam.serviceAccountTokenCreator',
    member: agent,
  },
  'google_pubsub_topic_iam_member.agent': { topic: 'dead', role: publisher, member: agent },
  'google_pubsub_topic_iam_member.dead': { topic: 'dead', role: publisher, member: worker },
  'google_pubsub_topic_iam_member.out': {
    topic: `${project}/topics/out`,
    role: publisher,
    member: worker,
  },
  'google_pubsub_topic_iam_member.enqueuer': {
    topic: 'out',
    role: publisher,
    member: member('enqueuer'),
  },
  'google_pubsub_topic_iam_member.release': {
    topic: 'out',
    role: publisher,
    member: member('release'),
  },
  'google_pubsub_subscription_iam_member.viewer': {
    subscription: 'later',
    role: 'roles/pubsub.viewer',
    member: member('enqueuer'),
  },
  'google_pubsub_subscription_iam_member.agent': {
    subscription: 'orders',
    role: 'roles/pubsub.subscriber',
    member: agent,
  },
  'google_cloudfunctions2_function.fifo': {
    name: 'ptk-fifo',
    build_config: [buildOf('fifo')],
    service_config: [
      {
        uri,
        timeout_seconds: 60,
        available_memory: '512M',
        service_account_email: account('worker'),
        environment_variables: {
          GOOGLE_CLOUD_PROJECT: 'p',
          FIRESTORE_DATABASE: 'ptk',
          CONSUMER: 'fifo',
          SINK: 'topic:out',
          DEAD_LETTER_TOPIC: `${project}/topics/dead`,
          DEDUP_TTL_SECONDS: '3369600',
        },
      },
    ],
  },
  'google_cloudfunctions2_function.delay': {
    name: 'ptk-delay',
    build_config: [buildOf('delay')],
    service_config: [
      {
        uri: 'https://delay.run.app',
        timeout_seconds: 60,
        available_memory: '512M',
        service_account_email: account('enqueuer'),
        environment_variables: {
          GOOGLE_CLOUD_PROJECT: 'p',
          FIRESTORE_DATABASE: 'ptk',
          TASK_QUEUES: queue,
          FINAL_TOPIC: `${project}/topics/out`,
        },
      },
    ],
  },
  'google_app_engine_standard_app_version.release': {
    service: 'release',
    project: 'p',
    service_account: account('release'),
    env_variables: {
      FIRESTORE_DATABASE: 'ptk',
      TASK_QUEUES: queue,
      FINAL_TOPIC: `${project}/topics/out`,
    },
    automatic_scaling: [
      { max_concurrent_requests: 10, standard_scheduler_settings: [{ max_instances: 10 }] },
    ],
  },
  'google_service_account.release': { id: `${project}/serviceAccounts/${account('release')}` },
  'google_app_engine_application.main': { location_id: 'europe-west' },
  'google_cloud_tasks_queue.main': {
    id: queue,
    location: 'europe-west1',
    rate_limits: [{ max_concurrent_dispatches: 100 }],
    retry_config: [{ max_attempts: -1, max_retry_duration: '0s' }],
  },
  'google_cloud_tasks_queue_iam_member.main': {
    name: 'q',
    role: 'roles/cloudtasks.enqueuer',
    member: member('enqueuer'),
  },
  'google_cloud_tasks_queue_iam_member.release': {
    name: 'q',
    role: 'roles/cloudtasks.enqueuer',
    member: member('release'),
  },
  'google_cloud_tasks_queue_iam_member.deleter': {
    name: 'q',
    role: 'roles/cloudtasks.taskDeleter',
    member: member('enqueuer'),
  },
  'google_cloud_run_v2_service_iam_member.fifo': {
    name: 'ptk-fifo',
    role: 'roles/run.invoker',
    member: member('invoker'),
  },
  'google_cloud_run_v2_service_iam_member.delay': {
    name: 'ptk-delay',
    role: 'roles/run.invoker',
    member: member('invoker'),
  },
  'google_project_iam_member.state': usesDatabase('worker'),
  'google_project_iam_member.ledger': usesDatabase('enqueuer'),
  'google_project_iam_member.due': usesDatabase('release'),
  'google_project_iam_member.enqueuer': {
    role: 'roles/appengine.appViewer',
    member: member('enqueuer'),
  },
  'google_project_iam_member.release': {
    role: 'roles/appengine.appViewer',
    member: member('release'),
  },
  'google_project_iam_member.sources': readsBuckets('builder', 'gcf-v2-sources-'),
  'google_storage_bucket_iam_member.release': stages(member('release')),
  'google_storage_bucket_iam_member.default': stages(defaultAccount),
  'google_project_iam_member.release_image': {
    role: 'roles/artifactregistry.writer',
    member: member('release'),
  },
  'google_project_iam_member.default_image': {
    role: 'roles/artifactregistry.writer',
    member: defaultAccount,
  },
  'google_project_iam_member.release_log': {
    role: 'roles/logging.logWriter',
    member: member('release'),
  },
  'google_project_iam_member.default_log': {
    role: 'roles/logging.logWriter',
    member: defaultAccount,
  },
  'google_cloud_scheduler_job.sweep': job('sweep'),
  'google_cloud_scheduler_job.relay': job('relay'),
  'google_firestore_database.main': { id: `${project}/databases/ptk` },
  'google_firestore_field.dedup': ending('ptk-dedup'),
  'google_firestore_field.duplicates': ending('ptk-duplicates'),
  'google_firestore_field.outbox': ending('ptk-outbox'),
  'google_firestore_field.delays': ending('ptk-delays'),
  'google_firestore_field.payloads': ending('ptk-payloads'),
  'google_firestore_field.dead_letters': ending('ptk-dead-letters'),
  'google_firestore_field.services': ending('ptk-services'),
  'google_firestore_field.lateness': ending('ptk-lateness'),
  'google_firestore_index.a': index('ptk-outbox', 'state', 'stream', 'nextAttemptAt'),
  'google_firestore_index.b': index('ptk-outbox', 'state', 'stream', 'epoch', 'seq'),
  'google_firestore_index.c': index('ptk-parked', 'consumer', 'dueAt'),
  'google_firestore_index.delays': index('ptk-delays', 'state', 'shard', 'dueAt'),
  'google_firestore_index.d': index('ptk-parked', 'consumer', 'stream', 'epoch', 'seq'),
  'google_firestore_index.failures': index('ptk-dedup', 'state', 'failure.name', 'failure.code'),
  'google_firestore_index.runs': index('ptk-dedup', 'state', 'renewedAt'),
  'google_firestore_index.retrying': index(
    'ptk-dedup',
    'state',
    'retrying.shard',
    'retrying.untilAt',
  ),
  'google_firestore_index.retrying_of': index(
    'ptk-dedup',
    'retrying.consumer',
    'state',
    'retrying.shard',
    'retrying.untilAt',
  ),
  'google_firestore_index.targets': index('ptk-delays', 'state', 'target'),
  'google_redis_instance.main': { redis_configs: { 'maxmemory-policy': 'noeviction' } },
  'google_storage_bucket_object.code': { name: `code-${'a'.repeat(64)}.zip` },
} as const satisfies Readonly<Record<string, Fields>>;

export type Address = keyof typeof validResources;

export type Changes = Readonly<Partial<Record<Address, Fields | null>>>;

/**
 * The valid deployment with changes. `null` removes a resource, and `undefined` unsets an
 * attribute.
 */
export function worldWith(changes: Changes = {}, more: readonly Applied[] = []): World {
  const resources = Object.entries(validResources).flatMap(([address, values]): Applied[] => {
    const change = changes[address as Address];
    return change === null
      ? []
      : [
          {
            address,
            type: address.slice(0, address.indexOf('.')),
            values: { ...values, ...change },
          },
        ];
  });
  return createWorld([...resources, ...more]);
}

/** The findings of all rules for the valid deployment with these changes. */
export const findingsWith = (changes: Changes, more: readonly Applied[] = []): readonly string[] =>
  rules.flatMap((rule) => rule.findings(worldWith(changes, more)));

type Service = { readonly environment_variables: Fields };
/** Changes a function's environment variables. `undefined` removes a variable. */
export function withEnvironment(
  name: 'delay' | 'fifo',
  variables: Fields,
  more: Fields = {},
): Changes {
  const [service] = validResources[`google_cloudfunctions2_function.${name}`]
    .service_config as readonly [Service];
  const given = Object.entries({ ...service.environment_variables, ...variables }).filter(
    ([, value]) => value !== undefined,
  );
  const changed = { ...service, ...more, environment_variables: Object.fromEntries(given) };
  return { [`google_cloudfunctions2_function.${name}`]: { service_config: [changed] } };
}
