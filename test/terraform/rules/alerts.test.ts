import { expect, test } from 'vitest';
import { alertRules } from './alerts.ts';
import { type Applied, createWorld, type Fields } from './world.ts';

const resource = (type: string, values: Fields): Applied => ({
  address: `${type}.a`,
  type,
  values,
});
const channel = 'projects/p/notificationChannels/1';
const policy = (condition: Fields, more: Fields = {}) =>
  resource('google_monitoring_alert_policy', {
    notification_channels: [channel],
    conditions: [condition],
    ...more,
  });

const deployed = [
  resource('google_pubsub_subscription', { name: 'orders' }),
  resource('google_cloudfunctions2_function', { name: 'fifo' }),
  resource('google_app_engine_standard_app_version', { service: 'release' }),
  resource('google_logging_metric', {
    name: 'ptk-lateness',
    filter:
      'resource.type = "gae_app" AND resource.labels.module_id = "release" AND jsonPayload.message = "published"',
  }),
];
const found = (...resources: readonly Applied[]) => {
  const world = createWorld(
    [...deployed, ...resources],
    [{ type: 'google_monitoring_notification_channel', values: { id: channel } }],
  );
  return alertRules
    .flatMap((rule) => rule.findings(world))
    .map((finding) => finding.replace('google_monitoring_alert_policy.a: ', ''));
};

const waiting = 'pubsub.googleapis.com/subscription/num_undelivered_messages';
const onOrders = (metric: string) =>
  `resource.type = "pubsub_subscription" AND resource.labels.subscription_id = "orders" AND metric.type = "${metric}"`;
const threshold = (change: Fields = {}, aligner = 'ALIGN_MAX') => ({
  condition_threshold: [
    {
      filter: onOrders(waiting),
      comparison: 'COMPARISON_GT',
      aggregations: [{ per_series_aligner: aligner }],
      ...change,
    },
  ],
});

test.each<{ what: string; condition: Fields; findings: readonly string[] }>([
  { what: 'a metric of what is deployed', condition: threshold(), findings: [] },
  {
    what: 'an unknown metric',
    condition: threshold({
      filter: onOrders('pubsub.googleapis.com/subscription/num_undelivered_letters'),
    }),
    findings: [
      'pubsub.googleapis.com/subscription/num_undelivered_letters is no metric that is built in',
    ],
  },
  {
    what: 'a metric of another kind of resource',
    condition: threshold({ filter: onOrders('cloudtasks.googleapis.com/queue/depth') }),
    findings: [
      'cloudtasks.googleapis.com/queue/depth is of cloud_tasks_queue, not of pubsub_subscription',
    ],
  },
  {
    what: 'a percentile of a number',
    condition: threshold({}, 'ALIGN_PERCENTILE_99'),
    findings: [`ALIGN_PERCENTILE_99 makes no number of ${waiting}`],
  },
  {
    what: 'a subscription that is not deployed',
    condition: threshold({ filter: onOrders(waiting).replace('orders', 'order') }),
    findings: ['there is no pubsub_subscription order'],
  },
  {
    what: 'every subscription of the project',
    condition: threshold({
      filter: `resource.type = "pubsub_subscription" AND metric.type = "${waiting}"`,
    }),
    findings: ['no subscription_id says which pubsub_subscription'],
  },
  {
    what: 'less than its threshold',
    condition: threshold({ comparison: 'COMPARISON_LT' }),
    findings: ['comparison is COMPARISON_LT; it must be COMPARISON_GT'],
  },
  {
    what: 'an invalid filter',
    condition: threshold({ filter: 'resource.type=pubsub_subscription' }),
    findings: ['its filter cannot be read: resource.type=pubsub_subscription'],
  },
])('an alert on $what', ({ condition, findings }) => {
  expect(found(policy(condition))).toEqual(findings);
});

const ofFifo = 'resource.type = "cloud_run_revision" AND resource.labels.service_name = ("fifo")';
const onLogs = (payload: string) => ({
  condition_matched_log: [{ filter: `${ofFifo} AND ${payload}` }],
});
const nothingLike = (paths: string) => [`no line that a deployable writes has ${paths} like that`];

test.each([
  { payload: 'jsonPayload.message = ("stream blocked" OR "stream diverted")', findings: [] },
  { payload: 'severity = "ERROR" AND jsonPayload.message = "stream blocked"', findings: [] },
  {
    payload: 'severity = "FATAL" AND jsonPayload.message = "stream blocked"',
    findings: nothingLike('severity and jsonPayload.message'),
  },
  { payload: 'jsonPayload.msg = "stream blocked"', findings: nothingLike('jsonPayload.msg') },
  { payload: 'textPayload = "stream blocked"', findings: nothingLike('textPayload') },
])('an alert on lines with $payload', ({ payload, findings }) => {
  expect(found(policy(onLogs(payload)))).toEqual(findings);
});

test('a log metric that matches every line is reported', () => {
  expect(found(resource('google_logging_metric', { name: 'lines', filter: ofFifo }))).toEqual([]);
});

test.each([
  { query: 'sum(logging_googleapis_com:user_ptk_lateness_bucket) > 60', findings: [] },
  {
    query: 'sum(logging_googleapis_com:user_ptk_lateness_bucket) < 60',
    findings: ['the query must end with > and a number'],
  },
  {
    query: 'sum(logging_googleapis_com:user_lateness_bucket) > 60',
    findings: ['there is no such log metric'],
  },
])('an alert on $query', ({ query, findings }) => {
  const expected = findings.map((finding) => `${finding}: ${query}`);
  expect(found(policy({ condition_prometheus_query_language: [{ query }] }))).toEqual(expected);
});

