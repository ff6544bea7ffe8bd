import { redriveCommandOf } from '../../../src/cli/redrive/input.ts';
import { readSettings } from '../../../src/runtime/config/settings.ts';
import { lineLog } from '../../../src/runtime/context/log.ts';
import { textOf as errorText } from '../../../src/shared/core/errors.ts';
import { metrics as ownMetrics } from '../../../src/shared/core/metrics.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { delayQueuesIn, deployedIn, isRelease } from './deployables.ts';
import { alignersOf, type Comparison, comparisonsIn, metrics, monitored } from './metrics.ts';
import { blockOf, type Fields, type Rule, textOf, type World } from './world.ts';

/**
 * The filter of an alert, a chart or a log-based metric. The aligner reduces the values of a period
 * to one number.
 */
type Watched = { readonly address: string; readonly filter: string; readonly aligner?: string };

const listOf = (value: unknown): readonly Fields[] => (value ?? []) as readonly Fields[];
const conditionsOf = (world: World, kind: string) =>
  world.all('google_monitoring_alert_policy').flatMap(({ address, values }) =>
    listOf(values.conditions).flatMap((condition) => {
      const of = blockOf(condition, kind);
      return of ? [{ address, of }] : [];
    }),
  );

const thresholds = (world: World): readonly Watched[] =>
  conditionsOf(world, 'condition_threshold').map(({ address, of }) => ({
    address,
    filter: textOf(of.filter),
    aligner: textOf(blockOf(of, 'aggregations')?.per_series_aligner),
  }));

type Chart = {
  readonly filter: string;
  readonly aggregation: { readonly perSeriesAligner: string };
};
/** Every `timeSeriesFilter` in a JSON text, at any depth. */
function chartsIn(json: string): readonly Chart[] {
  const found: Chart[] = [];
  JSON.parse(json, (name, value) => {
    if (name === 'timeSeriesFilter') found.push(value as Chart);
    return value;
  });
  return found;
}
const charts = (world: World): readonly Watched[] =>
  world.all('google_monitoring_dashboard').flatMap(({ address, values }) =>
    chartsIn(textOf(values.dashboard_json)).map(({ filter, aggregation }) => ({
      address,
      filter,
      aligner: aggregation.perSeriesAligner,
    })),
  );

const logs = (world: World): readonly Watched[] => [
  ...conditionsOf(world, 'condition_matched_log').map(({ address, of }) => ({
    address,
    filter: textOf(of.filter),
  })),
  ...world
    .all('google_logging_metric')
    .map(({ address, values }) => ({ address, filter: textOf(values.filter) })),
];

const valuesAt = (comparisons: readonly Comparison[], path: string): readonly string[] =>
  comparisons
    .filter((one) => one.path === path && one.operator === '=')
    .flatMap(({ values }) => values);

/** Reports a filter that does not refer to a deployed resource. */
function unknownResourcesIn(comparisons: readonly Comparison[], world: World): readonly string[] {
  const [type = 'nothing'] = valuesAt(comparisons, 'resource.type');
  const [label, kind = '', member = ''] = monitored[type] ?? [];
  if (!label) return [`${type} is no monitored resource of ours`];
  const names = valuesAt(comparisons, `resource.labels.${label}`);
  if (names.length === 0) return [`no ${label} says which ${type}`];
  return names
    .filter((name) => !world.all(kind).some(({ values }) => values[member] === name))
    .map((name) => `there is no ${type} ${name}`);
}

/** Reports a metric, resource type or aligner with which a filter would yield no number. */
function metricFaults(comparisons: readonly Comparison[], aligner = ''): readonly string[] {
  const [type = 'nothing'] = valuesAt(comparisons, 'metric.type');
  const [resource] = valuesAt(comparisons, 'resource.type');
  const metric = metrics[type];
  if (!metric) return [`${type} is no metric that is built in`];
  return [
    ...(resource === metric.resource
      ? []
      : [`${type} is of ${metric.resource}, not of ${resource}`]),
    ...(alignersOf(metric).includes(aligner) ? [] : [`${aligner} makes no number of ${type}`]),
  ];
}

/** The Cloud Logging entries that a deployable writes for a message, one for each severity. */
function entriesOf(message: string): readonly Fields[] {
  const lines: string[] = [];
  const log = lineLog((line) => lines.push(line), 'debug');
  const fields = message === 'handler failed' ? { attempt: 4 } : {};
  for (const write of [log.debug, log.info, log.warn, log.error]) write(fields, message);
  return lines.map((line) => {
    const { severity, ...jsonPayload } = JSON.parse(line);
    return { severity, jsonPayload };
  });
}

const valueAt = (entry: unknown, path: string): unknown =>
  path.split('.').reduce((value, name) => (value as Fields | undefined)?.[name], entry);

/**
 * Reports a log filter whose fields match no deployable's log format. Does not check that the
 * message text is ever logged.
 */
