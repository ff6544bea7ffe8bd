import { describe, expect, test } from 'vitest';
import {
  consumerNameWarning,
  type Deployable,
  readEnvironment,
  readSettings,
} from '../../../src/runtime/config/settings.ts';

const queue = 'projects/p/locations/l/queues/q';
const dedup = { GOOGLE_CLOUD_PROJECT: 'p', CONSUMER: 'c', SINK: 'topic:out' };
const delay = { GOOGLE_CLOUD_PROJECT: 'p', TASK_QUEUES: queue, FINAL_TOPIC: 'final' };
const release = { ...delay, RELEASE_ACCOUNT: 'caller@p.iam.gserviceaccount.com' };
const route = { ...dedup, SUBSCRIPTION: 's', TASK_QUEUES: queue };
const needed = { dedup, fifo: dedup, route, delay, appengine: delay, release } satisfies Record<
  Deployable,
  object
>;
const invalid = (reason: RegExp) =>
  expect.objectContaining({ code: 'INVALID_SETTINGS', message: expect.stringMatching(reason) });

/** The error message with which the settings are rejected, or `taken` if they are valid. */
function refusal(deployable: Deployable, environment: Record<string, string>): string {
  try {
    readSettings(deployable, environment);
  } catch (error) {
    return (error as Error).message;
  }
  return 'taken';
}

