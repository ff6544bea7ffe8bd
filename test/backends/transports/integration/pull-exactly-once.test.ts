import { PubSub, type Message as PubsubMessage } from '@google-cloud/pubsub';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../../src/emulator/server.ts';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import { startPull } from '../../../../src/low-level/pull.ts';
import type { Handler } from '../../../../src/shared/core/delivery.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../../src/testing/memory.ts';
import { neverExtending } from '../../../support/clients/targets.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { type Gate, gate } from '../../../support/time/manual-system.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

/** Runs only on the embedded emulator, because Google's has no exactly-once delivery. */
let emulator: Emulator;
let pubsub: PubSub;
const time = manualTime();
const unhandled: unknown[] = [];
const keepUnhandled = (reason: unknown) => void unhandled.push(reason);

beforeAll(async () => {
  process.on('unhandledRejection', keepUnhandled);
  emulator = await startEmulator({ time });
});

beforeEach(() => {
  emulator.faults.replace([]);
  pubsub = new PubSub({
    projectId: newProjectId(),
    apiEndpoint: emulator.pubsub.address,
    emulatorMode: true,
  });
  return () => pubsub.close();
});

afterAll(async () => {
  await emulator.close();
  process.off('unhandledRejection', keepUnhandled);
});

/**
 * Delays the redelivery until the client has sent its requests for the previous delivery. If one
 * request carried both ack ids, it would fail for both.
 */
const retryPolicy = { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 1 } };

/** Pulls from an exactly-once subscription with deduplication, and records the deliveries. */
async function pulled(name: string, handler: Handler) {
  const [topic] = await pubsub.createTopic(name);
  const [subscription] = await topic.createSubscription(name, {
    enableExactlyOnceDelivery: true,
    retryPolicy,
  });
  subscription.setOptions(neverExtending);
  const deliveries: PubsubMessage[] = [];
  const counted: string[] = [];
  const dedup = createDedup({
    consumer: name,
    store: memoryRecordStore<DedupRecord>(system.clock),
    system,
    log: silentLog,
  });
  const pull = startPull({
    subscription,
    handle: dedup(handler),
    deadLetters: keptDeadLetters(),
    system,
    log: silentLog,
    meter: { record: (metric, { why = '' }) => void counted.push(`${metric} ${why}`.trim()) },
  });
  subscription.on('message', (delivery) => deliveries.push(delivery));
  await topic.publishMessage({ data: Buffer.from('x') });
  return { pull, subscription, deliveries, counted };
}

describe('with exactly-once delivery and the real client', () => {
  test('a message whose ack is refused is redelivered, and acked without a second run', async () => {
    let runs = 0;
    emulator.faults.add({ kind: 'refuse-ack', times: 1 });
    const { pull, subscription, deliveries, counted } = await pulled('ack', async () => {
      runs += 1;
    });
    await expect.poll(() => counted).toEqual(['ptk.pull.ack_failed']);
    await time.advance(1_000);
    await expect.poll(() => deliveries.length).toBe(2);
    await expect.poll(() => emulator.pubsub.backlog(subscription.name)).toBe(0);
    await pull.close();
    expect([runs, counted]).toEqual([1, ['ptk.pull.ack_failed']]);
    expect(unhandled).toEqual([]);
  });

  test('a refused deadline extension aborts the handler’s signal, and that delivery is not acked', async () => {
    const started: Gate = gate();
    const hold = gate();
    let runs = 0;
    let signal: AbortSignal | undefined;
    const { pull, subscription, deliveries, counted } = await pulled(
      'extension',
      async (_, context) => {
        runs += 1;
        signal = context.signal;
        started.open();
        await hold.opened;
      },
    );
    await started.opened;
    const [first] = deliveries;
    // Nacks with a raw request, so the subscriber does not know that its ack id is stale.
    const reqOpts = {
      subscription: subscription.name,
      ackIds: [first?.ackId],
      ackDeadlineSeconds: 0,
    };
    await new Promise((resolve) =>
      subscription.request(
        { client: 'SubscriberClient', method: 'modifyAckDeadline', reqOpts },
        resolve,
      ),
    );
    // The client would send this deadline extension itself, up to 54 s later.
    await expect(first?.modAckWithResponse(60)).rejects.toThrow('INVALID');
    expect(signal?.reason).toMatchObject({
      message: expect.stringContaining('Pub/Sub refused to extend the delivery: INVALID'),
    });
    await time.advance(1_000);
    await expect.poll(() => deliveries.length).toBe(2);
    hold.open();
    await expect.poll(() => emulator.pubsub.backlog(subscription.name)).toBe(0);
    await pull.close();
    expect([runs, counted]).toEqual([1, ['ptk.pull.extension_ended refused']]);
    expect(unhandled).toEqual([]);
  });
});
