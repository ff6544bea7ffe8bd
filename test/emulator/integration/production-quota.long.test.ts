import { expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { type EmulatorOptions, startEmulator } from '../../../src/emulator/server.ts';
import { rawPubsub, worker } from '../support/pubsub-raw.ts';
import { codeOf } from '../support/pubsub-targets.ts';

type Handler = (call: { request: object }, answer: (error: unknown) => void) => void;

/** An emulator on which the project `shop` has made 6,000 administrator operations. */
async function spent(options: EmulatorOptions) {
  const time = manualTime();
  const emulator = await startEmulator({ ...options, time });
  const raw = rawPubsub({ name: 'embedded', address: emulator.pubsub.address }, 'shop');
  onTestFinished(async () => {
    raw.close();
    await emulator.close();
  });
  const names = await worker(raw);
  // Calls the gRPC handlers directly, so that thousands of calls take milliseconds.
  const handlers: Record<string, Handler> = {};
  emulator.pubsub.register({ addService: (_, more) => void Object.assign(handlers, more) });
  const request = { topic: names.topic };
  for (let used = 2; used < 5_999; used++) handlers.GetTopic?.({ request }, () => {});
  await raw.publish(names.topic, ['uses no quota']);
  const getTopic = () => codeOf(raw.call('GetTopic', request));
  expect(await getTopic()).toBe('OK');
  return { emulator, time, raw, getTopic, ...names };
}

test('after 6,000 administrator operations, every further one of the project is RESOURCE_EXHAUSTED and not applied', async () => {
  const { emulator, raw, topic, subscription } = await spent({ production: true });
  const foreign = 'projects/other';
  const requests = {
    GetTopic: { topic },
    ListTopics: { project: raw.project },
    UpdateTopic: { topic: { name: topic } },
    CreateSubscription: { name: `${subscription}-2`, topic: `${foreign}/topics/orders` },
    DeleteSubscription: { subscription },
    GetSnapshot: { snapshot: `${raw.project}/snapshots/one` },
    ValidateMessage: { parent: raw.project, name: `${foreign}/schemas/order` },
    TestIamPermissions: { resource: topic },
  };
  for (const [method, request] of Object.entries(requests))
    expect([method, await codeOf(raw.call(method, request))]).toEqual([
      method,
      'RESOURCE_EXHAUSTED',
    ]);

  const response = await fetch(`http://${emulator.pubsub.address}/v1/${topic}`);
  expect([response.status, await response.json()]).toMatchObject([
    429,
    { error: { status: 'RESOURCE_EXHAUSTED', details: [{ reason: 'RATE_LIMIT_EXCEEDED' }] } },
  ]);

  await raw.call('CreateSubscription', { name: `${foreign}/subscriptions/worker`, topic });
  await raw.publish(topic, ['still flows']);
  emulator.faults.replace([]);
  const received = await raw.pull(subscription);
  await raw.modifyDeadline(subscription, received, 30);
  await raw.acknowledge(subscription, received);
  expect([received.length, emulator.pubsub.backlog(subscription)]).toEqual([2, 0]);
});

test('the quota returns after a minute', async () => {
  const { time, getTopic } = await spent({ production: true });
  await time.advance(59_999);
  expect(await getTopic()).toBe('RESOURCE_EXHAUSTED');
  await time.advance(1);
  expect(await getTopic()).toBe('OK');
});

test('a reset restores the quota', async () => {
  const { emulator, getTopic } = await spent({ production: true });
  expect(await getTopic()).toBe('RESOURCE_EXHAUSTED');
  await emulator.reset();
  expect(await getTopic()).toBe('NOT_FOUND');
});

test('strict mode alone has no quota', async () => {
  const { getTopic } = await spent({ strict: true });
  expect(await getTopic()).toBe('OK');
});
