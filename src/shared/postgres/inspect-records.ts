import type { RecordQueries } from '../store/inspection.ts';
import {
  failedRowOf,
  retryingRowOf,
  runningRowOf,
  storedRetryRowOf,
  withOpenRuns,
} from '../store/run-rows.ts';
import { storedName } from './decide.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { instant, raw, sql } from './sql.ts';
import { hasId, storedOfRow } from './table.ts';
import { ownerOf, type Tables } from './tables.ts';

export function recordQueries(
  { some, first, byIds, consumers, fetchNowMs }: Reader,
  { dedup, duplicates, retries }: Tables,
): RecordQueries {
  return {
    records: withOpenRuns(async (keys) => {
      const find = await byIds([dedup, keys]);
      return keys.map((key) => {
        const found = find(dedup, key);
        return (
          found && {
            ...storedOfRow(found),
            ...writtenOf(found),
            record: { ...found.record, result: null },
          }
        );
      });
    }),
    result: async (key) =>
      (await first(dedup, hasId([key]), 1, ({ record: { result } }) => ({ result })))[0],
    recordConsumers: (limit, after) => consumers(dedup, limit, after),
    failedRuns: (limit) =>
      some(dedup, raw('t.failure IS NOT NULL ORDER BY t.failure'), limit, (found) =>
        failedRowOf(found.id, found),
      ),
    async retryingRuns(limit) {
      const rest = sql`t.retrying_kind IN ('failed', 'waiting') AND t.retrying_until > ${instant(await fetchNowMs())}
        ORDER BY t.retrying_kind, t.retrying_until`;
      return some(dedup, rest, limit, (found) => retryingRowOf(found.id, found));
    },
    async retryingRunsOf(consumer, limit) {
      const rest = sql`t.retrying_consumer = ${storedName(consumer)} AND t.retrying_until > ${instant(await fetchNowMs())}
        ORDER BY t.retrying_until`;
      return some(dedup, rest, limit, (found) => retryingRowOf(found.id, found));
    },
    storedRetries: (limit, after) =>
      first(
        retries,
        sql`t.owner > ${after ? ownerOf(after) : ''} ORDER BY t.owner, t.due_at`,
        limit,
        ({ record }) => storedRetryRowOf(record),
      ),
    async longRuns(limit) {
      // The record of an open transaction expires with its lease.
      const rest = sql`t.renewed_at IS NOT NULL AND coalesce(t.expires_at, 'infinity') > ${instant(await fetchNowMs())} ORDER BY t.renewed_at`;
      return some(dedup, rest, limit, (found) => runningRowOf(found.id, found));
    },
    duplicates: (afterMs, limit) =>
      some(
        duplicates,
        sql`t.hour_at > ${instant(afterMs)} ORDER BY t.hour_at DESC`,
        limit,
        ({ record }) => record,
      ),
  };
}