describe('readSettings', () => {
  test.each(Object.entries(needed) as [Deployable, Record<string, string>][])(
    '%s starts with its required variables, and fails if any is missing',
    (deployable, environment) => {
      expect(readSettings(deployable, environment)).toMatchObject(environment);
      for (const name of Object.keys(environment)) {
        const { [name]: _, ...less } = environment;
        expect(() => readSettings(deployable, less)).toThrow(
          invalid(new RegExp(`^${name} is not set; ${deployable} needs it`)),
        );
        expect(() => readSettings(deployable, { ...less, [name]: '' })).toThrow(
          invalid(new RegExp(`^${name} is not set`)),
        );
      }
    },
  );

  test('applies defaults to unset variables', () => {
    expect(readSettings('dedup', dedup)).toEqual({
      ...dedup,
      FIRESTORE_DATABASE: '(default)',
      DATABASE_URL: '',
      DATABASE_URL_SECRET: '',
      CLOUD_SQL_INSTANCE: '',
      CLOUD_SQL_IP_TYPE: 'public',
      DATABASE_SCHEMA: '',
      COLLECTION_PREFIX: '',
      DEAD_LETTER_TOPIC: '',
      SINK_AUDIENCE: '',
      SINK_CONCURRENCY: '1000',
      SINK_DELIVER_EARLY: 'off',
      SINK_IDEMPOTENCY_KEY: 'plain',
      SUBSCRIPTION: '',
      STORE: 'firestore',
      DEDUP_MODE: 'lease',
      DEDUP_KEY: '',
      DEDUP_FINGERPRINT: 'data',
      DEDUP_MISSING_KEY: 'dead-letter',
      DEDUP_ON_OUTAGE: 'closed',
      DEDUP_EFFECTS: 'internal',
      FIFO_EARLY: 'park',
      FIFO_ON_POISON: '',
      FIFO_LANE_TOPIC: '',
      FIFO_ON_NEW_EPOCH: 'block',
      FIFO_START_AT: '',
      SINK_TIMEOUT_MS: '',
      SINK_RATE_PER_SECOND: '',
      FIFO_ON_GAP: 'report',
      REDIS_URL: '',
      REDIS_CLUSTER: 'off',
      REDIS_CA_FILE: '',
      TASK_QUEUES: '',
      DRAINING_QUEUES: '',
      DELAY_LEDGER: 'all',
      DELAY_MODE: 'handler',
      RELEASE_TOKEN: 'verify',
      RELEASE_URL: '',
      DRAINING_RELEASE_URL: '',
      PROBE_TOPIC: '',
      PUSH_ACCOUNT: '',
      PUSH_AUDIENCE: '',
      RELEASE_ACCOUNT: '',
      RELEASE_SERVICE: '',
      TARGET_TOPICS: '',
      FINAL_TOPIC: '',
      PROBE_TIMEOUT_MS: '5000',
      ERROR_DETAILS: 'off',
      LOG_LEVEL: 'info',
    });
  });

  test.each([
    ['STORE', 'mongo', 'firestore, redis, two-tier, postgres'],
    ['STORE', 'redis firestore', 'firestore, redis, two-tier, postgres'],
    ['DEDUP_MODE', 'false', 'lease, inbox, shadow, off'],
    ['DEDUP_MODE', 'none', 'lease, inbox, shadow, off'],
    ['DEDUP_MISSING_KEY', 'ignore', 'dead-letter, run'],
    ['DEDUP_ON_OUTAGE', 'local', 'closed, open'],
    ['DEDUP_EFFECTS', 'outside', 'internal, external'],
    ['FIFO_EARLY', 'hold', 'park, nack'],
    ['FIFO_ON_POISON', 'skip', 'block, retry, dead-letter, divert'],
    ['FIFO_ON_NEW_EPOCH', 'ignore', 'block, follow'],
    ['FIFO_ON_GAP', 'tombstone', 'report, skip'],
    ['REDIS_CLUSTER', 'auto', 'on, off'],
    ['DELAY_LEDGER', 'none', 'all'],
    ['DELAY_MODE', 'handlerless', 'handler, handler-less'],
    ['LOG_LEVEL', 'trace', 'debug, info, warn, error'],
  ])('%s=%s is rejected, and the error lists the valid values', (name, value, allowed) => {
    expect(refusal('dedup', { ...dedup, [name]: value })).toBe(
      `${name} is "${value}"; it must be one of ${allowed}`,
    );
  });

  test.each([
    ['DEAD_LETTER_TOPIC', 'dead'],
    ['DEAD_LETTER_TOPIC', 'projects/p/topics/dead'],
    ['FINAL_TOPIC', 'abc'],
    ['FINAL_TOPIC', `a${'x'.repeat(254)}`],
    ['TASK_QUEUES', `${queue},${queue}-2`],
    ['DRAINING_QUEUES', `${queue},${queue}-2`],
    ['TARGET_TOPICS', 'one'],
    ['TARGET_TOPICS', 'one,projects/p/topics/two'],
    ['RELEASE_SERVICE', 'release-1'],
    ['RELEASE_ACCOUNT', 'tasks@p.iam.gserviceaccount.com'],
    ['COLLECTION_PREFIX', 'x'.repeat(64)],
    ['FIFO_START_AT', 'first-seen'],
    ['FIFO_START_AT', '7'],
    ['FIFO_LANE_TOPIC', 'lane'],
    ['REDIS_URL', 'redis://h'],
    ['REDIS_URL', 'rediss://:secret@h:6379/1'],
  ])('%s=%s is accepted', (name, value) => {
    expect(readSettings('delay', { ...delay, [name]: value })).toMatchObject({ [name]: value });
  });

  test.each([
    ['DEAD_LETTER_TOPIC', '1dead'],
    ['DEAD_LETTER_TOPIC', 'projects/p/subscriptions/dead'],
    ['FINAL_TOPIC', 'ab'],
    ['FINAL_TOPIC', `a${'x'.repeat(255)}`],
    ['TASK_QUEUES', 'q'],
    ['DRAINING_QUEUES', 'q'],
    ['TASK_QUEUES', `${queue},`],
    ['TASK_QUEUES', `${queue} ${queue}`],
    ['TASK_QUEUES', `${queue},projects/p/queues/q`],
    ['TARGET_TOPICS', 'one,'],
    ['TARGET_TOPICS', 'one two'],
    ['TARGET_TOPICS', 'one;two'],
    ['TARGET_TOPICS', 'projects/p/subscriptions/one'],
    ['RELEASE_ACCOUNT', 'tasks'],
    ['RELEASE_SERVICE', 'Release'],
    ['COLLECTION_PREFIX', 'a/b'],
    ['FIFO_START_AT', '0'],
    ['FIFO_START_AT', '1e3'],
    ['FIFO_START_AT', 'last'],
    ['FIFO_LANE_TOPIC', 'la ne'],
    ['COLLECTION_PREFIX', 'x'.repeat(65)],
    ['REDIS_URL', 'http://h'],
    ['REDIS_URL', 'redis://'],
  ])('%s=%s is rejected for its invalid format', (name, value) => {
    expect(refusal('delay', { ...delay, [name]: value })).toContain(
      `${name} is "${value}", which has an invalid format.`,
    );
  });

  test.each([
    ['STORE', 'Firestore ', 'firestore'],
    ['STORE', '"firestore"', 'firestore'],
    ['LOG_LEVEL', 'WARN\r', 'warn'],
    ['REDIS_CLUSTER', 'On', 'on'],
    ['REDIS_CLUSTER', 'TRUE', 'on'],
    ['REDIS_CLUSTER', 'no', 'off'],
    ['FIFO_START_AT', 'First-Seen', 'first-seen'],
    ['DEDUP_FINGERPRINT', 'None', 'none'],
    ['DEDUP_FINGERPRINT', 'Payload:$.orderId', 'payload:$.orderId'],
    ['DEDUP_KEY', 'CloudEvent', 'cloudevent'],
    ['DEDUP_KEY', 'ATTRIBUTE: orderId', 'attribute:orderId'],
    ['SINK', 'Topic: Orders', 'topic:Orders'],
    ['SINK', 'HTTPS://Shop.example/Orders', 'https://Shop.example/Orders'],
    ['REDIS_URL', 'REDISS://:Secret@h', 'rediss://:Secret@h'],
    ['GOOGLE_CLOUD_PROJECT', 'shop\n', 'shop'],
    ['DEAD_LETTER_TOPIC', ' Dead ', 'Dead'],
    ['SINK', "'topic:Out'", 'topic:Out'],
    ['DEDUP_KEY', ' attribute:orderId\n', 'attribute:orderId'],
    ['FIFO_START_AT', '7 ', '7'],
    ['COLLECTION_PREFIX', '""', ''],
    ['FIRESTORE_DATABASE', ' ', '(default)'],
    ['REDIS_URL', '"redis://:Se cret @h/0"\n', 'redis://:Se cret @h/0'],
    ['TASK_QUEUES', `${queue}, ${queue}-2`, `${queue},${queue}-2`],
    ['TARGET_TOPICS', '"one" ,\n two', 'one,two'],
  ])('%s=%j is normalized to %j', (name, given, value) => {
    expect(readSettings('dedup', readEnvironment({ ...dedup, [name]: given }))).toMatchObject({
      [name]: value,
    });
  });

  test.each(['billing ', ' billing', 'billing\n', '"billing"', 'Billing'])(
    'the consumer name %j is not normalized, since dedup keys depend on it',
    (CONSUMER) => {
      expect(readSettings('dedup', readEnvironment({ ...dedup, CONSUMER }))).toMatchObject({
        CONSUMER,
      });
    },
  );

  test('a consumer name with surrounding white space causes a warning', () => {
    expect(consumerNameWarning({ CONSUMER: 'billing\r' })).toMatch(
      /^CONSUMER is "billing\\r", white space and quotes included: /,
    );
    expect(consumerNameWarning({ CONSUMER: 'billing of Bob' })).toBeUndefined();
  });

  test.each([
    ['GOOGLE_CLOUD_PROJECT', 'shop  # ours', 'shop  #…'],
    ['DEDUP_KEY', 'attribute:orderId # of the shop', 'attribute:orderId #…'],
    ['SINK', 'https://shop.example/orders\t#old', 'https://shop.example/orders\t#…'],
    ['REDIS_URL', 'redis://:secret@h # was old-secret', '…@h #…'],
  ])('an inline comment in the value of %s is rejected', (name, value, shown) => {
    expect(refusal('dedup', { ...dedup, [name]: value })).toBe(
      `${name} is "${shown}": the # comment was read as part of the value; remove the comment`,
    );
  });

  test.each(["payload:$['order #']", 'attribute:order#,id'])(
    'the # in DEDUP_KEY=%s is not treated as a comment',
    (DEDUP_KEY) => {
      expect(readSettings('dedup', { ...dedup, DEDUP_KEY })).toMatchObject({ DEDUP_KEY });
    },
  );

  const account = { RELEASE_ACCOUNT: 'tasks@p.iam.gserviceaccount.com' };
  test.each([
    'https://h',
    'https://release.example.com:8443',
    'http://localhost',
    'http://127.0.0.1:8080',
    'http://[::1]:8080',
  ])('RELEASE_URL=%s is accepted, and requires RELEASE_ACCOUNT', (url) => {
    expect(readSettings('delay', { ...delay, ...account, RELEASE_URL: url })).toMatchObject({
      RELEASE_URL: url,
    });
    expect(refusal('appengine', { ...delay, RELEASE_URL: url })).toBe(
      `RELEASE_ACCOUNT is not set; RELEASE_URL=${url} needs it`,
    );
  });

  test.each([
    'h',
    'http://h',
    'ftp://h',
    'https://',
    'https://h/',
    'https://h/tasks',
    'https://h?a',
    'https://a b',
    'https://h:x',
    'http://127.0.0.10',
  ])('RELEASE_URL=%s is rejected', (url) => {
    expect(refusal('delay', { ...delay, ...account, RELEASE_URL: url })).toContain(
      `RELEASE_URL is "${url}", which has an invalid format.`,
    );
  });

  test('DELAY_LEDGER=ids is rejected with the reason and the fix', () => {
    expect(refusal('delay', { ...delay, DELAY_LEDGER: 'ids' })).toMatch(
      /is lost with its task; remove DELAY_LEDGER$/,
    );
  });

  test('DELAY_MODE=handler-less requires RELEASE_ACCOUNT, and rejects DELAY_LEDGER=all', () => {
    const handlerless = { ...delay, DELAY_MODE: 'handler-less' };
    expect(refusal('delay', handlerless)).toBe(
      'RELEASE_ACCOUNT is not set; DELAY_MODE=handler-less needs it',
    );
    expect(refusal('delay', { ...handlerless, ...account, DELAY_LEDGER: 'all' })).toMatch(
      /^DELAY_LEDGER=all needs DELAY_MODE=handler: /,
    );
    expect(readSettings('delay', { ...handlerless, ...account })).toMatchObject(account);
  });

  test.each([
    'http://user:secret@h',
    'redis:user:secret@h',
    'user:secret@h',
    'redis//:se/secret@h',
    'x://a:secret@b@h',
  ])('a refused REDIS_URL shows no password: %s', (url) => {
    expect(refusal('dedup', { ...dedup, REDIS_URL: url })).toMatch(
      /^REDIS_URL is "…@h", which has an invalid format/,
    );
  });

  test.each([
    ['topic:out', 'https://a.run.app', /^SINK_AUDIENCE needs an https:\/\/ sink/],
    ['module:./sink.js', 'https://a.run.app', /^SINK_AUDIENCE needs an https:\/\/ sink/],
    ['https://a.run.app', 'https://a.run.app/?a=1&b=2', /^SINK_AUDIENCE is .* invalid format/],
  ])('SINK=%s with SINK_AUDIENCE=%s is rejected', (SINK, SINK_AUDIENCE, reason) => {
    expect(refusal('dedup', { ...dedup, SINK, SINK_AUDIENCE })).toMatch(reason);
  });

  test('FIFO_ON_POISON=divert requires FIFO_LANE_TOPIC', () => {
    expect(refusal('fifo', { ...dedup, FIFO_ON_POISON: 'divert' })).toBe(
      'FIFO_LANE_TOPIC is not set; FIFO_ON_POISON=divert needs it',
    );
    expect(
      readSettings('fifo', { ...dedup, FIFO_ON_POISON: 'divert', FIFO_LANE_TOPIC: 'lane' }),
    ).toMatchObject({
      FIFO_ON_POISON: 'divert',
    });
  });

  test('Redis needs its URL, and cannot commit in the transaction of an inbox', () => {
    expect(refusal('dedup', { ...dedup, STORE: 'redis' })).toBe(
      'REDIS_URL is not set; STORE=redis needs it',
    );
    expect(refusal('dedup', { ...dedup, STORE: 'two-tier' })).toBe(
      'REDIS_URL is not set; STORE=two-tier needs it',
    );
    const redis = { ...dedup, STORE: 'redis', REDIS_URL: 'redis://h' };
    expect(readSettings('dedup', redis)).toMatchObject({ STORE: 'redis' });
    expect(refusal('dedup', { ...redis, DEDUP_MODE: 'inbox' })).toMatch(
      /^DEDUP_MODE=inbox needs STORE=firestore/,
    );
  });

  test.each([
    ['DEDUP_EFFECTS', 'external'],
    ['DEDUP_ON_OUTAGE', 'open'],
    ['DEDUP_MISSING_KEY', 'run'],
  ])('%s=%s is rejected with DEDUP_MODE=inbox', (name, value) => {
    expect(refusal('dedup', { ...dedup, DEDUP_MODE: 'inbox', [name]: value })).toMatch(
      `${name}=${value} needs DEDUP_MODE=lease`,
    );
  });
});
