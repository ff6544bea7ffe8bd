import type { QueryDocumentSnapshot } from '@google-cloud/firestore';
import type { Failure } from '../../shared/core/errors.ts';
import { isReadable } from '../../shared/core/records.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { storedOf } from '../../shared/firestore/records.ts';
import type { RedisClient } from '../../shared/redis/client.ts';
import { duplicatesInRedis } from '../../shared/redis/duplicates.ts';
import { type HungRow, readHung } from './hung.ts';
import { createReading, type Reading } from './reading.ts';
import type { Answer, Some, Sources } from './sources.ts';
import { consumerIn } from './streams.ts';

/** A key whose last run failed. Its message comes again, or is a dead letter. */
export type FailedRow = {
  readonly consumer: string;
  readonly key: string;
  readonly stream: string | undefined;
  readonly attempts: number;
  readonly failure: Failure & { readonly failedAtMs: number };
};

/** Deliveries that did no harm, in the hour that begins at `hourAtMs`: `counts` by kind, as `ptk.dedup.duplicates` has them. */
export type DuplicatesHour = { readonly hourAtMs: number; readonly consumer: string; readonly counts: Readonly<Record<string, number>> };

export type OnceAnswer = Answer & {
  /** In groups, by name and code of their errors. */
  readonly failed: Some<FailedRow>;
  readonly hung: Some<HungRow>;
  /** Of the last 24 hours, the latest first; `isMore`: more processes have counted than are added up, so the earlier hours are left out. */
  readonly duplicates: Some<DuplicatesHour>;
};

const [mostFailed, mostHung] = [50, 25];
const mostCounters = 200;
const hourMs = 3_600_000;

/** What fails now, and which duplicates were let pass. @throws STORE_UNAVAILABLE */
export async function readOnce(sources: Sources): Promise<OnceAnswer> {
  const reading = createReading(sources);
  const failed = await readFailed(reading, mostFailed);
  const fromMs = reading.nowMs() - 24 * hourMs;
  const counted = reading.collection('ptk-duplicates').where('hourAt', '>', new Date(fromMs)).orderBy('hourAt', 'desc');
  const { rows, isMore } = await reading.some(counted, mostCounters, (document) => storedOf<Counted>(document)?.record);
  const inRedis = sources.redis ? await countedInRedis(sources.redis, sources.prefix, reading.nowMs()) : [];
  return reading.answer({
    failed,
    hung: await readHung(reading, mostHung),
    duplicates: { rows: addedUp([...inRedis, ...(isMore ? withoutLastHour(rows) : rows)]), isMore },
  });
}

/** Keys whose last run failed, by name and code of their errors. */
export function readFailed(reading: Reading, limit: number): Promise<Some<FailedRow>> {
  const failed = reading.collection('ptk-dedup').where('state', '==', 'failed').orderBy('failure.name').orderBy('failure.code');
  return reading.some(failed.select('v', 'key', 'seqRef', 'attempts', 'failure'), limit, failedRowOf);
}

function failedRowOf(document: QueryDocumentSnapshot): FailedRow | undefined {
  const stored = storedOf<DedupRecord>(document);
  const consumer = consumerIn(document.id);
  if (!stored?.record.failure || !isReadable(stored.record) || consumer === undefined) return undefined;
  const { key, seqRef, attempts, failure } = stored.record;
  return { consumer, key, stream: seqRef?.stream, attempts, failure };
}

async function countedInRedis(client: RedisClient, prefix: string, nowMs: number): Promise<readonly Counted[]> {
  const { read } = duplicatesInRedis(client, prefix);
  const thisHourMs = Math.floor(nowMs / hourMs) * hourMs;
  return (await Promise.all(Array.from({ length: 24 }, (_, ago) => read(thisHourMs - ago * hourMs)))).flat();
}

type Counted = { readonly v?: number; readonly hourAtMs: number; readonly counts: unknown };

/** Of the last one not all processes were read. */
const withoutLastHour = (rows: readonly Counted[]): readonly Counted[] => rows.filter(({ hourAtMs }) => hourAtMs !== rows.at(-1)?.hourAtMs);

/** The counts of all processes, by hour and consumer. What is no count is left out, as of a document that was edited by hand. */
function addedUp(rows: readonly Counted[]): readonly DuplicatesHour[] {
  const hours = new Map<string, { hourAtMs: number; consumer: string; counts: Record<string, number> }>();
  for (const { hourAtMs, counts } of rows.filter(isReadable))
    for (const [label, count] of Object.entries(Object(counts))) {
      const [consumer, kind] = [consumerIn(label), label.slice(label.indexOf('~') + 1)];
      if (consumer === undefined || !Number.isSafeInteger(count) || Number(count) <= 0) continue;
      const hour = hours.get(`${hourAtMs} ${consumer}`) ?? { hourAtMs, consumer, counts: {} };
      hours.set(`${hourAtMs} ${consumer}`, hour);
      hour.counts[kind] = (hour.counts[kind] ?? 0) + Number(count);
    }
  return [...hours.values()];
}
