import type { Clock, RecordStore } from '../core/ports.ts';
import { firstRev } from '../core/records.ts';
import type { DedupRecord } from './decide.ts';

/**
 * `renewedAtMs`: when the lease of a long run was last renewed, by the worker's clock; 0 once its
 * message is given up.
 */
export type LongRun = DedupRecord & { readonly renewedAtMs?: number };

/** Just under a third, because a lease is renewed each time a third of it has elapsed. */
const longRunFraction = 1 / 4;

/**
 * A later attempt is marked from its claim on: on Firestore it would otherwise keep the marks of
 * the attempt before it.
 */
export function markIfLong(record: DedupRecord, nowMs: number, processName: string): LongRun {
  if (record.state !== 'running') return record;
  if (record.leaseMs === 0) return { ...record, renewedAtMs: 0 };
  // The revision reveals a renewal even if the clock has stopped or gone backwards.
  const isRenewed = record.rev > firstRev(record.firstSeenAtMs);
  const isLong =
    record.startedAtMs !== undefined ||
    isRenewed ||
    nowMs - record.firstSeenAtMs >= record.leaseMs * longRunFraction;
  return isLong ? { ...record, renewedAtMs: nowMs, process: processName } : record;
}

/**
 * Wraps a store to mark long runs, so that tools can find those that hang. The field is indexed,
 * but a short first attempt never has it and so pays no index cost.
 * @param processName names this process for an operator
 */
export function notingLongRuns(
  store: RecordStore<DedupRecord>,
  clock: Pick<Clock, 'nowMs'>,
  processName: string,
): RecordStore<DedupRecord> {
  /** A retry after a lost response must send an identical record. */
  const sent = new WeakMap<DedupRecord, LongRun>();
  return {
    get: store.get,
    put(key, record, expected, keepMs) {
      if (record.state !== 'running') return store.put(key, record, expected, keepMs);
      const write = sent.getOrInsertComputed(record, () =>
        markIfLong(record, clock.nowMs(), processName),
      );
      return store.put(key, write, expected, keepMs);
    },
  };
}