function logFaults(comparisons: readonly Comparison[]): readonly string[] {
  const own = comparisons.filter(({ path }) => !path.startsWith('resource.'));
  const entries = own.flatMap(({ values }) => values).flatMap(entriesOf);
  const isFound = (entry: Fields) =>
    own.every(({ path, values }) => values.includes(String(valueAt(entry, path))));
  if (own.length === 0 || entries.some(isFound)) return [];
  return [
    `no line that a deployable writes has ${own.map(({ path }) => path).join(' and ')} like that`,
  ];
}

type Faults = (comparisons: readonly Comparison[], one: Watched) => readonly string[];
const faultsIn = (watched: readonly Watched[], faults: Faults): readonly string[] =>
  watched.flatMap((one) => {
    const comparisons = comparisonsIn(one.filter);
    const found = comparisons
      ? faults(comparisons, one)
      : [`its filter cannot be read: ${one.filter}`];
    return found.map((fault) => `${one.address}: ${fault}`);
  });

/** Whether a filter selects audit logs of API calls, which identify resources by full name. */
const isAuditLogFilter = (comparisons: readonly Comparison[]): boolean =>
  valuesAt(comparisons, 'protoPayload.serviceName').length > 0;

const callsOnUnknownResources = (
  comparisons: readonly Comparison[],
  world: World,
): readonly string[] =>
  valuesAt(comparisons, 'protoPayload.resourceName')
    .filter(
      (name) => !world.all('google_cloud_tasks_queue').some(({ values }) => values.id === name),
    )
    .map((name) => `there is no ${name}`);