test('a chart of an unknown metric is reported', () => {
  const timeSeriesFilter = {
    filter: onOrders('a.googleapis.com/b'),
    aggregation: { perSeriesAligner: 'ALIGN_MAX' },
  };
  const dashboard = resource('google_monitoring_dashboard', {
    dashboard_json: JSON.stringify({ tiles: [{ timeSeriesFilter }] }),
  });
  expect(found(dashboard)).toEqual([
    'google_monitoring_dashboard.a: a.googleapis.com/b is no metric that is built in',
  ]);
});

test('an alert without a notification channel is reported', () => {
  expect(found(policy(threshold(), { notification_channels: [] }))).toEqual([
    `it does not tell ${channel}`,
  ]);
});

const cache = resource('google_redis_instance', {
  name: 'keys',
  id: 'projects/p/locations/r/instances/keys',
});
const valkey = resource('google_memorystore_instance', {
  name: 'projects/p/locations/r/instances/keys',
  instance_id: 'keys',
});
const memory = 'redis.googleapis.com/stats/memory/usage_ratio';
const onMemory = (
  name: string,
  threshold_value: number,
  type = 'redis_instance',
  metric = memory,
) =>
  policy(
    threshold({
      filter: `resource.type = "${type}" AND resource.labels.instance_id = "${name}" AND metric.type = "${metric}"`,
      threshold_value,
    }),
  );
const valkeyMetric = 'memorystore.googleapis.com/instance/memory/maximum_utilization';

test.each<{ what: string; given: readonly Applied[]; findings: readonly string[] }>([
  {
    what: 'of its full name',
    given: [cache, onMemory('projects/p/locations/r/instances/keys', 0.8)],
    findings: [],
  },
  {
    what: 'of its short name, which Cloud Monitoring does not know',
    given: [cache, onMemory('keys', 0.8)],
    findings: [
      'there is no redis_instance keys',
      `google_redis_instance.a: no alert is on its ${memory}`,
    ],
  },
  {
    what: 'in percent of a share',
    given: [cache, onMemory('projects/p/locations/r/instances/keys', 80)],
    findings: [`threshold_value is 80; ${memory} ends at 1`],
  },
  {
    what: 'that is missing',
    given: [cache, policy(threshold())],
    findings: [`google_redis_instance.a: no alert is on its ${memory}`],
  },
  { what: 'that is not required, because alerts are off', given: [cache], findings: [] },
  {
    what: 'of Valkey, of its short name',
    given: [valkey, onMemory('keys', 0.8, 'memorystore.googleapis.com/Instance', valkeyMetric)],
    findings: [],
  },
  {
    what: 'of Valkey, by the metric of Redis',
    given: [valkey, onMemory('keys', 0.8, 'memorystore.googleapis.com/Instance')],
    findings: [
      `${memory} is of redis_instance, not of memorystore.googleapis.com/Instance`,
      `google_memorystore_instance.a: no alert is on its ${valkeyMetric}`,
    ],
  },
])('a cache with an alert $what', ({ given, findings }) => {
  expect(found(...given)).toEqual(findings);
});

const queue = resource('google_cloud_tasks_queue', {
  name: 'q',
  id: 'projects/p/locations/r/queues/q',
});
const stopped = (
  id: string,
  calls = '"google.cloud.tasks.v2.CloudTasks.PauseQueue" OR "google.cloud.tasks.v2.CloudTasks.PurgeQueue"',
) => ({
  condition_matched_log: [
    {
      filter: `protoPayload.serviceName = "cloudtasks.googleapis.com" AND protoPayload.methodName = (${calls}) AND protoPayload.resourceName = "${id}"`,
    },
  ],
});
const still = {
  condition_prometheus_query_language: [
    {
      query:
        'sum(increase(cloudtasks_googleapis_com:queue_task_attempt_count{queue_id="q"}[3d])) > 0',
    },
  ],
};
const failing = threshold(
  {
    filter:
      'resource.type = "cloud_tasks_queue" AND resource.labels.queue_id = "q" AND metric.type = "cloudtasks.googleapis.com/queue/task_attempt_count"',
  },
  'ALIGN_DELTA',
);
const own = 'projects/p/locations/r/queues/q';

test.each<{ what: string; conditions: readonly Fields[]; findings: readonly string[] }>([
  {
    what: 'on all that can happen to it',
    conditions: [stopped(own), still, failing],
    findings: [],
  },
  {
    what: 'none on a pause',
    conditions: [stopped(own), failing],
    findings: ['no alert tells that it stands still'],
  },
  {
    what: 'none on a purge',
    conditions: [stopped(own, '"google.cloud.tasks.v2.CloudTasks.PauseQueue"'), still, failing],
    findings: ['no alert tells that it is purged'],
  },
  {
    what: 'on the calls of another queue',
    conditions: [stopped('projects/p/locations/r/queues/other'), still],
    findings: [
      'there is no projects/p/locations/r/queues/other',
      'no alert tells that it is paused',
      'no alert tells that it is purged',
    ],
  },
])('a queue with alerts, $what', ({ conditions, findings }) => {
  const told = found(queue, ...conditions.map((condition) => policy(condition)));
  expect(told.map((finding) => finding.replace('google_cloud_tasks_queue.a: ', ''))).toEqual(
    findings,
  );
});

test.each([
  {
    command: 'pubsub-toolkit redrive',
    findings: ['pubsub-toolkit redrive: --as is missing; it must be accept-new or keep-old'],
  },
  {
    command: "export GOOGLE_CLOUD_PROJECT='p'\npubsub-toolkit redrive --subscription dead --list",
    findings: [],
  },
])('an alert that names $command', ({ command, findings }) => {
  expect(found(policy(threshold(), { documentation: [{ content: `Run: \n${command}` }] }))).toEqual(
    findings,
  );
});
