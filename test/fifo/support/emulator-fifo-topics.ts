/**
 * Setup for streams. Publishers, consumers, operator commands and Google's clients are real, and
 * run in this process. Pub/Sub and Firestore are emulated.
 */

import { Duration, PubSub } from '@google-cloud/pubsub';
import { afterAll, expect, onTestFinished, vi } from 'vitest';
import type { ManualTime, Time } from '../../../src/emulator/core/time.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import type { Publisher, System } from '../../../src/shared/core/ports.ts';
import type { FifoHandler } from '../../../src/shared/fifo/fifo.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import type { Databases } from '../../support/databases/firestore-databases.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { keptMeter } from '../../support/setups/memory-dedup-workers.ts';
import { countingTimers } from '../../support/time/clocks.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { hangMs } from '../../support/time/until.ts';

/** One call of a handler. `attempt` is Pub/Sub's delivery count, if Pub/Sub provides it. */
export type Run = {
  readonly stream: string;
  readonly seq: number;
  readonly data: string;
  readonly attempt: number | undefined;
};

type ConsumerParts = Partial<Omit<FifoParts, 'store'>> & {
  readonly subscription: string;
  readonly handle?: Handler;
};

/**
 * Intervals longer than any test. So the periodic search for stalled streams (the sweep) runs only
 * when a test calls it, and advancing the clock never expires an ack deadline.
 */
const longIntervals = { sweepEveryMs: 3_600_000, ackDeadlineSeconds: 600 };

/**
 * Sets up publishers, pulling processes of one consumer, and an operator, with real Pub/Sub and
 * Firestore clients.
 *
 * @param time the emulator's clock, if the test advances it manually
 */
export function fifoTopics(databases: Databases<Time>, time?: ManualTime) {
  const system: System = { ...patientSystem, clock: time ?? patientSystem.clock };
  const clients: PubSub[] = [];
  let topics = 0;
  afterAll(() => Promise.all(clients.map((client) => client.close())));
  const pubsubClient = (projectId: string) => {
    const client = new PubSub({ projectId, apiEndpoint: databases.emulator.pubsub.address });
    clients.push(client);
    return client;
  };

  return async () => {
    const { sequencer, relay, client, ...parts } = sequencing(databases, system);
    const pubsub = pubsubClient(parts.projectId);
    const topic = `stream-${++topics}`;
    await pubsub.createTopic(topic);
    const publisher = pubsubPublisher(pubsub);
    const runs: Run[] = [];
    const received: number[] = [];
    const meter = keptMeter();
    const deadLetters = keptDeadLetters();
    const logged: { level: string; text: string; fields: object }[] = [];
    const at = (level: string) => (fields: object, text: string) =>
      void logged.push({ level, text, fields });
    const log = { ...silentLog, warn: at('warn'), error: at('error') };
    const subscriptions: string[] = [];
    const unacked = () => subscriptions.flatMap((name) => databases.emulator.pubsub.messages(name));
    /** Polls `check`, and triggers the deliveries that are due before each poll. */
    const until = (check: () => unknown) =>
      vi.waitFor(
        async () => {
          await time?.advance(0);
          await check();
        },
        { timeout: hangMs, interval: 10 },
      );
    /** Counts the consumers' timers. Each lease and each pending store call has a timer. */
    const consumerClock = countingTimers(system.clock);
    const shared = { consumer: 'c', system, log, deadLetters };
    return {
      ...parts,
      system,
      topic,
      pubsub,
      publisher,
      runs,
      /** The number of deliveries that each process received. */
      received,
      meter,
      deadLetters,
      logged,
      draft: (key: string, more: Parameters<typeof draft>[1] = {}) =>
        draft(key, { topic, ...more }),
      sequencer: (more: Parameters<typeof sequencer>[0] = {}) => sequencer({ publisher, ...more }),
      relay: (more: Parameters<typeof relay>[0] = {}) => relay({ publisher, ...more }),
      async subscribe(
        settings: Parameters<ReturnType<PubSub['topic']>['createSubscription']>[1] = {},
      ): Promise<string> {
        const name = `${topic}-${++topics}`;
        await pubsub.topic(topic).createSubscription(name, settings);
        subscriptions.push(pubsub.subscription(name).name);
        return name;
      },
      /** Starts a consumer process with its own clients, which stops when the test ends. */
      consumer({
        subscription,
        handle = async () => {},
        options,
        ...more
      }: ConsumerParts): FifoHandler {
        const fifo = connectFifo({
          ...shared,
          system: { ...system, clock: consumerClock },
          store: firestoreFifoStore(client(), system.clock),
          meter,
          // Tests advance time by up to 20 s while a store call may be in flight.
          options: { startSettleMs: 0, storeTimeoutMs: 60_000, ...options },
          ...more,
        })(async (message, context) => {
          const { attributes, data, deliveryAttempt } = message;
          const stream = attributes['ptk-stream'] ?? '';
          runs.push({
            stream,
            seq: Number(attributes['ptk-seq']),
            data: Buffer.from(data).toString(),
            attempt: deliveryAttempt,
          });
          return handle(message, context);
        });
        const process = received.push(0) - 1;
        const minAckDeadline = Duration.from({ seconds: longIntervals.ackDeadlineSeconds });
        const pull = startPull({
          subscription: pubsubClient(parts.projectId).subscription(subscription, {
            minAckDeadline,
          }),
          handle: Object.assign((...delivery: Parameters<typeof fifo>) => {
            received[process] = (received[process] ?? 0) + 1;
            return fifo(...delivery);
          }, fifo),
          deadLetters,
          system: patientSystem,
          log,
          options: { sweepEveryMs: longIntervals.sweepEveryMs, closeTimeoutMs: 0 },
        });
        onTestFinished(() => pull.close());
        return fifo;
      },
      /**
       * The operator's stream commands. If a consumer's `sweep` is passed, that consumer
       * immediately handles the messages that a command unblocks.
       */
      commands: (sweep?: FifoHandler['sweep']) =>
        createFifoCommands({
          ...shared,
          store: firestoreFifoStore(client(), system.clock),
          ...(sweep && { sweep }),
        }),
      seqs: (stream = 's') => runs.filter((run) => run.stream === stream).map(({ seq }) => seq),
      cursor: async (stream = 's') => (await parts.db.doc(`ptk-cursors/c~${stream}`).get()).data(),
      parked: async () =>
        (await parts.db.collection('ptk-parked').get()).docs.map((document) =>
          Number(document.get('seq')),
        ),
      unacked,
      until,
      /**
       * Waits until all messages are acked and no work is pending, so the clock can safely advance.
       */
      untilAcked: () =>
        until(() => expect([unacked(), consumerClock.pendingTimers()]).toEqual([[], 0])),
    };
  };
}

/** A publisher that drops the messages with these sequence numbers, but reports success. */
export const losing = (publisher: Publisher, ...numbers: readonly number[]): Publisher => ({
  async publish(topic, messages) {
    const kept = messages.filter(
      ({ attributes }) => !numbers.includes(Number(attributes['ptk-seq'])),
    );
    if (kept.length > 0) await publisher.publish(topic, kept);
    return messages.map((_, index) => `lost-${index}`);
  },
});
