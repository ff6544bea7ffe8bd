import type { Clock, RecordStore } from '../core/ports.ts';
import type { DedupRecord } from './decide.ts';

/** `renewedAtMs`: when the lease of a long run was last renewed, by the worker's clock. */
export type LongRun = DedupRecord & { readonly renewedAtMs?: number };

/** A lease is renewed after each third of its time. */
const longPart = 1 / 4;

export const noted = (record: DedupRecord, nowMs: number): LongRun =>
  record.state === 'running' && nowMs - record.firstSeenAtMs >= record.leaseMs * longPart ? { ...record, renewedAtMs: nowMs } : record;

/**
 * A store that notes which runs take long, so that the console finds those that do not end. The field is indexed, and a short run, which never has it,
 * pays nothing for that.
 */
export function notingLongRuns(store: RecordStore<DedupRecord>, clock: Pick<Clock, 'nowMs'>): RecordStore<DedupRecord> {
  /** A write that got no answer is sent again as it was. */
  const sent = new WeakMap<DedupRecord, LongRun>();
  return {
    get: store.get,
    put(key, record, expected, keepMs) {
      const write = sent.get(record) ?? noted(record, clock.nowMs());
      sent.set(record, write);
      return store.put(key, write, expected, keepMs);
    },
  };
}
