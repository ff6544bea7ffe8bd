import type { QueryDocumentSnapshot } from '@google-cloud/firestore';
import { shards } from '../../shared/core/message.ts';
import type { Recurrence, Version } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';
import type { DelayRecord } from '../../shared/delay/ledger.ts';
import { storedOf } from '../../shared/firestore/records.ts';
import { createReading, type Reading } from './reading.ts';
import type { Answer, Count, Page, Sources } from './sources.ts';

export type DelayedRow = {
  readonly id: string;
  readonly key: string;
  readonly target: string;
  readonly dueAtMs: number;
  readonly generation: number;
  readonly recurrence: Recurrence | undefined;
  readonly queue: string;
  /** What a button sends back, so that it changes only what its page showed. */
  readonly version: Version;
  /** What `readBody` takes. */
  readonly body: string;
};

const delaysInPage = 50;

/**
 * 50 messages that wait for their time, in order of it. What is added meanwhile moves no row from one page to another.
 * @throws MALFORMED_MESSAGE for an `after` that no page has told; STORE_UNAVAILABLE
 */
export async function readDelayed(sources: Sources, after?: string): Promise<Page<DelayedRow>> {
  const reading = createReading(sources);
  const query = pendingDelays(reading).select(...fields);
  return reading.answer(await reading.page(query, ['dueAt'], delaysInPage, after, delayedRowOf));
}

const everyShard = Array.from({ length: shards }, (_, shard) => shard);

const pendingDelays = (reading: Reading) =>
  reading.collection('ptk-delays').where('state', '==', 'pending').where('shard', 'in', everyShard).orderBy('dueAt');

/** Those that were due more than a minute ago. */
export const overdueDelays = (reading: Reading, nowMs: number) =>
  pendingDelays(reading)
    .where('dueAt', '<=', new Date(nowMs - graceMs))
    .select(...fields);

const graceMs = 60_000;
const fields = ['v', 'id', 'key', 'target', 'dueAt', 'generation', 'recurrence', 'queue'];

export function delayedRowOf(document: QueryDocumentSnapshot): DelayedRow | undefined {
  const stored = storedOf<DelayRecord>(document);
  if (!stored || !isReadable(stored.record)) return undefined;
  const { id, key, target, dueAtMs, generation, recurrence, queue } = stored.record;
  const body = `ptk-delays/${document.id}`;
  return { id, key, target, dueAtMs, generation, recurrence: recurrence ?? undefined, queue, version: stored.version, body };
}

/** How many messages are due from `fromMs` on and before `untilMs`; the first bar has what is overdue, and the last one all that comes later. */
export type Bar = Count & { readonly fromMs: number; readonly untilMs: number };

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
/** From now, where each bar but the last ends: a minute matters today, and not in a year. */
const barEndsMs: readonly number[] = [
  0,
  ...[1, 2, 5, 15, 30].map((minutes) => minutes * minuteMs),
  ...[1, 2, 4, 8, 16].map((hours) => hours * hourMs),
  ...[1, 2, 4, 7, 14, 30, 90, 365].map((days) => days * dayMs),
];

/** 20 bars, which grow with their distance from now. A read for each, and 11 where 10,000 messages or more are due in it. @throws STORE_UNAVAILABLE */
export async function readDueTimes(sources: Sources): Promise<Answer & { readonly bars: readonly Bar[] }> {
  const reading = createReading(sources);
  const nowMs = await reading.askNowMs();
  const ends = [0, ...barEndsMs.map((endMs) => nowMs + endMs), Number.POSITIVE_INFINITY];
  const bars = ends.slice(1).map(async (untilMs, index): Promise<Bar> => {
    const fromMs = ends[index] ?? 0;
    const from = pendingDelays(reading).where('dueAt', '>=', new Date(fromMs));
    return { fromMs, untilMs, ...(await reading.count(Number.isFinite(untilMs) ? from.where('dueAt', '<', new Date(untilMs)) : from)) };
  });
  return reading.answer({ bars: await Promise.all(bars) });
}
