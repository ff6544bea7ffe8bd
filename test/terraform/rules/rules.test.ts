import { describe, expect, test } from 'vitest';
import { type Changes, findingsWith, validResources, withEnvironment } from './valid-deployment.ts';
import { type Fields, worldOf } from './world.ts';

const orders = validResources['google_pubsub_subscription.orders'];
const [fifoService] = validResources['google_cloudfunctions2_function.fifo'].service_config;
const [sweepTarget] = validResources['google_cloud_scheduler_job.sweep'].http_target as readonly [
  Fields,
];

const subscription = (change: Fields): Changes => ({ 'google_pubsub_subscription.orders': change });
const deadLetters = (max_delivery_attempts: number) => ({
  dead_letter_policy: [{ ...orders.dead_letter_policy[0], max_delivery_attempts }],
});
const service = (change: Fields): Changes => ({
  'google_cloudfunctions2_function.fifo': { service_config: [{ ...fifoService, ...change }] },
});
const environment = (variables: Fields) => withEnvironment('fifo', variables);

/**
 * Each case has a change to a valid deployment, and the single finding that it must cause. A case
 * without a finding tests the valid side of a limit.
 */
const cases: (readonly [what: string, changes: Changes, finding?: string])[] = [
  [
    'no grant to publish dead letters',
    { 'google_pubsub_topic_iam_member.agent': null },
    'the Pub/Sub agent has no roles/pubsub.publisher on projects/p/topics/dead',
  ],
  [
    'a grant to publish to another topic',
    { 'google_pubsub_topic_iam_member.agent': { topic: 'orders' } },
    'has no roles/pubsub.publisher on projects/p/topics/dead',
  ],
  [
    'a grant to a person',
    { 'google_pubsub_topic_iam_member.agent': { member: 'user:a@b.c' } },
    'has no roles/pubsub.publisher on projects/p/topics/dead',
  ],
  [
    'no grant to ack',
    { 'google_pubsub_subscription_iam_member.agent': null },
    'the Pub/Sub agent has no roles/pubsub.subscriber on it',
  ],
  [
    'no subscription of dead letters',
    { 'google_pubsub_subscription.dead': { topic: 'projects/p/topics/out' } },
    'projects/p/topics/dead has no subscription',
  ],
  [
    'dead letters of six days',
    { 'google_pubsub_subscription.dead': { message_retention_duration: '604799s' } },
    'no subscription keeps messages for 604800s or more',
  ],
  [
    'dead letters of a week',
    { 'google_pubsub_subscription.dead': { message_retention_duration: '604800s' } },
  ],
  [
    'a subscription that expires',
    { 'google_pubsub_subscription.dead': { expiration_policy: [{ ttl: '2678400s' }] } },
    'it is deleted after 31 idle days',
  ],
  [
    'no ordering',
    subscription({ enable_message_ordering: false }),
    'enable_message_ordering must be true',
  ],
  [
    'a deadline below the timeout',
    subscription({ ack_deadline_seconds: 59 }),
    'ack_deadline_seconds is 59; google_cloudfunctions2_function.fifo may run for 60 s',
  ],
  [
    'a lease below the deadline',
    environment({ DEDUP_LEASE_MS: '59999' }),
    'leaseMs is 59999; it must be at least 60000',
  ],
  ['a lease as long as the deadline', environment({ DEDUP_LEASE_MS: '60000' })],
  [
    'keys that end a second too soon',
    environment({ DEDUP_TTL_SECONDS: '3369599' }),
    'DEDUP_TTL_SECONDS is 3369599; retention, dead-letter retention and a day are 3369600',
  ],
  ['acked messages that the keys outlive', subscription({ retain_acked_messages: true })],
  [
    'acked messages that are retained for longer than the keys allow',
    subscription({ retain_acked_messages: true, message_retention_duration: '604801s' }),
    'retention, dead-letter retention and a day are 3369601',
  ],
  ['no dedup, so no keys', environment({ DEDUP_TTL_SECONDS: '60', DEDUP_MODE: 'off' })],
  [
    '99 attempts for nacked messages',
    {
      ...subscription({ ...deadLetters(99), enable_message_ordering: false }),
      ...environment({ FIFO_EARLY: 'nack' }),
    },
    'allow 100 attempts, or set early to park',
  ],
  [
    '100 attempts for nacked messages',
    {
      ...subscription({ ...deadLetters(100), enable_message_ordering: false }),
      ...environment({ FIFO_EARLY: 'nack' }),
    },
  ],
  ['5 attempts for parked messages', subscription(deadLetters(5))],
  [
    'a call without a token',
    subscription({ push_config: [{ push_endpoint: fifoService.uri }] }),
    'it calls ptk-fifo without oidc_token',
  ],
  [
    'a wrong audience',
    {
      'google_cloud_scheduler_job.sweep': {
        http_target: [
          {
            ...sweepTarget,
            oidc_token: [
              { service_account_email: 'invoker@p.iam.gserviceaccount.com', audience: 'https://a' },
            ],
          },
        ],
      },
    },
    'the audience is https://a; ptk-fifo takes https://fifo.run.app',
  ],
  [
    'no invoker',
    { 'google_cloud_run_v2_service_iam_member.delay': null },
    'invoker@p.iam.gserviceaccount.com has no roles/run.invoker on ptk-delay',
  ],
  [
    'the default account',
    service({ service_account_email: '12-compute@developer.gserviceaccount.com' }),
    "it runs as the project's default account",
  ],
  [
    'an account shared by two deployables',
    {
      'google_app_engine_standard_app_version.release': {
        service_account: 'enqueuer@p.iam.gserviceaccount.com',
      },
    },
    'it shares enqueuer@p.iam.gserviceaccount.com with google_cloudfunctions2_function.delay',
  ],
  [
    'an editor',
    { 'google_project_iam_member.state': { role: 'roles/editor' } },
    'roles/editor on the project',
  ],
  [
    'a publisher of every topic',
    { 'google_project_iam_member.state': { role: 'roles/pubsub.publisher' } },
    'roles/pubsub.publisher can be granted on the one resource',
  ],
  [
    'every database',
    { 'google_project_iam_member.state': { condition: [] } },
    'roles/datastore.user needs a condition',
  ],
  [
    'a builder of functions that cannot read them',
    { 'google_project_iam_member.sources': null },
    'builder@p.iam.gserviceaccount.com has no roles/storage.objectViewer on the buckets gcf-v2-sources-',
  ],
  [
    'a builder of App Engine that may only read the staged objects',
    { 'google_storage_bucket_iam_member.release': { role: 'roles/storage.objectViewer' } },
    'release@p.iam.gserviceaccount.com has no roles/storage.admin on staging.p.appspot.com',
  ],
  [
    'a default account of App Engine that cannot store the image',
    { 'google_project_iam_member.default_image': null },
    'p@appspot.gserviceaccount.com has no roles/artifactregistry.writer',
  ],
  [
    'a reader of every bucket',
    { 'google_project_iam_member.sources': { condition: [] } },
    'roles/storage.objectViewer can be granted on the one resource',
  ],
  [
    'a function of less memory than large messages take',
    service({ available_memory: '476Mi' }),
    'available_memory is 476Mi; large messages take up to 500 MB',
  ],
  ['a function of just as much memory as it takes', service({ available_memory: '500M' })],
  ['a name that nobody reads', environment({ SINKS: 'a' }), 'fifo reads no SINKS'],
  [
    'an option of another deployable',
    withEnvironment('delay', { FIFO_LEASE_MS: '60000' }),
    'delay reads no FIFO_LEASE_MS',
  ],
  ['no consumer', environment({ CONSUMER: undefined }), 'CONSUMER is not set; fifo needs it'],
  [
    'an option out of its range',
    environment({ FIFO_LEASE_MS: '99' }),
    'FIFO_LEASE_MS is "99"; it must be a whole number from 100 to 3600000',
  ],
  [
    'a queue outside the region of App Engine',
    { 'google_cloud_tasks_queue.main': { location: 'europe-west3' } },
    'it is in europe-west3; App Engine is in europe-west1',
  ],
  [
    'a queue that limits attempts',
    {
      'google_cloud_tasks_queue.main': {
        retry_config: [{ max_attempts: 100, max_retry_duration: '0s' }],
      },
    },
    'max_attempts is 100; it must be -1',
  ],
  [
    'a queue that limits the retry duration',
    {
      'google_cloud_tasks_queue.main': {
        retry_config: [{ max_attempts: -1, max_retry_duration: '3600s' }],
      },
    },
    'max_retry_duration is 3600s; it must be "0s"',
  ],
  [
    'a cache that evicts',
    { 'google_redis_instance.main': { redis_configs: {} } },
    'maxmemory-policy must be noeviction',
  ],
  [
    'code under a fixed name',
    { 'google_storage_bucket_object.code': { name: 'code.zip' } },
    'its name must hold a hash of the content',
  ],
  [
    'no sweep',
    { 'google_cloud_scheduler_job.sweep': null },
    'no Cloud Scheduler job posts to /sweep',
  ],
  [
    'a sweep once an hour',
    { 'google_cloud_scheduler_job.sweep': { schedule: '0 * * * *' } },
    'google_cloud_scheduler_job.sweep: schedule is 0 * * * *; it must be * * * * *',
  ],
  [
    'no index',
    { 'google_firestore_index.c': null },
    'no google_firestore_index for ptk-parked: consumer ASCENDING, dueAt ASCENDING',
  ],
  [
    'no TTL policy',
    { 'google_firestore_field.dedup': null },
    'no google_firestore_field with ttl_config for ptk-dedup',
  ],
  [
    'payloads without a TTL policy',
    { 'google_firestore_field.payloads': { ttl_config: [] } },
    'no google_firestore_field with ttl_config for ptk-payloads',
  ],
];

