import { readFileSync } from 'node:fs';
import { PubSub } from '@google-cloud/pubsub';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { openToolkit } from '../../../src/connect/open.ts';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { firestoreClient } from '../../../src/low-level/firestore-client.ts';
import { neededIndexes } from '../../../src/shared/backends/firestore/setup.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseOptions,
  onFirestore,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { stretchSystemTimeouts } from '../../support/time/patient-system.ts';

const { emulator, backlog, connectedAnew, waitingKeys, withQueue } = connections();

function warnings() {
  const texts: string[] = [];
  const log = {
    debug() {},
    info() {},
    warn: (_: object, text: string) => void texts.push(text),
    error() {},
  };
  return { log, matching: (pattern: RegExp) => texts.filter((text) => pattern.test(text)) };
}

test('what connect creates does not expire and drops nothing', async () => {
  const ptk = await withQueue.connectedAnew({ deadLetterTopic: 'letters' });
  await Promise.all(['billing', 'letters'].map((name) => ptk.subscribe(name, () => {})));
  await ptk.publish('billing', { text: 'a', delayMs: 3_600_000 });
  const [[billing], [letters]] = await Promise.all([
    ptk.pubsub.subscription('billing').getMetadata(),
    ptk.pubsub.subscription('letters').getMetadata(),
  ]);
  expect([billing.expirationPolicy, billing.retryPolicy]).toEqual([
    expect.any(Object),
    expect.any(Object),
  ]);
  expect(billing.expirationPolicy?.ttl).toBeFalsy();
  expect(Number(letters.messageRetentionDuration?.seconds)).toBe(31 * 86_400);
  const tasks = cloudTasksClient(ptk.projectId, emulator().tasks.address);
  onTestFinished(() => tasks.close());
  const [queue] = await tasks.getQueue({
    name: `projects/${ptk.projectId}/locations/local/queues/ptk`,
  });
  expect(queue.retryConfig).toMatchObject({ maxAttempts: -1, maxDoublings: 8 });
});

test('the subscription that connect creates with the first dead letter does not expire, and retains for 31 days', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('billing', (message) => message.json());
  await ptk.publish('billing', { text: 'no JSON' });
  await expect.poll(() => backlog('billing')).toBe(0);
  const [{ expirationPolicy, messageRetentionDuration }] = await ptk.pubsub
    .subscription('dead-letters')
    .getMetadata();
  expect([Boolean(expirationPolicy), Boolean(expirationPolicy?.ttl)]).toEqual([true, false]);
  expect(Number(messageRetentionDuration?.seconds)).toBe(31 * 86_400);
});

test('a message with ptk-deliver-at from another publisher is a dead letter, and its key stays unused', async () => {
  const ptk = await connectedAnew({ deadLetterTopic: 'letters' });
  await createSubscription(ptk, 'letters');
  const { got, handle, until } = recorder();
  await ptk.subscribe('calls', handle);
  const attributes = { 'ptk-key': 'call', 'ptk-deliver-at': '2999-01-01T00:00:00Z' };
  await ptk.pubsub.topic('calls').publishMessage({ data: Buffer.from('early'), attributes });
  await expect.poll(() => waitingKeys('letters')).toEqual(['call']);
  await ptk.publish('calls', { key: 'call', text: 'due' });
  await until(1);
  expect(got).toEqual(['due']);
});

test('a recurrence is stored in a spelling that older versions read', async () => {
  const { recurrence } = await (await connectedAnew()).delays.schedule(
    'ticks',
    { id: 'yearly', text: 'a' },
    { cron: '@yearly' },
  );
  expect(recurrence).toEqual({ cron: '0 0 1 1 *', timeZone: 'UTC' });
});

