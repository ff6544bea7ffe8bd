import type { QueryDocumentSnapshot } from '@google-cloud/firestore';
import { isReadable } from '../../shared/core/records.ts';
import type { LongRun } from '../../shared/dedup/long-runs.ts';
import { storedOf } from '../../shared/firestore/records.ts';
import type { Reading } from './reading.ts';
import type { Some } from './sources.ts';
import { consumerIn } from './streams.ts';

/** A run that does not end. */
export type HungRow = {
  readonly consumer: string;
  readonly key: string;
  readonly stream: string | undefined;
  readonly attempts: number;
  /** When its message was first seen. */
  readonly sinceMs: number;
  /** Since when nobody holds its key: its process has died, and its message has not come again. `undefined` while a process works on it. */
  readonly leftAtMs: number | undefined;
};

const longMs = 10 * 60_000;
const leftMs = 60_000;

/** Runs of 10 minutes or more, and those whose processes died a minute ago or earlier; who was heard of last comes last. */
export async function readHung(reading: Reading, limit: number): Promise<Some<HungRow>> {
  const running = reading.collection('ptk-dedup').where('state', '==', 'running').orderBy('renewedAt');
  const fields = ['v', 'key', 'seqRef', 'attempts', 'leaseMs', 'firstSeenAt', 'renewedAt'];
  const { rows, isMore } = await reading.some(running.select(...fields), limit, hungRowOf);
  // Others may only be long.
  return { rows, isMore: isMore && rows.length === limit };
}

function hungRowOf(document: QueryDocumentSnapshot): HungRow | undefined {
  const stored = storedOf<LongRun>(document);
  const consumer = consumerIn(document.id);
  if (!stored || !isReadable(stored.record) || consumer === undefined) return undefined;
  const { nowMs, writtenAtMs } = stored;
  const { key, seqRef, attempts, leaseMs, firstSeenAtMs: sinceMs } = stored.record;
  const leaseEndsAtMs = writtenAtMs + leaseMs;
  if (nowMs - leaseEndsAtMs < leftMs && nowMs - sinceMs < longMs) return undefined;
  return { consumer, key, stream: seqRef?.stream, attempts, sinceMs, leftAtMs: leaseEndsAtMs <= nowMs ? leaseEndsAtMs : undefined };
}
