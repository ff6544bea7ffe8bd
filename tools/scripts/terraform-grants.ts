/**
 * The description of an IAM grant in `terraform/`. The role is read from the Terraform code, and
 * `member` must equal the expression there.
 */
export type Grant = {
  /**
   * The folder and resource address, such as `modules/delay
   * google_cloud_tasks_queue_iam_member.enqueuer`. The folder `.` is the root module.
   */
  readonly at: string;
  readonly member: string;
  readonly who: string;
  readonly which: string;
  readonly why: string;
};

const deployable = `\${google_service_account.deployable[each.key].member}`;
const builder = `\${google_service_account.builder.member}`;
const appEngineBuilders = {
  member: `\${each.value}`,
  who: 'release on App Engine, PROJECT@appspot',
};
const service = { member: `\${local.member}`, who: 'NAME-service' };
const sharing = { ...service, who: 'NAME-service, with `release`' };
const pubsubAgent = { member: `\${local.pubsub_agent}`, who: 'Pub/Sub service agent' };

/** Who may do what, and why: the table of `terraform/README.md`. */
export const grants: readonly Grant[] = [
  {
    at: 'modules/functions google_cloud_run_v2_service_iam_member.invoker',
    member: `\${google_service_account.invoker.member}`,
    who: 'PREFIX-FUNCTION-invoker',
    which: 'of the function',
    why: 'its subscription, its schedules or its tasks call as this account; nobody else may call',
  },
  {
    at: '. google_pubsub_topic_iam_member.publisher',
    member: `\${each.value.member}`,
    who: 'each deployable',
    which:
      'that it publishes to: sink, final, targets, diversion, probe, and for the relays of fifo and routes all their sources and the delayed topic (for routes, only with `features.route_relay`)',
    why: 'to pass messages on',
  },
  {
    at: '. google_cloud_run_v2_service_iam_member.sink',
    member: deployable,
    who: 'routes, dedup, fifo',
    which: "in a route's `service` or in `sink_services`",
    why: 'to call a private sink',
  },
  {
    at: 'modules/subscription google_pubsub_topic_iam_member.dead_letter_publisher',
    member: `\${each.value}`,
    who: 'each deployable',
    which: 'for its dead letters; release and delay share one',
    why: 'to publish dead letters',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.dead_letter_subscriber',
    member: `\${each.value}`,
    who: 'each function with a schedule',
    which: 'that keeps its dead letters',
    why: 'to ack the dead letters that were retried or discarded, which ends their alert',
  },
  {
    at: 'modules/subscription google_pubsub_topic_iam_member.dead_letter_agent',
    member: `\${var.pubsub_agent}`,
    who: 'Pub/Sub service agent',
    which: 'for dead letters',
    why: 'to forward messages that exceed the delivery limit; without it forwarding fails silently',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.agent',
    member: `\${var.pubsub_agent}`,
    who: 'Pub/Sub service agent',
    which: 'with dead letters',
    why: 'to ack what it forwarded',
  },
  {
    at: '. google_service_account_iam_member.push_tokens',
    ...pubsubAgent,
    which: 'PREFIX-FUNCTION-invoker',
    why: 'to sign the tokens of pushes; an agent that is created on request, or before April 2021, may not by default',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.viewer',
    member: `\${each.value}`,
    who: 'routes, dedup, fifo, delay',
    which: '(its own)',
    why: 'delay reads the topic name to prevent loops; the others read its policies, retention and push endpoint',
  },
  {
    at: '. google_cloud_tasks_queue_iam_member.retries',
    member: `\${google_service_account.deployable[each.key].member}`,
    who: 'routes; dedup and fifo with stored retries',
    which: '(its own)',
    why: 'to create the tasks that wake it for a retry',
  },
  {
    at: '. google_cloud_tasks_queue_iam_member.retries_viewer',
    member: deployable,
    who: 'routes; dedup and fifo with stored retries',
    which: '(its own)',
    why: 'to check that it exists',
  },
  {
    at: '. google_service_account_iam_member.retries',
    member: `\${google_service_account.deployable[each.key].member}`,
    who: 'routes; dedup and fifo with stored retries',
    which: '(its invoker)',
    why: 'those tasks carry a token of that account',
  },
  {
    at: '. google_project_iam_member.datastore_user',
    member: deployable,
    who: 'each deployable that keeps something in Firestore',
    which: 'with a condition that limits it to the database',
    why: 'keys, cursors, ledger, outbox; Firestore has no narrower scope',
  },
  {
    at: 'modules/postgres google_project_iam_member.client',
    member: `\${each.value}`,
    who: 'each deployable that keeps something in Postgres',
    which: 'of the instance, with a condition that limits it to that instance',
    why: 'to connect to Cloud SQL',
  },
  {
    at: 'modules/postgres google_secret_manager_secret_iam_member.reader',
    member: `\${each.value}`,
    who: 'each deployable that keeps something in Postgres',
    which: '(only `postgres.secret`)',
    why: 'to read the URL of the database',
  },
  {
    at: '. google_secret_manager_secret_iam_member.reader',
    member: `\${google_service_account.deployable["dedup"].member}`,
    who: 'dedup',
    which: 'of the cache: its URL with the password, its certificate',
    why: 'to reach the cache',
  },
  {
    at: 'modules/delay google_cloud_tasks_queue_iam_member.enqueuer',
    member: `\${each.value.member}`,
    who: 'delay, release',
    which: '(all in this deployment)',
    why: 'to create tasks, including the follow-up tasks of a long delay',
  },
  {
    at: 'modules/delay google_cloud_tasks_queue_iam_member.deleter',
    member: `\${var.enqueuer}`,
    who: 'delay',
    which: '(all in this deployment)',
    why: 'to delete the task of a message that was replaced',
  },
  {
    at: 'modules/delay google_service_account_iam_member.enqueuer',
    member: `\${var.enqueuer}`,
    who: 'delay, unless all tasks call App Engine',
    which: 'PREFIX-release-invoker; if handler-less, PREFIX-release',
    why: 'its tasks carry a token of that account',
  },
  {
    at: 'modules/delay google_service_account_iam_member.release',
    member: `\${var.release.member}`,
    who: 'release, with a release function',
    which: 'PREFIX-release-invoker',
    why: 'follow-up tasks of recurrences and long delays carry its token',
  },
  {
    at: 'modules/delay google_project_iam_member.app_engine_viewer',
    member: `\${each.value}`,
    who: 'delay, release',
    which: '',
    why: 'required to create App Engine tasks; App Engine has no narrower scope',
  },
  {
    at: 'modules/delay google_storage_bucket_iam_member.build_archive',
    ...appEngineBuilders,
    which: 'of the archives',
    why: 'to build the App Engine version; Google does not document which of the two accounts does',
  },
  {
    at: 'modules/delay google_storage_bucket_iam_member.build_staging',
    ...appEngineBuilders,
    which: 'staging.PROJECT.appspot.com',
    why: "the same build; Cloud Build refuses an account that cannot read the bucket's settings and write to it",
  },
  {
    at: 'modules/delay google_project_iam_member.build_image',
    ...appEngineBuilders,
    which: '',
    why: 'the same build, into a repository that App Engine makes',
  },
  {
    at: 'modules/delay google_project_iam_member.build_log',
    ...appEngineBuilders,
    which: '',
    why: 'the log of the same build; logs have no narrower scope',
  },
  {
    at: 'modules/sources google_storage_bucket_iam_member.builder',
    member: builder,
    who: 'PREFIX-builder',
    which: 'of the archives',
    why: 'to build the functions',
  },
  {
    at: 'modules/sources google_project_iam_member.builder_source',
    member: builder,
    who: 'PREFIX-builder',
    which: 'on the condition that it is a bucket gcf-v2-sources-…',
    why: 'Cloud Functions copies each archive there; the bucket is its own and may not exist yet',
  },
  {
    at: 'modules/sources google_artifact_registry_repository_iam_member.builder',
    member: builder,
    who: 'PREFIX-builder',
    which: 'of the images',
    why: 'to store images',
  },
  {
    at: 'modules/sources google_project_iam_member.builder_log',
    member: builder,
    who: 'PREFIX-builder',
    which: '',
    why: 'the log of the build; logs have no narrower scope',
  },
];

