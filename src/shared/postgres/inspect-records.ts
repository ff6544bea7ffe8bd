import { consumerIn } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { FailedRow, RecordQueries, RunningRow } from '../store/inspection.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { instant, raw, sql } from './sql.ts';
import { type Found, hasId, storedOf } from './table.ts';
import type { Tables } from './tables.ts';

export function recordQueries({ some, first, byIds, consumers }: Reader, { dedup, duplicates }: Tables): RecordQueries {
  return {
    async records(keys) {
      const find = await byIds([dedup, keys]);
      return keys.map((key) => {
        const found = find(dedup, key);
        return found && { ...storedOf(found), ...writtenOf(found), record: { ...found.record, result: null } };
      });
    },
    result: async (key) => (await first(dedup, hasId([key]), 1, ({ record: { result } }) => ({ result })))[0],
    recordConsumers: (limit) => consumers(dedup, limit),
    failedRuns: (limit) => some(dedup, raw('t.failure IS NOT NULL ORDER BY t.failure'), limit, failedRowOf),
    longRuns: (limit) => some(dedup, raw('t.renewed_at IS NOT NULL ORDER BY t.renewed_at'), limit, runningRowOf),
    duplicates: (afterMs, limit) =>
      some(duplicates, sql`t.hour_at > ${instant(afterMs)} ORDER BY t.hour_at DESC`, limit, ({ record }) => record),
  };
}

function runOf({ id, record }: Found<DedupRecord>) {
  const consumer = consumerIn(id);
  if (!isReadable(record) || consumer === undefined) return undefined;
  return { consumer, key: record.key, stream: record.seqRef?.stream, attempts: record.attempts };
}

function failedRowOf(found: Found<DedupRecord>): FailedRow | undefined {
  const [run, { failure }] = [runOf(found), found.record];
  return run && failure ? { ...run, failure } : undefined;
}

function runningRowOf(found: Found<DedupRecord>): RunningRow | undefined {
  const [run, { leaseMs, firstSeenAtMs }] = [runOf(found), found.record];
  return run && { ...storedOf(found), record: { ...run, leaseMs, firstSeenAtMs } };
}
