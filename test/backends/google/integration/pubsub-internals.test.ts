/**
 * Tests each workaround in `pubsub-internals.ts` against the installed Pub/Sub client. If an
 * assertion about the client's own behaviour fails, remove that workaround.
 */

import { inspect } from 'node:util';
import { type Message, PubSub, type Subscription } from '@google-cloud/pubsub';
import { afterAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../../src/emulator/server.ts';
import {
  onExtensionRefused,
  outstandingOf,
  publisherClientOf,
} from '../../../../src/shared/backends/google/pubsub-internals.ts';
import { closeClient } from '../../../../src/shared/backends/transports/pull-client.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { listenTo } from '../../../support/clients/received.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { patient, patientSystem } from '../../../support/time/patient-system.ts';

const emulator = await startEmulator({ time: manualTime() });
afterAll(() => emulator.close());

let pubsub: PubSub;
beforeEach(() => {
  pubsub = new PubSub({
    projectId: newProjectId(),
    apiEndpoint: emulator.pubsub.address,
    emulatorMode: true,
  });
  return () => pubsub.close();
});

test('getClientAsync_: the public way to publish replaces {{projectId}} in attributes', async () => {
  const [topic] = await pubsub.createTopic('templates');
  const inbox = await listenTo(pubsub, 'templates');
  const message = (way: string) => ({
    data: Buffer.from('x'),
    attributes: { way, text: '{{projectId}}' },
  });
  await topic.publishMessage(message('public'));
  await (await publisherClientOf(pubsub)).publish({
    topic: topic.name,
    messages: [message('private')],
  });
  const texts = Object.fromEntries(
    (await inbox.count(2)).map(({ attributes }) => [attributes.way, attributes.text]),
  );
  await inbox.close();
  expect(texts).toEqual({ public: pubsub.projectId, private: '{{projectId}}' });
});

test('_subscriber: no public member of a subscription returns its flow control limits', () => {
  const subscription = pubsub.subscription('limited', {
    flowControl: { maxMessages: 7, maxBytes: 9_000 },
  });
  expect(outstandingOf(subscription)).toEqual({ messages: 7, bytes: 9_000 });
  const reviewed =
    `pubsub iam topic metadata request constructor name isOpen projectId close create createSnapshot delete detached exists get
    getMetadata modifyPushConfig open seek setMetadata setOptions snapshot`.split(/\s+/);
  const members = [subscription, Object.getPrototypeOf(subscription)].flatMap((object) =>
    Object.getOwnPropertyNames(object),
  );
  expect(members.filter((name) => !/^_|_$/.test(name) && !reviewed.includes(name))).toEqual([]);
});

const patientClock = patient(patientSystem, 1_000).clock;
const closeGracefully = (subscription: Subscription) =>
  closeClient(subscription, patientClock, silentLog, 1_000).closed;

test.each([
  ['the public close drops them', (subscription: Subscription) => subscription.close(), false, 1],
  ['closeClient receives them', closeGracefully, false, 2],
  ['closeClient receives them with exactly-once delivery', closeGracefully, true, 2],
])(
  '_streams: with messages in transit, %s',
  async (_, close, enableExactlyOnceDelivery, expected) => {
    const [topic] = await pubsub.createTopic('transit');
    await topic.createSubscription('transit', { enableExactlyOnceDelivery });
    // With these options the client stops reading after one message, but Pub/Sub still sends the
    // next message.
    const subscription = pubsub.subscription('transit', {
      flowControl: { maxMessages: 1 },
      useLegacyFlowControl: true,
    });
    const received: Message[] = [];
    subscription.on('message', (message) => received.push(message));
    await topic.publishMessage({ data: Buffer.from('1') });
    await expect.poll(() => received).toHaveLength(1);
    await topic.publishMessage({ data: Buffer.from('2') });
    const [{ stream }] = Object(subscription)._subscriber._stream._streams;
    await expect.poll(() => stream.read(0) ?? stream.readableLength).toBe(1);

    const whileOpen: boolean[] = [];
    subscription.on('message', (message) => {
      whileOpen.push(subscription.isOpen);
      message.ack();
    });
    const closed = close(subscription);
    await expect.poll(() => subscription.isOpen).toBe(false);
    received[0]?.ack();
    await closed;
    expect(received).toHaveLength(expected);
    expect(whileOpen).not.toContain(false);
  },
);

test('modAckWithResponse: the client extends deadlines through it, and no event identifies a delivery whose extension is refused', async () => {
  const [topic] = await pubsub.createTopic('refused');
  // Time stands still, so the nacked message is not redelivered.
  const retryPolicy = { minimumBackoff: { seconds: 10 } };
  const [subscription] = await topic.createSubscription('refused', {
    enableExactlyOnceDelivery: true,
    retryPolicy,
  });
  onTestFinished(() => subscription.close());
  await topic.publishMessage({ data: Buffer.from('x') });
  const message = await new Promise<Message>((resolve) => subscription.on('message', resolve));
  const refused = new Promise((resolve) => onExtensionRefused(message, resolve));
  subscription.on('debug', () => {});
  const emit = vi.spyOn(subscription, 'emit');
  // Nacks with a raw request, so the subscriber does not know that its ack id is stale.
  const reqOpts = {
    subscription: subscription.name,
    ackIds: [message.ackId],
    ackDeadlineSeconds: 0,
  };
  await new Promise((resolve) =>
    subscription.request(
      { client: 'SubscriberClient', method: 'modifyAckDeadline', reqOpts },
      resolve,
    ),
  );

  // Extends the ack deadlines now. The client's own timer would do so up to 54 s later.
  const leases = Reflect.get(subscription, '_subscriber')._inventory;
  leases._extendDeadlines();
  expect(await refused).toMatchObject({ errorCode: 'INVALID' });
  await expect.poll(() => leases.size).toBe(0);
  const events = emit.mock.calls.map(([name, payload]) => [
    name,
    payload?.message ?? inspect(payload),
  ]);
  expect(events.filter(([name, text]) => name !== 'debug' || text.includes(message.ackId))).toEqual(
    [],
  );
});

test('_inventory: the client pauses its stream at the limit that it also gives Pub/Sub', async () => {
  const [topic] = await pubsub.createTopic('full');
  await topic.createSubscription('full');
  const subscription = pubsub.subscription('full', { flowControl: { maxMessages: 1 } });
  onTestFinished(() => subscription.close());
  const received = new Promise((resolve) => subscription.on('message', resolve));
  await topic.publishMessage({ data: Buffer.from('x') });
  await received;
  expect(Reflect.get(subscription, '_subscriber')._stream.isPaused()).toBe(true);
});