/** The table of `terraform/modules/library/README.md`. */
export const libraryGrants: readonly Grant[] = [
  {
    at: 'modules/library google_project_iam_member.datastore_user',
    ...service,
    who: 'NAME-service, without `postgres`',
    which: 'with a condition that limits it to the database',
    why: 'keys, streams, outbox, delayed messages, dead letters',
  },
  {
    at: 'modules/library google_project_iam_member.metric_writer',
    ...service,
    who: 'NAME-service, with `alerts`',
    which: '',
    why: 'to export the metrics that the alerts query',
  },
  {
    at: 'modules/library google_project_iam_member.metric_quota',
    ...service,
    who: 'NAME-service, with `alerts`',
    which: '',
    why: "to use the project's quota at Google's OTLP endpoint",
  },
  {
    at: 'modules/postgres google_project_iam_member.client',
    member: `\${each.value}`,
    who: 'NAME-service, with `postgres`',
    which: 'of the instance, with a condition that limits it to that instance',
    why: 'to connect to Cloud SQL',
  },
  {
    at: 'modules/postgres google_secret_manager_secret_iam_member.reader',
    member: `\${each.value}`,
    who: 'NAME-service, with `postgres`',
    which: '(only `postgres.secret`)',
    why: 'to read the URL of the database',
  },
  {
    at: 'modules/library google_pubsub_topic_iam_member.publisher',
    ...service,
    which: 'in `topics` with `publish`; dead letters; probe',
    why: 'to publish',
  },
  {
    at: 'modules/library google_pubsub_topic_iam_member.viewer',
    ...service,
    which: '(the same ones)',
    why: 'to check that it exists before a message is numbered or delayed for it, and to learn its schema',
  },
  {
    at: 'modules/library google_pubsub_schema_iam_member.viewer',
    ...service,
    which: 'in `schemas`',
    why: 'to read its revisions, and check a message before it is stored',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.subscriber',
    ...service,
    member: `\${each.value}`,
    which: 'that it pulls; probe',
    why: 'to pull and acknowledge',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.viewer',
    ...service,
    member: `\${each.value}`,
    which: 'in `subscriptions`; probe',
    why: 'its retention sets the lifetime of keys, and its push endpoint is where tasks wake the service',
  },
  {
    at: 'modules/delay google_cloud_tasks_queue_iam_member.enqueuer',
    ...service,
    member: `\${each.value.member}`,
    which: '(its own)',
    why: 'to create tasks',
  },
  {
    at: 'modules/delay google_cloud_tasks_queue_iam_member.deleter',
    ...service,
    member: `\${var.enqueuer}`,
    which: '(its own)',
    why: 'to delete the task of a cancelled or replaced message',
  },
  {
    at: 'modules/delay google_cloud_tasks_queue_iam_member.viewer',
    ...service,
    member: `\${var.enqueuer}`,
    which: '(its own)',
    why: 'to check that it exists',
  },
  {
    at: 'modules/delay google_service_account_iam_member.enqueuer',
    ...service,
    member: `\${var.enqueuer}`,
    which: 'NAME-invoker',
    why: 'its tasks carry a token of that account',
  },
  {
    at: 'modules/library google_cloud_run_v2_service_iam_member.invoker',
    member: `serviceAccount:\${local.invoker}`,
    who: 'NAME-invoker',
    which: '`endpoint.cloud_run`',
    why: 'pushes, tasks and the schedule call as this account',
  },
  {
    at: 'modules/library google_service_account_iam_member.push_tokens',
    ...pubsubAgent,
    which: 'NAME-invoker, if a subscription pushes',
    why: 'to sign the tokens of pushes; an agent that is created on request, or before April 2021, may not by default',
  },
  {
    at: 'modules/library google_pubsub_topic_iam_member.dead_letter_agent',
    ...pubsubAgent,
    which: 'for dead letters, if a subscription has `max_delivery_attempts`',
    why: 'to forward messages that exceed the delivery limit',
  },
  {
    at: 'modules/subscription google_pubsub_subscription_iam_member.agent',
    ...pubsubAgent,
    member: `\${var.pubsub_agent}`,
    which: 'with `max_delivery_attempts`',
    why: 'to acknowledge what it forwarded',
  },
  {
    at: 'modules/library google_pubsub_topic_iam_member.release',
    member: `serviceAccount:\${var.release.account}`,
    who: 'the account of `release`',
    which: 'in `topics` with `publish`; probe',
    why: 'to publish what is due',
  },
  {
    at: 'modules/library google_cloud_tasks_queue_iam_member.enqueuer',
    ...sharing,
    which: 'of the release',
    why: 'as on a queue of its own',
  },
  {
    at: 'modules/library google_cloud_tasks_queue_iam_member.deleter',
    ...sharing,
    which: 'of the release',
    why: 'the same',
  },
  {
    at: 'modules/library google_cloud_tasks_queue_iam_member.viewer',
    ...sharing,
    which: 'of the release',
    why: 'the same',
  },
  {
    at: 'modules/library google_service_account_iam_member.task_tokens',
    ...sharing,
    which: 'that calls a release function; NAME-invoker, if a subscription pushes',
    why: 'its tasks carry their tokens',
  },
  {
    at: 'modules/library google_project_iam_member.app_engine_viewer',
    ...sharing,
    which: 'if the release is on App Engine',
    why: 'to create tasks that call App Engine',
  },
];
