import type { QueryDocumentSnapshot } from '@google-cloud/firestore';
import { storedOf } from '../../shared/firestore/records.ts';
import type { Entry } from '../../shared/outbox/decide.ts';
import { createReading, type Reading } from './reading.ts';
import type { Page, Sources } from './sources.ts';

export type OutboxRow = {
  /** Empty for an entry without a stream. */
  readonly stream: string;
  readonly epoch: number;
  readonly seq: number;
  readonly key: string;
  readonly topic: string;
  readonly attempts: number;
  /** When a relay may publish it; `undefined` for a dead one. */
  readonly dueAtMs: number | undefined;
  readonly writtenAtMs: number;
  /** What `readBody` takes. */
  readonly body: string;
};

/** `overdue`: not published a minute after a relay might have. `dead`: its topic refused it. */
export type OutboxList = 'overdue' | 'dead';

const entriesInPage = 50;
const graceMs = 60_000;

/**
 * 50 entries of the outbox: those overdue in order of time, the dead ones by stream and number.
 * @throws MALFORMED_MESSAGE for an `after` that no page has told; STORE_UNAVAILABLE
 */
export async function readOutbox(sources: Sources, list: OutboxList = 'overdue', after?: string): Promise<Page<OutboxRow>> {
  const reading = createReading(sources);
  if (list === 'overdue') {
    const query = overdueEntries(reading, await reading.askNowMs());
    return reading.answer(await reading.page(query, ['nextAttemptAt'], entriesInPage, after, outboxRowOf));
  }
  return reading.answer(await reading.page(deadEntries(reading), ['stream', 'epoch', 'seq'], entriesInPage, after, outboxRowOf));
}

/** Only pending entries have the instant. */
export const overdueEntries = (reading: Reading, nowMs: number) =>
  reading
    .collection('ptk-outbox')
    .where('nextAttemptAt', '<=', new Date(nowMs - graceMs))
    .orderBy('nextAttemptAt')
    .select(...fields);

export const deadEntries = (reading: Reading) =>
  reading
    .collection('ptk-outbox')
    .where('state', '==', 'dead')
    .orderBy('stream')
    .orderBy('epoch')
    .orderBy('seq')
    .select(...fields);

const fields = ['stream', 'epoch', 'seq', 'key', 'topic', 'attempts', 'nextAttemptAt'];

export function outboxRowOf(document: QueryDocumentSnapshot): OutboxRow | undefined {
  const stored = storedOf<Partial<Entry> & Omit<Entry, 'nextAttemptAtMs'>>(document);
  if (!stored) return undefined;
  const { stream, epoch, seq, key, topic, attempts, nextAttemptAtMs } = stored.record;
  const body = `ptk-outbox/${document.id}`;
  return { stream, epoch, seq, key, topic, attempts, dueAtMs: nextAttemptAtMs, writtenAtMs: stored.writtenAtMs, body };
}