describe('without the variables of emulators', () => {
  /**
   * Clients that talk to an emulator, but that `connect` takes for clients of the real Google
   * Cloud.
   */
  function clientsOf({ pubsub: broker, firestore: database } = emulator()) {
    stretchSystemTimeouts();
    const projectId = newProjectId();
    const pubsub = new PubSub({ projectId, apiEndpoint: broker.address });
    const firestore = onFirestore
      ? firestoreClient({ projectId, host: database.address, ssl: false })
      : undefined;
    onTestFinished(async () => void (await Promise.all([pubsub.close(), firestore?.terminate()])));
    return {
      projectId,
      pubsub,
      firestore,
      relay: false,
      create: true,
      ...databaseOptions(projectId),
    };
  }

  test('connect refuses missing credentials, and a Firestore emulator beside a real Pub/Sub if it uses Firestore', async () => {
    const clients = clientsOf();
    clients.pubsub.isEmulator = false;
    vi.spyOn(clients.pubsub.auth, 'getClient').mockRejectedValue(
      new Error('no default credentials'),
    );
    await expect(openToolkit(clients, {})).rejects.toThrow(
      'run gcloud auth application-default login',
    );
    await expect(
      openToolkit(clients, { FIRESTORE_EMULATOR_HOST: emulator().firestore.address }),
    ).rejects.toThrow(
      onPostgres
        ? 'run gcloud auth application-default login'
        : 'Firestore is an emulator and Pub/Sub is not',
    );
  });

  test('connect refuses missing default credentials, which the client that it creates would use', async () => {
    const { pubsub, ...others } = clientsOf();
    const getClient = vi
      .spyOn(Object.getPrototypeOf(pubsub.auth), 'getClient')
      .mockRejectedValue(new Error('no default credentials'));
    onTestFinished(() => getClient.mockRestore());
    await expect(openToolkit(others, {}).then((ptk) => ptk.close())).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('run gcloud auth application-default login'),
    });
  });

  // Postgres gets its indexes with its schema.
  if (onFirestore)
    test('missing indexes are one warning with one command, and publish in a transaction fails', async () => {
      const bare = await startEmulator({
        firestore: { indexes: { indexes: [], fieldOverrides: [] } },
      });
      onTestFinished(() => bare.close());
      const { log, matching } = warnings();
      const ptk = await openToolkit({ ...clientsOf(bare), log }, {});
      onTestFinished(ptk.close);
      expect(matching(/ptk-parked.* migrate --firestore`$/)).toHaveLength(1);
      await ptk.pubsub.createTopic('orders');
      const work = userData(ptk).transaction((transaction) =>
        ptk.publish('orders', { key: 'k', text: 'a' }, { transaction }),
      );
      await expect(work).rejects.toMatchObject({
        code: 'NOT_FOUND',
        message: expect.stringContaining('migrate --firestore'),
      });
    });

  test('an account that may not read subscriptions is warned once, and keeps keys for 31 days', async () => {
    const { log, matching } = warnings();
    const clients = clientsOf();
    const ptk = await openToolkit({ ...clients, log }, {});
    onTestFinished(ptk.close);
    for (const name of ['billing', 'mails']) await createSubscription(ptk, name);
    const subscription = clients.pubsub.subscription.bind(clients.pubsub);
    const getMetadata = () => Promise.reject(Object.assign(new Error('denied'), { code: 7 }));
    vi.spyOn(clients.pubsub, 'subscription').mockImplementation((name) =>
      Object.assign(subscription(name), { getMetadata }),
    );
    const { handle, until } = recorder();
    for (const name of ['billing', 'mails']) await ptk.subscribe(name, handle);
    await ptk.publish('billing', { text: 'a' });
    await until(1);
    await ptk.close();
    expect(matching(/--role=roles\/pubsub.viewer/)).toHaveLength(1);
    const [record] = await storedIn(ptk, 'dedup').records();
    expect(Math.round((Number(record?.expireAtMs) - Date.now()) / 86_400_000)).toBe(31);
  });
});

if (onFirestore)
  test('the indexes that connect checks are those that Terraform creates', () => {
    const file = new URL('../../../terraform/firestore.indexes.json', import.meta.url);
    const indexes: { collectionGroup: string; fields: { fieldPath: string }[] }[] = JSON.parse(
      readFileSync(file, 'utf8'),
    ).indexes;
    const created = indexes.map(({ collectionGroup, fields }) => ({
      table: collectionGroup,
      fields: fields.map(({ fieldPath }) => fieldPath),
    }));
    expect(created).toEqual(expect.arrayContaining([...neededIndexes]));
  });
