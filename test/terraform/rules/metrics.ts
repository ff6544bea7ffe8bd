/** The properties of a built-in metric, according to Google's list of metrics. */
export type Metric = {
  /** The monitored resource type that reports the metric. */
  readonly resource: string;
  readonly kind: 'GAUGE' | 'DELTA';
  /** A `SHARE` is a number from 0 to 1. */
  readonly value: 'INT64' | 'SHARE' | 'DISTRIBUTION';
};

/** The built-in metrics that this project uses. For each, a higher value is worse. */
export const metrics: Readonly<Record<string, Metric>> = {
  'appengine.googleapis.com/http/server/response_count': {
    resource: 'gae_app',
    kind: 'DELTA',
    value: 'INT64',
  },
  'cloudtasks.googleapis.com/queue/depth': {
    resource: 'cloud_tasks_queue',
    kind: 'GAUGE',
    value: 'INT64',
  },
  'cloudtasks.googleapis.com/queue/task_attempt_count': {
    resource: 'cloud_tasks_queue',
    kind: 'DELTA',
    value: 'INT64',
  },
  'cloudtasks.googleapis.com/queue/task_attempt_delays': {
    resource: 'cloud_tasks_queue',
    kind: 'DELTA',
    value: 'DISTRIBUTION',
  },
  'memorystore.googleapis.com/instance/memory/maximum_utilization': {
    resource: 'memorystore.googleapis.com/Instance',
    kind: 'GAUGE',
    value: 'SHARE',
  },
  'pubsub.googleapis.com/subscription/num_undelivered_messages': {
    resource: 'pubsub_subscription',
    kind: 'GAUGE',
    value: 'INT64',
  },
  'pubsub.googleapis.com/subscription/oldest_unacked_message_age': {
    resource: 'pubsub_subscription',
    kind: 'GAUGE',
    value: 'INT64',
  },
  'redis.googleapis.com/stats/memory/usage_ratio': {
    resource: 'redis_instance',
    kind: 'GAUGE',
    value: 'SHARE',
  },
  'run.googleapis.com/request_count': {
    resource: 'cloud_run_revision',
    kind: 'DELTA',
    value: 'INT64',
  },
};

/** The aligners that reduce a metric's values in a period to one number. */
export const alignersOf = ({ kind, value }: Metric): readonly string[] => {
  if (value === 'DISTRIBUTION')
    return [
      'ALIGN_PERCENTILE_99',
      'ALIGN_PERCENTILE_95',
      'ALIGN_PERCENTILE_50',
      'ALIGN_PERCENTILE_05',
    ];
  return kind === 'GAUGE'
    ? ['ALIGN_MIN', 'ALIGN_MAX', 'ALIGN_MEAN']
    : ['ALIGN_DELTA', 'ALIGN_RATE'];
};

/**
 * For each monitored resource type: the label that identifies a resource, and the Terraform type
 * and attribute that hold the label's value.
 */
export const monitored: Readonly<
  Record<string, readonly [label: string, type: string, member: string]>
> = {
  cloud_run_revision: ['service_name', 'google_cloudfunctions2_function', 'name'],
  cloud_tasks_queue: ['queue_id', 'google_cloud_tasks_queue', 'name'],
  gae_app: ['module_id', 'google_app_engine_standard_app_version', 'service'],
  'memorystore.googleapis.com/Instance': [
    'instance_id',
    'google_memorystore_instance',
    'instance_id',
  ],
  pubsub_subscription: ['subscription_id', 'google_pubsub_subscription', 'name'],
  // This label holds the full resource name, not the short name.
  redis_instance: ['instance_id', 'google_redis_instance', 'id'],
};

/** One of the comparisons that a filter joins by AND. */
export type Comparison = {
  readonly path: string;
  readonly operator: string;
  readonly values: readonly string[];
};

const comparison =
  /([\w.]+) (=|!=|>=|>|<=|<) ("[^"]*"|\("[^"]*"(?: OR "[^"]*")*\)|\w+)(?: AND |$)/y;

/**
 * Parses a Cloud Monitoring or Cloud Logging filter. Returns `undefined` for syntax that the
 * module's filters do not use.
 */
export function comparisonsIn(filter: string): readonly Comparison[] | undefined {
  const found: Comparison[] = [];
  comparison.lastIndex = 0;
  while (comparison.lastIndex < filter.length) {
    const [, path = '', operator = '', value = ''] = comparison.exec(filter) ?? [];
    if (path === '') return undefined;
    const texts = [...value.matchAll(/"([^"]*)"/g)].map(([, text = '']) => text);
    found.push({ path, operator, values: texts.length > 0 ? texts : [value] });
  }
  return found;
}