/** Reports the commands in an alert's text that would not run as written. */
function commandFaults(text: string): readonly string[] {
  const told = Object.fromEntries(
    [...text.matchAll(/(?<=\s)([A-Z_]+)=(?:'([^']*)')?/g)].map(([, name, value]) => [name, value]),
  );
  // The alert's text reads the secret URL with another command, so substitute a valid URL.
  const environment = { ...told, ...('REDIS_URL' in told && { REDIS_URL: 'rediss://10.0.0.1' }) };
  const commands = text.matchAll(/pubsub-toolkit (redrive|dead-letters)([^`\n]*)/g);
  return [...commands].flatMap(([command, name, rest = '']) => {
    const args = rest.split(' ').filter(Boolean);
    try {
      if (name === 'redrive') redriveCommandOf(invocationOf(name, args));
      else invocationOf('dead-letters', args);
      readSettings('redrive', environment);
      return [];
    } catch (error) {
      return [`${command}: ${errorText(error)}`];
    }
  });
}

/**
 * Reports alert texts with the wrong advice for dead letters: `redrive` reaches every subscriber of
 * the topic, whereas a retry reaches only the route that failed.
 */
function deadLetterAdviceFaults(text: string): readonly string[] {
  const [, subscription] = /^(\S+) contains dead letters/.exec(text) ?? [];
  if (subscription === undefined) return [];
  const isSound = subscription.includes('-route-')
    ? /dead-letters import.*dead-letters retry/s.test(text) && !text.includes('redrive')
    : text.includes('All subscribers');
  return isSound ? [] : ['its advice repeats messages in other subscribers, without a warning'];
}

/** The conditions that every queue needs an alert for, each with a check for that alert. */
const queueAlerts = {
  'is paused': (filters: string, queue: Fields) =>
    filters.includes('.PauseQueue"') && filters.includes(`"${textOf(queue.id)}"`),
  'is purged': (filters: string, queue: Fields) =>
    filters.includes('.PurgeQueue"') && filters.includes(`"${textOf(queue.id)}"`),
  'stands still': (filters: string, queue: Fields) =>
    filters.includes('cloudtasks_googleapis_com:queue_task_attempt_count') &&
    filters.includes(textOf(queue.name)),
} as const;

/** The PromQL name prefix of a log-based metric. */
const promqlPrefixOf = (name: string): string =>
  `logging_googleapis_com:user_${name.replaceAll(/\W/g, '_')}_`;

const inPromql = (type: string): string => type.replace('/', ':').replaceAll(/[./]/g, '_');

/** Whether a query uses a metric that `connect` exports, as the library module's queries do. */
const usesServiceMetric = (query: string): boolean =>
  Object.keys(ownMetrics).some((name) => query.includes(`${name.replaceAll('.', '_')}{`));

export const alertRules: readonly Rule[] = [
  {
    name: 'every alert and chart is on a metric that there is, of something that is deployed',
    findings: (world) =>
      faultsIn([...thresholds(world), ...charts(world)], (comparisons, { aligner }) => [
        ...unknownResourcesIn(comparisons, world),
        ...metricFaults(comparisons, aligner),
      ]),
  },
  {
    name: 'every alert is raised by more than its threshold, not by less',
    findings: (world) => [
      ...conditionsOf(world, 'condition_threshold')
        .filter(({ of }) => of.comparison !== 'COMPARISON_GT')
        .map(
          ({ address, of }) =>
            `${address}: comparison is ${textOf(of.comparison)}; it must be COMPARISON_GT`,
        ),
      ...conditionsOf(world, 'condition_prometheus_query_language')
        .filter(({ of }) => !/ > \d+$/.test(textOf(of.query)))
        .map(
          ({ address, of }) =>
            `${address}: the query must end with > and a number: ${textOf(of.query)}`,
        ),
    ],
  },
  {
    name: 'every alert on a share can be raised',
    findings: (world) =>
      conditionsOf(world, 'condition_threshold').flatMap(({ address, of }) =>
        valuesAt(comparisonsIn(textOf(of.filter)) ?? [], 'metric.type')
          .filter((type) => metrics[type]?.value === 'SHARE' && Number(of.threshold_value) >= 1)
          .map(
            (type) =>
              `${address}: threshold_value is ${String(of.threshold_value)}; ${type} ends at 1`,
          ),
      ),
  },
  {
    name: 'where there are alerts, one tells of each memory that fills up',
    findings: (world) => {
      const watched = thresholds(world).map(({ filter }) => comparisonsIn(filter) ?? []);
      if (watched.length === 0) return [];
      return Object.entries(metrics)
        .filter(([, { value }]) => value === 'SHARE')
        .flatMap(([type, { resource }]) => {
          const [label, kind, member = ''] = monitored[resource] ?? [];
          const names = watched
            .filter((comparisons) => valuesAt(comparisons, 'metric.type').includes(type))
            .flatMap((comparisons) => valuesAt(comparisons, `resource.labels.${label}`));
          return world
            .all(kind)
            .filter(({ values }) => !names.includes(textOf(values[member])))
            .map(({ address }) => `${address}: no alert is on its ${type}`);
        });
    },
  },
  {
    name: 'every query is of a log metric that is deployed, or of one that is built in',
    findings: (world) => {
      const names = world
        .all('google_logging_metric')
        .map(({ values }) => promqlPrefixOf(textOf(values.name)));
      return conditionsOf(world, 'condition_prometheus_query_language')
        .filter(
          ({ of }) =>
            !usesServiceMetric(textOf(of.query)) &&
            !names.some((name) => textOf(of.query).includes(name)) &&
            !Object.keys(metrics).some((type) => textOf(of.query).includes(`${inPromql(type)}{`)),
        )
        .map(({ address, of }) => `${address}: there is no such log metric: ${textOf(of.query)}`);
    },
  },
  {
    name: 'every filter of logs finds what the deployables write',
    findings: (world) =>
      faultsIn(logs(world), (comparisons) =>
        isAuditLogFilter(comparisons)
          ? callsOnUnknownResources(comparisons, world)
          : [...unknownResourcesIn(comparisons, world), ...logFaults(comparisons)],
      ),
  },
  {
    name: 'every command that an alert names can be run',
    findings: (world) =>
      world
        .all('google_monitoring_alert_policy')
        .flatMap(({ address, values }) =>
          commandFaults(textOf(blockOf(values, 'documentation')?.content)).map(
            (fault) => `${address}: ${fault}`,
          ),
        ),
  },
  {
    name: 'a dead-letter alert retries on its route alone, or warns that all subscribers receive a redrive',
    findings: (world) =>
      world
        .all('google_monitoring_alert_policy')
        .flatMap(({ address, values }) =>
          deadLetterAdviceFaults(textOf(blockOf(values, 'documentation')?.content)).map(
            (fault) => `${address}: ${fault}`,
          ),
        ),
  },
  {
    name: 'where there are alerts, they tell what happens to a queue, and of tasks that fail where nobody logs it',
    findings: (world) => {
      const watched = [
        ...thresholds(world).map(({ filter }) => filter),
        ...logs(world).map(({ filter }) => filter),
        ...conditionsOf(world, 'condition_prometheus_query_language').map(({ of }) =>
          textOf(of.query),
        ),
      ];
      // The library module alerts only on a service's own gauges, and says so in its README.
      if (watched.every(usesServiceMetric)) return [];
      const isLogged = deployedIn(world).some(isRelease);
      const failing = (queue: Fields) =>
        `queue_id = "${textOf(queue.name)}" AND metric.type = "cloudtasks.googleapis.com/queue/task_attempt_count"`;
      return delayQueuesIn(world).flatMap(({ address, values }) => [
        ...Object.entries(queueAlerts)
          .filter(([, isTold]) => !watched.some((filter) => isTold(filter, values)))
          .map(([what]) => `${address}: no alert tells that it ${what}`),
        ...(isLogged || watched.some((filter) => filter.includes(failing(values)))
          ? []
          : [`${address}: no alert tells that its tasks fail`]),
      ]);
    },
  },
  {
    name: 'every alert tells whom this project has for it',
    findings: (world) => {
      const channels = world
        .there('google_monitoring_notification_channel')
        .map(({ values }) => textOf(values.id));
      return world.all('google_monitoring_alert_policy').flatMap(({ address, values }) => {
        const told = (values.notification_channels ?? []) as readonly string[];
        return channels
          .filter((channel) => !told.includes(channel))
          .map((channel) => `${address}: it does not tell ${channel}`);
      });
    },
  },
];
