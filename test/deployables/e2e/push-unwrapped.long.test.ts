import { createServer, type Server } from 'node:http';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { type Inbox, listenTo } from '../../support/clients/received.ts';
import { type Deployed, post, startFunction } from '../../support/processes/deployables.ts';
import { longAckDeadline } from '../../support/servers/backend.ts';

const projectId = 'ptk-unwrapped';
type Called = {
  readonly message: {
    readonly data: string;
    readonly attributes: Record<string, string>;
    readonly messageId: string;
  };
};

let emulator: Emulator;
let pubsub: PubSub;
let dead: Inbox;
let dedup: Deployed;
let variables: Record<string, string>;
let sink: Server;
let calls: Called[] = [];
let answers: number[] = [];

beforeAll(async () => {
  sink = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk);
    calls.push(JSON.parse(Buffer.concat(chunks).toString()));
    response.writeHead(answers.shift() ?? 204).end();
  });
  await new Promise<void>((resolve) => sink.listen(0, '127.0.0.1', resolve));
  const address = sink.address();
  emulator = await startEmulator({});
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  await pubsub.createTopic('dead');
  dead = await listenTo(pubsub, 'dead');
  await pubsub.topic('dead').createSubscription('known');
  const settings = {
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'c',
    DEAD_LETTER_TOPIC: 'dead',
    SUBSCRIPTION: 'known',
  };
  const SINK = `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`;
  variables = { ...emulator.env, ...settings, SINK };
  dedup = await startFunction('dedup', variables);
});

afterAll(async () => {
  await Promise.all([dedup.kill(), dead.close()]);
  await pubsub.close();
  sink.closeAllConnections();
  sink.close();
  await emulator.close();
});

/**
 * Publishes the messages to a new subscription with unwrapped push delivery. Resolves once all of
 * them are acked.
 */
async function pushed(
  topic: string,
  messages: { data?: Buffer; attributes?: Record<string, string> }[],
) {
  calls = [];
  await pubsub.createTopic(topic);
  const retryPolicy = { minimumBackoff: { nanos: 100_000_000 }, maximumBackoff: { seconds: 1 } };
  await pubsub.topic(topic).createSubscription(topic, {
    pushConfig: { pushEndpoint: dedup.url, noWrapper: { writeMetadata: true } },
    retryPolicy,
    ...longAckDeadline,
  });
  for (const message of messages) {
    await pubsub.topic(topic).publishMessage(message);
    await expect
      .poll(() => emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${topic}`))
      .toBe(0);
  }
  return calls.map(({ message }) => [
    Buffer.from(message.data, 'base64').toString('latin1'),
    message.attributes,
  ]);
}

test('an order that is pushed without its wrapper reaches the sink with its attributes, and once however often it is published', async () => {
  const order = {
    data: Buffer.from('{"id": 17}'),
    attributes: { 'ptk-key': 'order-17', 'Content-Type': 'application/json' },
  };
  expect(await pushed('orders', [order, order])).toEqual([
    ['{"id": 17}', { 'ptk-key': 'order-17', 'content-type': 'application/json' }],
  ]);
});

test('an unwrapped push keeps its message id when redelivered after a failure', async () => {
  answers = [500];
  await pushed('failing', [
    { data: Buffer.from([0, 255]) },
    { attributes: { only: 'attributes' } },
  ]);
  const ids = calls.map(({ message }) => message.messageId);
  expect(ids).toEqual([ids[0], ids[0], ids[2]]);
  expect(new Set(ids).size).toBe(2);
});

test('a push without metadata is nacked with an error, unless its key comes from the data', async () => {
  calls = [];
  const push = async ({ url }: Deployed) =>
    (await fetch(url, { method: 'POST', body: new TextEncoder().encode('{"id": 17}') })).status;
  expect([await push(dedup), calls]).toEqual([500, []]);
  await expect
    .poll(() => JSON.stringify(dedup.log))
    .toContain('add --push-no-wrapper-write-metadata');
  const keyed = await startFunction('dedup', { ...variables, DEDUP_KEY: 'payload:$.id' });
  onTestFinished(() => keyed.kill());
  expect([await push(keyed), await push(keyed), calls.length]).toEqual([204, 204, 1]);
  expect(dead.messages).toEqual([]);
});

test('a background function event is a duplicate of the push with the same id', async () => {
  calls = [];
  const message = { messageId: '77', data: 'eA==', attributes: { a: '1' } };
  expect(
    await post(dedup.url, { message, subscription: `projects/${projectId}/subscriptions/known` }),
  ).toBe(204);
  const context = {
    eventId: '77',
    timestamp: '2026-01-01T00:00:00Z',
    eventType: 'google.pubsub.topic.publish',
  };
  expect(await post(dedup.url, { context, data: { data: 'eA==', attributes: { a: '1' } } })).toBe(
    204,
  );
  expect(calls).toHaveLength(1);
});

test('a 4 MB protobuf body that is not a push is dead-lettered byte for byte', async () => {
  const body = new Uint8Array(4_000_000).fill(255);
  const response = await fetch(dedup.url, {
    method: 'POST',
    headers: { 'content-type': 'application/x-protobuf' },
    body,
  });
  expect(response.status).toBe(204);
  const [letter] = await dead.count(1);
  expect(letter?.attributes).toMatchObject({ 'ptk-dead-reason': 'malformed' });
  expect(Buffer.compare(letter?.data ?? Buffer.of(), body)).toBe(0);
});
