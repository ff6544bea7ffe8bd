import type { Clock, RecordStore } from '../core/ports.ts';
import type { DedupRecord } from './decide.ts';

/** `renewedAtMs`: when the lease of a long run was last renewed, by the worker's clock. */
export type LongRun = DedupRecord & { readonly renewedAtMs?: number };

/** Just under a third, because a lease is renewed each time a third of it has elapsed. */
const longRunFraction = 1 / 4;

export const markIfLong = (record: DedupRecord, nowMs: number): LongRun =>
  record.state === 'running' && nowMs - record.firstSeenAtMs >= record.leaseMs * longRunFraction
    ? { ...record, renewedAtMs: nowMs }
    : record;

/** Wraps a store to mark long runs, so that the console can find stuck runs. The field is indexed, but short runs never have it and so pay no index cost. */
export function notingLongRuns(store: RecordStore<DedupRecord>, clock: Pick<Clock, 'nowMs'>): RecordStore<DedupRecord> {
  /** A retry after a lost response must send an identical record. */
  const sent = new WeakMap<DedupRecord, LongRun>();
  return {
    get: store.get,
    put(key, record, expected, keepMs) {
      const write = sent.get(record) ?? markIfLong(record, clock.nowMs());
      sent.set(record, write);
      return store.put(key, write, expected, keepMs);
    },
  };
}
