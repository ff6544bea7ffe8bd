import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { databaseEnvironment } from '../../support/databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../../support/databases/store-under-test.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-given-up';
let emulator: Backend;
let pubsub: PubSub;
let db: Firestore;
let opened: StoreUnderTest;

beforeAll(async () => {
  emulator = await startBackend();
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  opened = storeUnderTest({ projectId, system, firestore: () => db });
  await opened.ready();
});

afterAll(async () => {
  await Promise.all([pubsub.close(), db.terminate(), opened.close()]);
  await emulator.close();
});

/**
 * Runs `redrive` and returns its output. `--limit 1` keeps it from waiting for more dead letters.
 */
async function runRedrive(...args: string[]): Promise<string[]> {
  const lines: string[] = [];
  await runCli(
    ['redrive', '--subscription', 'dead', '--limit', '1', ...args],
    { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId, ...databaseEnvironment(projectId) },
    (line: string) => void lines.push(line),
  );
  return lines;
}

test('redrive lists a message that Pub/Sub dead-lettered, and runs it once after the fix', async () => {
  const ran: string[] = [];
  const verdicts: string[] = [];
  let isWell = false;
  const [[dead]] = await Promise.all([pubsub.createTopic('dead'), pubsub.createTopic('payments')]);
  await dead.createSubscription('dead');
  const deadLetterPolicy = { deadLetterTopic: dead.name, maxDeliveryAttempts: 5 };
  const [subscription] = await pubsub
    .topic('payments')
    .createSubscription('payments', { deadLetterPolicy });
  const handle = createDedup({
    consumer: 'billing',
    store: opened.store.records,
    system,
    log: silentLog,
    options: { maxAttempts: 6 },
  })(async ({ data }) => {
    if (!isWell) throw new Error('the bank is closed');
    ran.push(Buffer.from(data).toString());
  });
  const pull = startPull({
    subscription,
    system,
    log: silentLog,
    deadLetters: deadLetterTopic(pubsubPublisher(pubsub), 'dead'),
    handle: async (message, context) => {
      const verdict = await handle(message, context);
      verdicts.push(verdict.reason);
      return verdict;
    },
  });
  onTestFinished(() => pull.close());
  await pubsub
    .topic('payments')
    .publishMessage({ data: Buffer.from('10 EUR'), attributes: { 'ptk-key': 'order-17' } });
  await expect.poll(() => verdicts).toEqual(Array(5).fill('failed'));

  const [shown = '', counts] = await runRedrive('--list', '--json');
  const source = `projects/${projectId}/subscriptions/payments`;
  expect(JSON.parse(shown)).toMatchObject({
    letter: { reason: 'deliveries', source, key: 'order-17', attempts: 5 },
  });
  expect([counts, shown]).toEqual([
    expect.stringContaining('{"redrive":{"accepted":0,"kept":0,"left":1},"place":'),
    expect.not.stringContaining('EUR'),
  ]);

  isWell = true;
  const lines = await runRedrive(
    '--yes',
    '--as',
    'accept-new',
    '--reason',
    'deliveries',
    '--consumer',
    'billing',
  );
  expect(lines).toEqual([
    expect.any(String),
    expect.stringMatching(/ accepted$/),
    '{"redrive":{"accepted":1,"kept":0,"left":0}}',
  ]);
  await expect.poll(() => verdicts.slice(5)).toEqual(['processed']);
  expect(ran).toEqual(['10 EUR']);
  await emulator.untilEmpty(projectId, 'payments', 'dead');
});
