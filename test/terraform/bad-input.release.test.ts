import { afterAll, beforeAll, expect, test } from 'vitest';
import { searchSize } from '../support/runner/seed.ts';
import { billingRoute, existingPostgres, projectId } from './cases.ts';
import { sentence } from './deployment.ts';
import { openSimulated, type Simulated } from './simulated.ts';

// A plan reports every failed condition, so each case combines independent mistakes.
// `variables.tftest.hcl` and `rules.tftest.hcl` try each limit and rule alone.

const oldRedis = (version: string) => ({
  what: `${version} and no App Engine location`,
  variables: {
    features: { delay: true },
    dedup_backend: 'redis',
    cache: { version },
    app_engine: { create: false },
  },
  messages: [
    `cache.version is ${version}, and the functions speak RESP3, which came with Redis 6: set it to REDIS_6_X, REDIS_7_0 or REDIS_7_2, or leave it out.`,
    'app_engine.create is false: set app_engine.location',
  ],
});

const mistakes = [
  {
    what: 'variables outside their limits',
    variables: {
      subscription: { ack_deadline_seconds: 601 },
      runtime: 'nodejs24',
      firestore: { name: '(default)' },
      name_prefix: 'abcdefghijklmnop',
      routes: { billing: { ...billingRoute, timeout_seconds: 301 } },
    },
    messages: [
      'subscription.ack_deadline_seconds must be between 10 and 600.',
      'runtime must be nodejs26',
      'routes.billing.timeout_seconds is 301: the timeout must be a whole number from 1 to 300.',
      'firestore.name is (default), which exists or is made by App Engine: set firestore.create = false to use it, or another firestore.name.',
      'name_prefix must have 1-15 lower-case letters, digits and hyphens, start with a letter (not with goog) and not end with a hyphen',
    ],
  },
  {
    what: 'invalid settings of the functions',
    variables: {
      features: { fifo: true, delay: true },
      source_archives: { functions: './nowhere/functions.zip' },
      drained: ['labels'],
      functions: { timeout_seconds: 61 },
      subscription: { ack_deadline_seconds: 60 },
      fifo: { max_delivery_attempts: 99 },
      delay: { mode: 'handler-less' },
      dedup_backend: 'valkey',
      cache: { version: 'REDIS_7_2' },
      settings: {
        dedup: { DEDUP_LEASE_MS: '59999', DEDUP_MODE: 'inbox' },
        fifo: { FIFO_HOLD_MS: '30001', FIFO_EARLY: 'nack', FIFO_ON_POISON: 'divert' },
        delay: { DELAY_LEDGER: 'all' },
      },
    },
    messages: [
      'source_archives.functions: there is no file ./nowhere/functions.zip. Run npm run build to create it in dist/deploy, or set source_archives to another .zip file.',
      'settings.fifo.FIFO_HOLD_MS is "30001"; it must be a whole number from 0 to 30000.',
      'drained contains unknown inputs: labels.',
      'functions.timeout_seconds exceeds subscription.ack_deadline_seconds',
      'settings.dedup.DEDUP_LEASE_MS must be at least 60000',
      'fifo.max_delivery_attempts is 99 and FIFO_EARLY is nack',
      'set settings.fifo.FIFO_LANE_TOPIC',
      'settings.dedup.DEDUP_MODE is inbox',
      'cache.version is REDIS_7_2, which does not match dedup_backend = valkey.',
      'settings.delay.DELAY_LEDGER is all, but handler-less tasks do not check the ledger.',
    ],
  },
  {
    what: 'delayed messages without a ledger entry',
    variables: { features: { delay: true }, settings: { delay: { DELAY_LEDGER: 'ids' } } },
    messages: ['is lost with its task. Remove DELAY_LEDGER'],
  },
  {
    what: 'invalid settings of App Engine delays',
    variables: {
      features: { delay: true },
      source_archives: { appengine: './nowhere/appengine.zip' },
      topics: { final: 'orders', delayed: `projects/${projectId}/topics/orders` },
      queues: { region: 'europe-west3' },
      app_engine: { service: 'release' },
    },
    messages: [
      'source_archives.appengine: there is no file ./nowhere/appengine.zip.',
      'topics.delayed and topics.final are the same topic, projects/my-project-1/topics/orders:',
      'queues.region is europe-west3 and App Engine in europe-west1: a queue whose tasks call App Engine must be in its region. Set queues.region to europe-west1, or leave it out.',
      'app_engine.service is release in an application that this module creates',
    ],
  },
  {
    what: 'invalid settings of Postgres and sinks',
    variables: {
      postgres: {
        ...existingPostgres,
        vpc_connector: `projects/${projectId}/locations/us-east1/connectors/to-sql`,
      },
      firestore: { collection_prefix: 'shop-' },
      dedup_backend: 'redis',
      cache: { two_tier: true },
      sinks: { dedup: 'topic:out', fifo: 'https://orders.example.com/handle' },
      sink_services: { dedup: 'orders', delay: 'orders', fifo: 'orders' },
      settings: {
        dedup: { SINK_AUDIENCE: 'orders', FIFO_EARLY: 'park', DEDUP_MODE: 'once' },
        fifo: { FIFO_HOLD_MS: '1s', FIFO_START_AT: '0', DEDUP_LEASE_MS: '59999' },
      },
    },
    messages: [
      'Both postgres and firestore are set',
      'cache.two_tier puts the cache in front of Firestore, and postgres is set',
      'A VPC connector serves only its own region',
      'sink_services.dedup and sink_services.delay and sink_services.fifo and settings.dedup.SINK_AUDIENCE can be set only',
      ['Remove sinks.fifo, or use it with features.fifo = true.', 'Remove settings.fifo,'],
      // One error lists all invalid settings.
      [
        'settings.dedup.FIFO_EARLY is not a configurable setting of dedup',
        'settings.dedup.DEDUP_MODE is "once"; it must be one of',
        'settings.fifo.FIFO_HOLD_MS is "1s"; it must be a whole number',
        'settings.fifo.FIFO_START_AT is "0"; it must match',
      ],
    ],
  },
  {
    what: 'a long prefix with a release function',
    variables: {
      name_prefix: 'fifteen-letters',
      features: { delay: true },
      delay: { release: 'function' },
    },
    messages: ['with a release function, name_prefix must have 1-14'],
  },
  {
    what: 'delayed messages that fifo does not read',
    variables: { features: { delay: true, dedup: false, fifo: true }, topics: { fifo: 'steps' } },
    messages: ['but fifo reads topics.fifo, so the message would be lost'],
  },
  {
    what: 'inputs that lose or repeat messages',
    variables: {
      features: { fifo: true },
      subscription: { minimum_backoff_seconds: 0 },
      functions: { timeout_seconds: 60 },
      topics: { final: 'ptk-final' },
      sinks: { dedup: billingRoute.url, fifo: billingRoute.url },
    },
    messages: [
      'dedup and fifo both deliver projects/my-project-1/topics/ptk-final to the same sink',
      'a message at the head of its stream may become a dead letter',
      'subscription.minimum_backoff_seconds is 0',
      'The sink of fifo may take 60000 ms, and its request ends after 60 s',
      "ptk-final: topics, sinks or another input names one of this module's own topics",
    ],
  },
  ...searchSize({ usual: ['REDIS_5_0'], search: ['REDIS_4_0', 'REDIS_3_2'] }).map(oldRedis),
];

