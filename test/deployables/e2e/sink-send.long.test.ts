import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { beforeAll, expect, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { post, pushBody, startFunction } from '../../support/processes/deployables.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-sink-send';
const topic = `projects/${projectId}/topics/sent`;
const received: Record<string, string>[] = [];
let db: Firestore;
let sink: Awaited<ReturnType<typeof startFunction>>;

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-sink-send-'));
  const file = join(folder, 'sink.mjs');
  writeFileSync(
    file,
    'export default async (message, { send }) => { for (const one of message.json()) await send(one); };',
  );
  const emulator = await startEmulator();
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = new Firestore({ projectId, host: emulator.firestore.address, ssl: false });
  await pubsub.createTopic('sent');
  const [subscription] = await pubsub.createSubscription('sent', 'reader');
  subscription.on('message', (message) => {
    received.push(message.attributes);
    message.ack();
  });
  sink = await startFunction('fifo', {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'billing',
    DEDUP_MODE: 'inbox',
    SINK: `module:${file}`,
  });
  return async () => {
    await Promise.all([sink.kill(), subscription.close(), db.terminate()]);
    await pubsub.close();
    await emulator.close();
    rmSync(folder, { recursive: true });
  };
});

/** Pushes a message whose handler sends `messages`. */
const sending = (key: string, messages: readonly object[]) =>
  post(
    sink.url,
    pushBody(
      { 'ptk-key': key },
      JSON.stringify(
        messages.map((one) => ({ topic, json: {}, attributes: { from: key }, ...one })),
      ),
    ),
  );

/** The key and sequence number of each message that the handler of `key` sent. */
async function relayed(key: string, count: number) {
  const found = () => received.filter(({ from }) => from === key);
  await expect
    .poll(async () => post(`${sink.url}/relay`, {}).then(() => found().length))
    .toBe(count);
  return found()
    .map((attributes) => [attributes['ptk-key'], attributes['ptk-seq']])
    .sort();
}

test('a module sink numbers a stream once, under keys that derive from the incoming key', async () => {
  const messages = [{ stream: 'new' }, { stream: 'new' }, {}];
  expect([await sending('a', messages), await sending('a', messages)]).toEqual([204, 204]);
  expect(await relayed('a', 3)).toEqual([
    ['a>0', '1'],
    ['a>1', '2'],
    ['a>2', undefined],
  ]);
});

test('a stream whose counter has no sequence numbers continues without them', async () => {
  const outbox = createOutbox({ streams: firestoreStreamStore(db, system.clock), system });
  await db.runTransaction((transaction) =>
    outbox.add(transaction, {
      topic,
      stream: 'plain',
      key: 'before',
      json: {},
      attributes: { from: 'b' },
    }),
  );
  expect(await sending('b', [{ stream: 'plain' }, { stream: 'plain' }])).toBe(204);
  expect(await relayed('b', 3)).toEqual([
    ['b>0', undefined],
    ['b>1', undefined],
    ['before', undefined],
  ]);
});

test.each([{ delayMs: 1_000 }, { deliverAt: '2099-01-01T00:00:00Z' }, { id: 'later' }])(
  'a send with %j fails its message, because nothing would release it',
  async (delay) => {
    const key = `delayed-${Object.keys(delay)}`;
    expect(await sending(key, [delay])).toBe(500);
    await expect
      .poll(() => JSON.stringify(sink.log.filter((line) => line.key === key)))
      .toMatch(/send it to the delay function's topic, with the attribute ptk-target/);
    expect((await db.collection('ptk-delays').get()).size).toBe(0);
  },
);

test('a delayed send to the delay function carries its due time', async () => {
  const attributes = { from: 'c', 'ptk-target': 'final' };
  expect(await sending('c', [{ deliverAt: '2099-01-01T00:00:00Z', attributes }])).toBe(204);
  await relayed('c', 1);
  expect(received.find(({ from }) => from === 'c')).toMatchObject({
    'ptk-target': 'final',
    'ptk-deliver-at': '2099-01-01T00:00:00.000Z',
  });
});
