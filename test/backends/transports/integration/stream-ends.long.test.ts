import { type Message, PubSub, type v1 } from '@google-cloud/pubsub';
import { PubSub as OldestPubSub } from 'pubsub-oldest';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { connect } from '../../../../src/entry/index.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { hangMs } from '../../../support/time/until.ts';

const name = 'projects/shop/subscriptions/jobs';

/** A worker with a window of 24 messages, whose handlers run until `finish`. */
async function busyWorker(Client: typeof PubSub, enableExactlyOnceDelivery: boolean) {
  const emulator = await startEmulator();
  const apiEndpoint = emulator.pubsub.address;
  const pubsub = new Client({ projectId: 'shop', apiEndpoint, emulatorMode: true });
  const [topic] = await pubsub.createTopic('jobs');
  await topic.createSubscription('jobs', { enableExactlyOnceDelivery });
  const ptk = await connect({ projectId: 'shop', emulator, log: silentLog, pubsub, create: false });
  const emit = vi.spyOn(Object.getPrototypeOf(pubsub.subscription('jobs')), 'emit');
  onTestFinished(async () => {
    emit.mockRestore();
    finished.resolve();
    await ptk.close();
    await pubsub.close();
    await emulator.close();
  });
  const finished = Promise.withResolvers<void>();
  const started: string[] = [];
  const signals: AbortSignal[] = [];
  const handle = ({ key }: { key: string }, { signal }: { signal: AbortSignal }) =>
    started.push(key) && signals.push(signal) && finished.promise;
  await ptk.subscribe('jobs', handle, { concurrency: 10 });
  const deliveries = () => emulator.pubsub.history().filter(({ kind }) => kind === 'delivered');
  const received = () =>
    emit.mock.calls.flatMap(([event, message]) => (event === 'message' ? [message] : []));
  return {
    emulator,
    received: () => received().length,
    /** Sends the extension that the client would send before the first delivery's deadline. */
    extendFirst: () => (received()[0] as Message).modAckWithResponse(60),
    /** Ends a delivery behind the worker's back, as a lost extension does. */
    async expireOne() {
      const ackIds = [emulator.pubsub.messages(name)[0]?.lease?.ackId ?? ''];
      const client = await pubsub.getClientAsync_({ client: 'SubscriberClient' });
      await (client as unknown as v1.SubscriberClient).modifyAckDeadline({
        subscription: name,
        ackIds,
        ackDeadlineSeconds: 0,
      });
    },
    health: async () => (await ptk.health()).subscriptions[0]?.state,
    remove: () => pubsub.subscription('jobs').delete(),
    recreate: () => topic.createSubscription('jobs', { enableExactlyOnceDelivery }),
    started,
    signals,
    finish: finished.resolve,
    deliveries: () => deliveries().length,
    publish: (count: number) =>
      Promise.all(Array.from({ length: count }, () => topic.publishMessage({ json: {} }))),
  };
}

describe.each([
  ['the newest client', PubSub, false],
  ['the newest client and exactly-once delivery', PubSub, true],
  ['the oldest client', OldestPubSub as never, false],
  ['the oldest client and exactly-once delivery', OldestPubSub as never, true],
])('with %s', (_, Client, isExactlyOnce) => {
  test('a reopened stream brings only what the window has room for', async () => {
    const worker = await busyWorker(Client, isExactlyOnce);
    const { pubsub } = worker.emulator;
    await worker.publish(10);
    await vi.waitFor(() => expect(worker.started).toHaveLength(10), { timeout: hangMs });
    pubsub.endStreams();
    await vi.waitFor(() => expect(pubsub.openStreams()).toEqual([name]), { timeout: hangMs });
    await worker.publish(90);
    await vi.waitFor(() => expect(worker.received()).toBeGreaterThanOrEqual(24), {
      timeout: hangMs,
    });
    expect(worker.deliveries()).toBe(24);

    pubsub.endStreams();
    worker.finish();
    await vi.waitFor(() => expect(pubsub.backlog(name)).toBe(0), { timeout: hangMs });
    expect([worker.started.length, worker.deliveries()]).toEqual([100, 100]);
  });

  test('a full worker reads the replacement of an expired delivery, and so extends it', async () => {
    const worker = await busyWorker(Client, isExactlyOnce);
    await worker.publish(30);
    await vi.waitFor(() => expect(worker.received()).toBe(24), { timeout: hangMs });
    await worker.expireOne();
    await vi.waitFor(() => expect(worker.received()).toBe(25), { timeout: hangMs });
  });

  test('a full worker reports a deleted subscription, without a warning of Node', async () => {
    const emitWarning = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => emitWarning.mockRestore());
    const worker = await busyWorker(Client, isExactlyOnce);
    await worker.publish(30);
    await vi.waitFor(() => expect(worker.received()).toBe(24), { timeout: hangMs });
    await worker.remove();
    await vi.waitFor(async () => expect(await worker.health()).toBe('gone'), { timeout: hangMs });
    expect(emitWarning.mock.calls.filter((call) => /Overflow/.test(String(call)))).toEqual([]);
  });
});

test('a refused extension does not stop a handler, and the message is handled once', async () => {
  const worker = await busyWorker(PubSub, true);
  await worker.publish(1);
  await vi.waitFor(() => expect(worker.started).toHaveLength(1), { timeout: hangMs });
  await worker.expireOne();
  await vi.waitFor(() => expect(worker.received()).toBe(2), { timeout: hangMs });
  await expect(worker.extendFirst()).rejects.toThrow('INVALID');
  expect(worker.signals[0]?.aborted).toBe(false);
  worker.finish();
  await vi.waitFor(() => expect(worker.emulator.pubsub.backlog(name)).toBe(0), { timeout: hangMs });
  expect(worker.started).toHaveLength(1);
});

test('after an error has closed it, a full stream still reads the replacement of a delivery', async () => {
  const worker = await busyWorker(PubSub, false);
  await worker.remove();
  await vi.waitFor(async () => expect(await worker.health()).toBe('gone'), { timeout: hangMs });
  await worker.recreate();
  await worker.publish(30);
  await vi.waitFor(() => expect(worker.received()).toBe(24), { timeout: hangMs });
  await worker.expireOne();
  await vi.waitFor(() => expect(worker.received()).toBe(25), { timeout: hangMs });
});
