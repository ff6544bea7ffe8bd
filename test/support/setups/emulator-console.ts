import { asRelayLeases } from '../../../src/shared/outbox/store.ts';
/**
 * Setup for console tests. Publishers, consumers and the pages' queries are real. The database is
 * Postgres, or an emulated Firestore with Terraform's indexes. The test advances its clock.
 */

import { readFileSync } from 'node:fs';
import { afterAll, expect, onTestFinished, TestRunner } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import {
  checkIndexes,
  type IndexDefinitions,
} from '../../../src/emulator/firestore/index-definitions.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { createRelay } from '../../../src/low-level/relay.ts';
import { diagnoseStream } from '../../../src/operator/diagnosis/read-stream.ts';
import type { ReadResult, Sources } from '../../../src/operator/diagnosis/sources.ts';
import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import type { RedisClient } from '../../../src/shared/backends/redis/client.ts';
import { duplicatesInRedis } from '../../../src/shared/backends/redis/duplicates.ts';
import { redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import type { Message, OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { createDelays, type Delays } from '../../../src/shared/delay/client.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { createRuntimeSequencer } from '../../../src/shared/outbox/sequencer.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../clients/targets.ts';
import { newProjectId } from '../data/unique-names.ts';
import { onFirestore } from '../databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../databases/store-under-test.ts';
import { recordingPublisher } from '../fakes/recording-publisher.ts';
import { patientSystem } from '../time/patient-system.ts';

export const shippedIndexes: IndexDefinitions = checkIndexes(
  JSON.parse(
    readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
  ),
);

export const minute = 60_000;
export const noon = Date.parse('2026-01-01T12:00:00Z');

/** The console's data sources for a Redis without a key prefix. */
export const redisSources = (client: RedisClient) => ({
  records: redisRecordStore<DedupRecord>(client, 'ptk:dedup:'),
  duplicatesIn: duplicatesInRedis(client, '').read,
});

/**
 * Starts one emulator for the test file, or for the calling test. `open` returns an empty database
 * with the publishers, consumers and commands that use it.
 */
export async function consoleWorlds(indexes = shippedIndexes) {
  const time = manualTime(noon);
  const emulator = await startEmulator({ time, firestore: { indexes } });
  // Only the test advances the wall clock, but timers run in real time.
  const system = { ...patientSystem, clock: { ...patientSystem.clock, nowMs: () => time.nowMs() } };
  const clients: ReturnType<typeof firestoreClient>[] = [];
  const stores: StoreUnderTest[] = [];
  const atEnd = TestRunner.getCurrentTest() ? onTestFinished : afterAll;
  atEnd(async () => {
    await Promise.all([
      ...clients.map((client) => client.terminate()),
      ...stores.map(({ close }) => close()),
    ]);
    await emulator.close();
  });

  const open = () => {
    const projectId = newProjectId();
    const firestore = () => {
      const db = firestoreClient(emulator.firestore.address, projectId);
      clients.push(db);
      return db;
    };
    const opened = storeUnderTest({ projectId, system, firestore, time });
    stores.push(opened);
    const { store } = opened;
    const publisher = recordingPublisher();
    const deadLetters = keptDeadLetters();
    const shared = { system, log: silentLog };
    const parts = { ...shared, streams: store.streams, publisher };
    const sources: Sources = { store, clock: system.clock };
    const signal = new AbortController().signal;
    const arrived = (
      { attributes, data, orderingKey = '' }: OutgoingMessage,
      messageId: string,
    ): Message =>
      testMessage({ messageId, attributes, data, orderingKey, publishTimeMs: time.nowMs() });
    return {
      ...opened,
      projectId,
      firestore,
      publisher,
      /** It does not repeat a failed publish, whose reads would count towards a later test. */
      sequencer: () => createRuntimeSequencer(parts),
      relay: () => createRelay({ ...parts, leases: asRelayLeases(store.relayLeases) }),
      /** Commits a message without a stream. */
      addToOutbox: (topic: string, key: string) =>
        store.transaction((transaction) =>
          createOutbox(parts).add(transaction, { topic, key, data: Buffer.from('') }),
        ),
      sources,
      time,
      deadLetters,
      /**
       * Creates a consumer process, `fifo(dedup(handle))`. Its `deliver` passes it the published
       * messages with the given keys, in that order.
       */
      consumer(
        consumer: string,
        handle: Handler = async () => {},
        { dedup, ...fifo }: { dedup?: Partial<DedupParts> } & Partial<FifoParts> = {},
      ) {
        const once = createDedup({ ...shared, consumer, store: store.records, ...dedup })(handle);
        const inOrder = createFifo({
          ...shared,
          consumer,
          store: store.cursors,
          deadLetters,
          ...fifo,
        })(once);
        const deliver = async (...keys: readonly string[]) => {
          const verdicts: string[] = [];
          for (const key of keys) {
            const one = publisher.published.findLast(
              ({ message }) => message.attributes['ptk-key'] === key,
            );
            if (!one) throw new Error(`nothing was published under ${key}`);
            const { kind, reason } = await inOrder(arrived(one.message, one.messageId), { signal });
            verdicts.push(`${kind} ${reason}`);
          }
          return verdicts;
        };
        return { deliver, sweep: inOrder.sweep };
      },
      commands: (consumer: string) =>
        createFifoCommands({
          ...shared,
          consumer,
          store: store.cursors,
          deadLetters,
          diagnose: (stream) => diagnoseStream(sources, consumer, stream),
        }),
      /** A client for delayed messages with ids. Its scheduler creates no tasks. */
      delays: (): Delays =>
        createDelays({
          ...shared,
          publisher,
          finalTopic: 't',
          targets: 'any',
          queues: ['q'],
          calendar,
          ledger: store.delays,
          payloads: store.payloads,
          scheduler: {
            schedule: async () => {},
            remove: async () => {},
            exists: async () => true,
            stateOf: async () => 'running',
          },
        }),
      /** Runs a page's read function. On Firestore, checks that it reports its true read count. */
      async read<Given extends readonly unknown[], A extends ReadResult>(
        of: (sources: Sources, ...given: Given) => Promise<A>,
        ...given: Given
      ): Promise<A> {
        const before = emulator.firestore.documentReads();
        const answer = await of(sources, ...given);
        expect(answer.lacksIndex).toBe(false);
        if (onFirestore) expect(answer.reads).toBe(emulator.firestore.documentReads() - before);
        return answer;
      },
    };
  };
  return { open, time, emulator };
}