const connector = `projects/${projectId}/locations/europe-west1/connectors/own`;

/** Inputs that would have no effect, and the names under which the plan reports them. */
const ignored = [
  {
    beside: 'only a route',
    variables: {
      routes: { billing: billingRoute },
      features: { dedup: false, keep_dedup: true, stored_retries: false, route_relay: false },
      topics: { final: 'orders', fifo: 'steps', delayed: 'later' },
      sinks: { dedup: 'topic:one', fifo: 'topic:two' },
      settings: Object.fromEntries(
        ['dedup', 'fifo', 'delay', 'release'].map((name) => [name, { LOG_LEVEL: 'warn' }]),
      ),
      subscription: { ack_deadline_seconds: 60, max_delivery_attempts: 10 },
      functions: { timeout_seconds: 60 },
      dedup_backend: 'redis',
      cache: { create: false, instance: 'keys', two_tier: true, vpc_connector: connector },
      fifo: { max_delivery_attempts: 0, relay_topics: ['audit'] },
      delay: { release: 'function' },
      queues: {
        count: 2,
        draining: 1,
        max_dispatches_per_second: 1,
        max_concurrent_dispatches: 1,
        max_attempts: 5,
      },
      app_engine: { max_instances: 2 },
      firestore: { create: false, location: 'eur3', delete_on_destroy: true },
      alerts: { queue_depth: 1, lateness_seconds: 1, still_queue_days: 1, cache_memory_percent: 1 },
    },
    names: `features.keep_dedup features.stored_retries topics.final topics.fifo topics.delayed
      sinks.dedup sinks.fifo settings.dedup settings.fifo settings.delay settings.release
      subscription.ack_deadline_seconds subscription.max_delivery_attempts functions.timeout_seconds
      dedup_backend cache.instance cache.two_tier cache.vpc_connector fifo.max_delivery_attempts
      fifo.relay_topics delay queues.count queues.draining queues.max_dispatches_per_second
      queues.max_concurrent_dispatches queues.max_attempts app_engine firestore.location
      firestore.delete_on_destroy alerts.queue_depth alerts.lateness_seconds
      alerts.still_queue_days alerts.cache_memory_percent`,
  },
  {
    beside: 'Valkey',
    variables: {
      features: { observability: false },
      dedup_backend: 'valkey',
      cache: { memory_size_gb: 30, tier: 'STANDARD_HA', subnetwork: 'data' },
      firestore: { name: 'keys' },
      queues: { region: 'us-east1' },
      alerts: { failed_requests: 1 },
      notification_channels: [`projects/${projectId}/notificationChannels/1`],
    },
    names: `cache.memory_size_gb cache.tier cache.subnetwork firestore queues.region alerts
      notification_channels`,
  },
  {
    beside: 'Redis',
    variables: {
      features: { stored_retries: true, route_relay: false },
      dedup_backend: 'redis',
      cache: {
        connection_policy: false,
        node_type: 'HIGHMEM_MEDIUM',
        replica_count: 1,
        vpc_connector: connector,
        connector_cidr: '10.7.0.0/28',
      },
    },
    names: `cache.node_type cache.replica_count cache.connector_cidr cache.connection_policy
      features.stored_retries features.route_relay`,
  },
];

let simulated: Simulated;
beforeAll(async () => {
  simulated = await openSimulated({
    name: 'bad input',
    folder: '.',
    variables: { project_id: projectId },
  });
});
afterAll(() => simulated?.close());

test.each(mistakes)(
  'a plan rejects $what, with one error for each mistake',
  async ({ variables, messages }) => {
    const errors = await simulated.withVariables(variables).plan();
    for (const message of messages.flat()) expect.soft(sentence(errors)).toContain(message);
    expect(errors, sentence(errors)).toHaveLength(messages.length);
  },
);

test.each(ignored)(
  'a plan rejects the inputs that have no effect beside $beside',
  async ({ variables, names }) => {
    const errors = sentence(await simulated.withVariables(variables).plan());
    expect(errors.match(/(?<=Remove )[\w.]+(?=( = \w+)?, or use it)/g)?.sort(), errors).toEqual(
      names.split(/\s+/).sort(),
    );
  },
);
