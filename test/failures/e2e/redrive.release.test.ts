import { once } from 'node:events';
import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { databaseEnvironment } from '../../support/databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../../support/databases/store-under-test.ts';
import { commandOutput, onlyPlace, runCommand } from '../../support/processes/command.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-redrive';

let emulator: Backend;
let pubsub: PubSub;
let db: Firestore;
let opened: StoreUnderTest;

beforeAll(async () => {
  // The clock is frozen, so a message that is leased for a minute is redelivered only after a nack.
  emulator = await startBackend({ time: manualTime(Date.now()) });
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  opened = storeUnderTest({ projectId, system, firestore: () => db });
  await opened.ready();
});

afterAll(async () => {
  await Promise.all([pubsub.close(), db.terminate(), opened.close()]);
  await emulator.close();
});

const environment = { GOOGLE_CLOUD_PROJECT: projectId, ...databaseEnvironment(projectId) };

const command = (...args: string[]) =>
  runCommand(['redrive', ...args], { ...emulator.env, ...environment });

const asked = (...args: string[]) =>
  commandOutput(['redrive', ...args], { ...emulator.env, ...environment });

/**
 * Starts a consumer of a topic, and gives it a dead letter by reusing a key with different content.
 * Records the consumer's handler calls and their results.
 */
async function withConflict(topic: string) {
  const ran: string[] = [];
  const verdicts: string[] = [];
  const dead = `${topic}-dead`;
  await Promise.all([pubsub.createTopic(topic), pubsub.createTopic(dead)]);
  const [subscription] = await pubsub.topic(topic).createSubscription(`${topic}-in`);
  await pubsub.topic(dead).createSubscription(dead);
  const store = opened.store.records;
  const handle = createDedup({ consumer: topic, store, system, log: silentLog })(
    async ({ data }) => void ran.push(Buffer.from(data).toString()),
  );
  const pull = startPull({
    subscription,
    system,
    log: silentLog,
    deadLetters: deadLetterTopic(pubsubPublisher(pubsub), dead),
    handle: async (message, context) => {
      const verdict = await handle(message, context);
      verdicts.push(verdict.reason);
      return verdict;
    },
  });
  onTestFinished(() => pull.close());
  /**
   * Publishes a message with the key `order-17`, and waits until the consumer has acked or nacked
   * it.
   */
  const publish = async (data: string) => {
    const before = verdicts.length;
    await pubsub
      .topic(topic)
      .publishMessage({ data: Buffer.from(data), attributes: { 'ptk-key': 'order-17' } });
    await expect.poll(() => verdicts.length).toBe(before + 1);
    return verdicts.at(-1);
  };
  expect([await publish('old payload'), await publish('new payload')]).toEqual([
    'processed',
    'conflict',
  ]);
  return { ran, verdicts, dead, publish };
}

/** Ends the command after the only dead letter. Without a limit, it waits five seconds for more. */
const limitOne = ['--limit', '1'];

test('redrive --as accept-new runs the conflicting message once, and a copy of the old one is a duplicate', async () => {
  const { ran, verdicts, dead, publish } = await withConflict('accepted');
  const [, row, counts] = await asked(
    '--subscription',
    dead,
    '--yes',
    '--as',
    'accept-new',
    '--dry-run',
    ...limitOne,
  );
  expect(row).toMatch(/^\d+ +accepted {18}order-17 .* would be accepted$/);
  expect(counts).toBe('{"redrive":{"accepted":0,"kept":0,"left":1}}');

  const subscription = `projects/${projectId}/subscriptions/${dead}`;
  const [code, out, errors] = await command(
    '--subscription',
    subscription,
    '--yes',
    '--as',
    'accept-new',
    ...limitOne,
  );
  expect([code, errors]).toEqual([0, expect.stringMatching(onlyPlace)]);
  expect(out).toMatch(/ accepted\n\{"redrive":\{"accepted":1,"kept":0,"left":0\}\}\n$/);
  expect(out).not.toContain('payload');
  await expect.poll(() => verdicts).toEqual(['processed', 'conflict', 'processed']);
  expect([await publish('old payload'), await publish('new payload')]).toEqual([
    'duplicate',
    'duplicate',
  ]);
  expect(ran).toEqual(['old payload', 'new payload']);
  await emulator.untilEmpty(projectId, 'accepted-in', dead);
});

test('redrive --as keep-old drops the dead letter, and nothing runs', async () => {
  const { ran, dead, publish } = await withConflict('kept');
  expect(
    (await asked('--subscription', dead, '--as', 'keep-old', '--yes', ...limitOne)).at(-1),
  ).toBe('{"redrive":{"accepted":0,"kept":1,"left":0}}');
  await emulator.untilEmpty(projectId, 'kept-in', dead);
  expect([await publish('old payload'), await publish('new payload')]).toEqual([
    'duplicate',
    'conflict',
  ]);
  expect(ran).toEqual(['old payload']);
});

test('redrive nacks unselected dead letters at once', async () => {
  const { dead } = await withConflict('left');
  expect(await asked('--subscription', dead, '--as', 'keep-old', '--message-id', 'none')).toEqual([
    '{"redrive":{"accepted":0,"kept":0,"left":1}}',
  ]);
  const subscription = pubsub.subscription(dead);
  onTestFinished(() => subscription.close());
  const [letter] = await once(
    subscription.on('message', (message) => message.ack()),
    'message',
  );
  expect(letter.attributes['ptk-dead-reason']).toBe('conflict');
});

test.each<[string[], RegExp]>([
  [
    ['--subscription=', '--as', 'keep-old'],
    /^--subscription is empty; give it a value, or omit it$/,
  ],
  [['--subscription', 'x', '--list'], /^--subscription is "x"; a subscription name has 3 to 255 /],
  [['--subscription', 'dead'], /^--as is missing; it must be accept-new or keep-old$/],
  [['--subscription', 'dead', '--as', 'new'], /^--as is "new"; it must be accept-new or keep-old$/],
  [
    ['--subscription', 'dead', '--as', 'keep-old', '--limit', '0'],
    /^--limit is "0"; it must be a whole number from 1 to 999999999$/,
  ],
  [
    ['--subscription', 'dead', '--as', 'accept-new', '--topic', 'a b'],
    /^--topic is "a b", which is not a valid topic name$/,
  ],
  [
    ['--subscription', 'dead', '--as', 'keep-old', '--store', 'sql'],
    /^STORE is "sql"; it must be one of firestore, redis, two-tier, postgres$/,
  ],
  [
    ['--subscription', 'dead', '--as', 'keep-old', '--store', 'redis'],
    /^REDIS_URL is not set; STORE=redis needs it$/,
  ],
  [['--subscription', 'dead', '--as', 'keep-old', '--all'], /^unknown option '--all'/],
])('redrive %j is refused with one sentence', async (args, sentence) => {
  await expect(asked(...args)).rejects.toThrow(sentence);
});

test('redrive reports a missing subscription and exits with 2', async () => {
  const [code, out, errors] = await command(
    '--subscription',
    'no-such',
    '--as',
    'keep-old',
    '--yes',
  );
  expect([code, out]).toEqual([2, '']);
  expect(errors).toMatch(
    /^project .*\npubsub-toolkit redrive: cannot pull dead letters from projects\/ptk-redrive\/subscriptions\/no-such: 5 NOT_FOUND: .*\n$/,
  );
});
