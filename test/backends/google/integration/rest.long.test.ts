import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { subscriptionOf } from '../../../../src/low-level/subscription.ts';
import { firestoreRecordStore } from '../../../../src/shared/backends/firestore/records.ts';
import { restDatabase } from '../../../../src/shared/backends/firestore/rest.ts';
import {
  restPublisher,
  restSubscription,
} from '../../../../src/shared/backends/google/pubsub-rest.ts';
import { restAt } from '../../../../src/shared/backends/google/rest.ts';
import { listenTo } from '../../../support/clients/received.ts';
import { firestoreClient } from '../../../support/clients/targets.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import {
  type Note,
  note,
  recordStoreSuite,
} from '../../../support/databases/record-store-suite.ts';
import { startBackend } from '../../../support/servers/backend.ts';
import { openNetwork } from '../../../support/servers/network.ts';
import { takeOverSystemTimers } from '../../../support/time/patient-system.ts';
import { hangMs } from '../../../support/time/until.ts';

const projectId = newProjectId();
const backend = await startBackend();
const db = firestoreClient(backend.firestore.address, projectId);
const pubsub = new PubSub({ projectId, apiEndpoint: backend.pubsub.address });
afterAll(async () => {
  await Promise.all([db.terminate(), pubsub.close()]);
  await backend.close();
});

const owner = async () => ({ authorization: 'Bearer owner' });
const clock = { nowMs: () => 4_000_000_000_000 };
const databaseAt = (address: string, timeoutMs = hangMs, credentials = owner) =>
  restDatabase(restAt(`http://${address}`, credentials, timeoutMs), projectId, '(default)', clock);
const database = databaseAt(backend.firestore.address);

recordStoreSuite('firestore by REST', async () => ({
  store: database.records('contract'),
  close: async () => {},
}));

