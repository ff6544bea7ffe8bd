/**
 * Setup for redrives: a real consumer and operator, with an in-memory store, in-memory dead letters
 * and a manual clock. No server is started.
 */

import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { type RedriveParts, redrive } from '../../../src/operator/redrive/redrive.ts';
import {
  documentId,
  hash,
  type Message,
  type OutgoingMessage,
} from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import type { Redrive } from '../../../src/shared/dedup/redrive.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { silentStore } from '../../support/fakes/faulty-store.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { memoryLetters } from './memory-dead-letters.ts';

export const context = () => ({ signal: new AbortController().signal });
export const recordId = documentId('c', hash('k'));

export type RedrivingOptions = Pick<DedupParts, 'effects' | 'fingerprintOf'> & {
  readonly store?: RecordStore<DedupRecord>;
  readonly maxAttempts?: number;
  /** The number of stream replays, which the fifo layer passes in the handler's context. */
  readonly round?: number;
  /** Called at the start of each handler run, before the run is recorded. */
  readonly onRun?: (data: string, idempotencyKey?: string) => void;
};

/** A consumer with in-memory dead letters, and an operator who redrives them. */
export function redriving({
  store: given,
  maxAttempts = 0,
  round = 0,
  onRun = () => {},
  ...consumerParts
}: RedrivingOptions = {}) {
  const system = manualSystem();
  const store = given ?? memoryRecordStore<DedupRecord>(system.clock);
  const letters = memoryLetters();
  const publisher = recordingPublisher();
  const ran: string[] = [];
  const consumer = (over: RecordStore<DedupRecord> = store) =>
    createDedup({
      consumer: 'c',
      store: over,
      system,
      log: silentLog,
      ...consumerParts,
      options: { leaseMs: 1_000, maxAttempts },
    });
  const handle = consumer()(async ({ data }, { idempotencyKey }) => {
    const text = Buffer.from(data).toString();
    onRun(text, idempotencyKey);
    ran.push(text);
  });
  const deliver = async (message: Message): Promise<string> => {
    const verdict = await handle(message, { ...context(), round });
    if (verdict.kind === 'deadLetter')
      await deadLetterTopic(letters.topic, 'dead').publish(message, verdict);
    return verdict.reason;
  };
  const told: string[] = [];
  const ask = (as: Redrive, more: Partial<RedriveParts> = {}) =>
    redrive({
      deadLetters: letters,
      store,
      publisher,
      system,
      as,
      messageIds: new Set(),
      limit: Number.POSITIVE_INFINITY,
      dryRun: false,
      report: (_, fate) => void told.push(fate),
      ...more,
    });
  /** Delivers all republished messages to the consumer. */
  const deliverPublished = async () => {
    const reasons: string[] = [];
    for (const { messageId, message } of publisher.published.splice(0))
      reasons.push(await deliver(asDelivered(message, messageId)));
    return reasons;
  };
  /** Simulates a process that claims the message and dies, and then lets its lease expire. */
  const dieWith = async (message: Message) => {
    const silent = silentStore<DedupRecord>();
    const dying = {
      get: silent.get,
      put: (...args: Parameters<typeof store.put>) =>
        (args[2] === 'absent' ? store : silent).put(...args),
    };
    void consumer(dying)(() => new Promise(() => {}))(message, context());
    await system.time.advance(1_001);
  };
  return { store, letters, publisher, ran, deliver, dieWith, told, ask, deliverPublished };
}

const asDelivered = ({ data, attributes }: OutgoingMessage, messageId: string) =>
  testMessage({ messageId, data, attributes });
export const keyed = (messageId: string, data: string, more = {}) =>
  testMessage({ messageId, data, attributes: { 'ptk-key': 'k', ...more } });

/** Sets up a content conflict: the key was handled with `old`, and `new` is a dead letter. */
export async function withConflict(options?: RedrivingOptions) {
  const all = redriving(options);
  await all.deliver(keyed('m1', 'old'));
  await all.deliver(keyed('m2', 'new', { own: '1' }));
  return all;
}
