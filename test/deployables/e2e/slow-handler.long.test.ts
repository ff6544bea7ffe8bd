import { createServer, type Server, type ServerResponse } from 'node:http';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { type Deployed, startFunction } from '../../support/processes/deployables.ts';
import { untilAcked } from '../../support/servers/backend.ts';

const projectId = 'ptk-slow';
/** The shortest ack deadline that Pub/Sub allows, which Eventarc's subscriptions use. */
const ackDeadlineMs = 10_000;

let emulator: Emulator<ManualTime>;
let pubsub: PubSub;
let sink: Server;
let plain: Deployed;
let dedup: Deployed;
/** The sink's pending responses, in order of arrival. */
let held: ServerResponse[] = [];
let onCall = () => {};
const calledTimes = (times: number) =>
  new Promise<void>((resolve) => {
    onCall = () => held.length >= times && resolve();
    onCall();
  });

beforeAll(async () => {
  sink = createServer((request, response) => {
    request.resume().once('end', () => {
      held.push(response);
      onCall();
    });
  });
  await new Promise<void>((resolve) => sink.listen(0, '127.0.0.1', resolve));
  const address = sink.address();
  emulator = await startEmulator({ time: manualTime(Date.now()) });
  const SINK = `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`;
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'c',
    SINK,
    DEDUP_LEASE_MS: '600000',
  };
  [plain, dedup] = await Promise.all([
    startFunction('dedup', { ...env, DEDUP_MODE: 'off' }),
    startFunction('dedup', env),
  ]);
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
});

afterEach(() => {
  for (const response of held) response.end();
  held = [];
});

afterAll(async () => {
  await Promise.all([plain.kill(), dedup.kill(), pubsub.close()]);
  sink.closeAllConnections();
  sink.close();
  await emulator.close();
});

async function publishTo(name: string, { url }: Deployed): Promise<void> {
  await pubsub.createTopic(name);
  await pubsub.topic(name).createSubscription(name, {
    pushConfig: { pushEndpoint: url },
    ackDeadlineSeconds: ackDeadlineMs / 1_000,
  });
  await pubsub.topic(name).publishMessage({ data: Buffer.from('x') });
  await emulator.time.settled();
}

/**
 * The number of pushes to a subscription. Unlike the sink's call count, this number is up to date
 * as soon as `advance` returns.
 */
const deliveriesTo = (name: string) =>
  emulator.pubsub
    .history()
    .filter(
      ({ kind, resource }) => kind === 'delivered' && resource.endsWith(`/subscriptions/${name}`),
    ).length;

describe('a handler that takes longer than the ack deadline', () => {
  test('conformance 94: is called again at the deadline while still running, and not before', async () => {
    await publishTo('plain', plain);
    await calledTimes(1);
    await emulator.time.advance(ackDeadlineMs - 1);
    expect([deliveriesTo('plain'), held.length]).toEqual([1, 1]);
    await emulator.time.advance(1);
    await calledTimes(2);
    // Neither call has a response yet, so both are running concurrently.
    expect(held).toHaveLength(2);
    for (const response of held) response.end();
    await untilAcked(emulator, projectId, 'plain');
  });

  test('conformance 94: runs only once with dedup, despite redeliveries', async () => {
    await publishTo('deduped', dedup);
    await calledTimes(1);
    await emulator.time.advance(ackDeadlineMs);
    await emulator.time.advance(ackDeadlineMs);
    expect([deliveriesTo('deduped'), held.length]).toEqual([3, 1]);
    held[0]?.end();
    await untilAcked(emulator, projectId, 'deduped');
    expect(held).toHaveLength(1);
  });
});