describe('records by REST', () => {
  const [ours, googles] = [
    database.records<Note>('records'),
    firestoreRecordStore<Note>(db, clock, 'records'),
  ];
  const fieldsAt = async (id: string) => (await db.doc(`records/${id}`).get()).data();

  test('are written and read in the same format as with Google’s client', async () => {
    const record = {
      ...note('run', 2 ** 52, 'é😀'),
      empty: '',
      no: false,
      zero: 0,
      half: 0.5,
      list: [1, 'a'],
      none: [],
      map: {},
    };
    await Promise.all([
      ours.put('a%20b~ours', record, 'absent', 1_000),
      googles.put('googles', record, 'absent', 1_000),
    ]);
    expect(await fieldsAt('a%20b~ours')).toEqual(await fieldsAt('googles'));
    expect(await ours.get('googles')).toMatchObject({
      record,
      writtenAtMs: (await googles.get('googles'))?.writtenAtMs,
    });
  });

  test('keep fields that another program has added', async () => {
    await ours.put('beside', note('run'), 'absent', 1_000);
    await db
      .doc('records/beside')
      .set({ keyHash: 'h', 'own.bytes': Buffer.from('x') }, { merge: true });
    const { record, version } = (await ours.get('beside')) ?? expect.unreachable();
    await ours.put('beside', { ...record, rev: 2 }, version, 1_000);
    expect(await fieldsAt('beside')).toMatchObject({
      rev: 2,
      keyHash: 'h',
      'own.bytes': Buffer.from('x'),
    });
  });

  test('are RECORD_UNREADABLE if invalid, and REFUSED if too large', async () => {
    await database.set('records/other', { total: 20 });
    await expect(ours.get('other')).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    await expect(
      ours.put('large', note('run', 1, 'x'.repeat(1_100_000)), 'absent', 1_000),
    ).rejects.toMatchObject({ code: 'REFUSED' });
  });

  test('are read on a new connection after a pooled connection times out', async () => {
    const time = takeOverSystemTimers();
    const network = await openNetwork();
    onTestFinished(network.close);
    network.leadTo(Number(backend.firestore.address.split(':')[1]));
    const store = databaseAt(`127.0.0.1:${network.port}`, 1_500).records('records');
    await Promise.all(['a', 'b', 'c'].map(store.get));
    network.silence();
    await Promise.all([
      expect(store.get('a')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' }),
      time.advance(1_500),
    ]);
    expect(await store.get('a')).toBeUndefined();
  });

  test('are not written if the access token arrives after the timeout', async () => {
    const time = takeOverSystemTimers();
    const token = Promise.withResolvers<void>();
    const store = databaseAt(backend.firestore.address, 10, () =>
      token.promise.then(owner),
    ).records('records');
    const late = store.put('late', note('run'), 'absent', 1_000);
    await Promise.all([
      expect(late).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' }),
      time.advance(10),
    ]);
    token.resolve();
    // This write waits for the same access token as the timed-out write. Had that write still been
    // sent, it would have gone out before this one.
    expect(await store.put('marker', note('run'), 'absent', 1_000)).toHaveProperty('version');
    expect(await ours.get('late')).toBeUndefined();
  });
});

describe('a read by REST', () => {
  const errorBody = (status: string) => JSON.stringify([{ error: { status, message: 'no' } }]);

  /** Reads from a server that sends this response once, and then reports a missing document. */
  async function readAfter(status: number, text: string) {
    let calls = 0;
    const server = createServer((request, response) => {
      if (++calls > 1) response.end('[{"missing":"k"}]');
      else if (status === 0) request.socket.destroy();
      else response.writeHead(status).end(text);
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const store = databaseAt(`127.0.0.1:${(server.address() as AddressInfo).port}`).records(
      'records',
    );
    return [await store.get('k').catch((error: Error) => error.message), calls];
  }

  test.each([
    ['an outage', 503, errorBody('UNAVAILABLE')],
    ['a stream that ends in an error', 200, errorBody('INTERNAL')],
    ['a broken connection', 0, ''],
    ['a truncated response', 200, '[{"found":'],
    ['a proxy’s error page', 404, '<html>'],
  ])('is sent again after %s', async (_, status, text) => {
    expect(await readAfter(status, text)).toEqual([undefined, 2]);
  });

  test.each([
    [
      'a refusal',
      403,
      errorBody('PERMISSION_DENIED'),
      expect.stringMatching(
        /^Firestore: 7 PERMISSION_DENIED: no; `gcloud .* --role=roles\/datastore.user`/,
      ),
    ],
    [
      'an answer without the document',
      200,
      '[]',
      'Firestore: the response has no result for records/k',
    ],
  ])('fails after %s', async (_, status, text, reason) => {
    expect(await readAfter(status, text)).toEqual([reason, 1]);
  });
});

describe('Pub/Sub by REST', () => {
  const rest = restAt(`http://${backend.pubsub.address}`, owner, hangMs);
  const publisher = restPublisher(rest, projectId, { publish: async () => ['by the client'] });

  test('publishes byte for byte, and returns the message id', async () => {
    await pubsub.createTopic('bytes');
    const inbox = await listenTo(pubsub, 'bytes');
    const message = {
      data: Buffer.from([0, 255, 128]),
      attributes: { text: 'é😀' },
      orderingKey: 'k',
    };
    const [id] = await publisher.publish('bytes', [message]);
    expect(await inbox.count(1)).toMatchObject([{ id, ...message }]);
    await inbox.close();
  });

  test('a missing topic is retryable; a rejected message is not', async () => {
    await pubsub.createTopic('strict');
    const published = (topic: string, bytes: number) =>
      publisher.publish(topic, [{ data: Buffer.alloc(bytes), attributes: {} }]);
    await expect(published('nowhere', 1)).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      cause: { code: 5 },
    });
    await expect(published('strict', 0)).rejects.toMatchObject({ code: 'REFUSED' });
  });

  test.each([
    ['a large message', 'bytes', 1_000_001],
    ['a topic whose name a URL would change', 'a+b%20c', 1],
  ])('falls back to Google’s client for %s', async (_, topic, bytes) => {
    expect(await publisher.publish(topic, [{ data: Buffer.alloc(bytes), attributes: {} }])).toEqual(
      ['by the client'],
    );
  });

  test('reads a subscription as the client does', async () => {
    const [topic] = await pubsub.createTopic('read');
    const [subscription] = await topic.createSubscription('read', {
      ackDeadlineSeconds: 70,
      messageRetentionDuration: { seconds: 3_600 },
      retryPolicy: {
        minimumBackoff: { seconds: 1, nanos: 500_000_000 },
        maximumBackoff: { seconds: 20 },
      },
    });
    expect(await subscriptionOf(restSubscription(rest, subscription.name))).toEqual(
      await subscriptionOf(subscription),
    );
  });
});