describe('the rules', () => {
  test('accept a valid deployment', () => {
    expect(findingsWith({})).toEqual([]);
  });

  test.each(cases.map(([what, changes, finding]) => ({ what, changes, finding })))(
    '$what',
    ({ changes, finding }) => {
      const found = findingsWith(changes);
      if (finding === undefined) expect(found).toEqual([]);
      else expect(found).toContainEqual(expect.stringContaining(finding));
    },
  );

  test('report a function without a push subscription', () => {
    expect(findingsWith({ 'google_pubsub_subscription.later': null })).toContain(
      'google_cloudfunctions2_function.delay: nothing pushes to it',
    );
  });

  test('report an index that no query needs', () => {
    const values = { collection: 'ptk-dedup', fields: [{ field_path: 'a', order: 'ASCENDING' }] };
    const index = { address: 'google_firestore_index.e', type: 'google_firestore_index', values };
    expect(findingsWith({}, [index])).toEqual([
      'no query needs the google_firestore_index for ptk-dedup: a ASCENDING',
    ]);
  });
});

test('a state is read through its modules, without data sources', () => {
  const resource = (mode: string, address: string) => ({
    mode,
    address,
    type: 'google_pubsub_topic',
    values: { id: address },
  });
  const world = worldOf({
    values: {
      root_module: {
        resources: [resource('data', 'a')],
        child_modules: [{ resources: [resource('managed', 'b')] }],
      },
    },
  });
  expect(world.all('google_pubsub_topic').map(({ address }) => address)).toEqual(['b']);
  expect(worldOf({}).all('google_pubsub_topic')).toEqual([]);
});
