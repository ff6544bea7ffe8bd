import { afterAll, beforeAll, expect, test } from 'vitest';
import { searchSize } from '../support/runner/seed.ts';
import { billingRoute, existingPostgres, projectId } from './cases.ts';
import { errorsOf, sentence } from './deployment.ts';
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
      'functions.timeout_seconds (61) exceeds subscription.ack_deadline_seconds (60)',
      'DEDUP_LEASE_MS in settings.dedup must be at least 60000',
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
      'DEDUP_LEASE_MS in settings.fifo must be at least 60000',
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
  ...searchSize({ usual: ['REDIS_5_0'], search: ['REDIS_4_0', 'REDIS_3_2'] }).map(oldRedis),
];

const doubtful = [
  {
    what: 'risky retry, memory and sink settings',
    variables: {
      features: { fifo: true, delay: true },
      subscription: { minimum_backoff_seconds: 0 },
      fifo: { max_delivery_attempts: 6 },
      functions: { memory: '256Mi' },
      sinks: { dedup: billingRoute.url, fifo: billingRoute.url },
      delay: { mode: 'handler-less' },
      queues: { max_attempts: 20 },
      cache: { two_tier: true },
    },
    checks: [
      'cache_unused',
      'double_delivery',
      'fifo_head',
      'function_memory',
      'handler_less_attempts',
      'retry_pace',
    ],
  },
  {
    what: 'settings that Valkey ignores',
    variables: { dedup_backend: 'valkey', cache: { memory_size_gb: 10, tier: 'STANDARD_HA' } },
    checks: ['cache_replicas', 'cache_size'],
  },
  {
    what: 'settings that Redis ignores',
    variables: {
      features: { stored_retries: true },
      dedup_backend: 'redis',
      cache: { node_type: 'HIGHMEM_MEDIUM', replica_count: 1, version: 'REDIS_6_X' },
    },
    checks: ['cache_node_type', 'cache_replicas', 'stored_retries'],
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

test.each(doubtful)('a plan warns of $what', async ({ variables, checks }) => {
  const outcome = await simulated.withVariables(variables).terraform.run('plan', '-no-color');
  expect(errorsOf(outcome)).toEqual([]);
  expect(outcome.stdout.match(/(?<=in check ")\w+/g)?.sort()).toEqual(checks);
});
