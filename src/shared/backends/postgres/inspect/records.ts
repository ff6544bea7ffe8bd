import { noteIdOf } from '../../../dedup/open-runs.ts';
import { ownerIdOf } from '../../../failures/dead-letters/store.ts';
import type { RecordQueries } from '../../store/inspection.ts';
import {
  failedRowOf,
  retryingRowOf,
  runningRowOf,
  storedRetryRowOf,
  withOpenRuns,
} from '../../store/run-rows.ts';
import { storedName } from '../decide.ts';
import { always, instant, raw, type Sql, sql } from '../sql.ts';
import { hasId, storedOfRow } from '../table.ts';
import type { Tables } from '../tables.ts';
import { ownedBy, type Reader } from './reader.ts';

/** The note of an open transaction expires with its lease, and stands for its locked record. */
function isLongRun({ name }: Tables['dedup'], nowMs: number): Sql {
  const now = instant(nowMs);
  const hasNote = sql`EXISTS (SELECT FROM ${name} n WHERE n.id = t.id || ${noteIdOf('')} AND n.renewed_at IS NOT NULL AND n.expires_at > ${now})`;
  return sql`t.renewed_at IS NOT NULL AND coalesce(t.expires_at, 'infinity') > ${now} AND NOT ${hasNote}`;
}

export function recordQueries(
  { some, first, byIds, count, consumers, fetchNowMs }: Reader,
  { dedup, duplicates, retries }: Tables,
): RecordQueries {
  async function retrying(consumer?: string) {
    const isRecent = sql`t.retrying_until > ${instant(await fetchNowMs())}`;
    return consumer === undefined
      ? sql`t.retrying_kind IN ('failed', 'waiting') AND ${isRecent} ORDER BY t.retrying_kind, t.retrying_until`
      : sql`t.retrying_consumer = ${storedName(consumer)} AND ${isRecent} ORDER BY t.retrying_until`;
  }
  return {
    records: withOpenRuns(async (keys) => {
      const find = await byIds([dedup, keys]);
      return keys.map((key) => {
        const found = find(dedup, key);
        if (!found) return undefined;
        const { record, createdAtMs } = found;
        return { ...storedOfRow(found), createdAtMs, record: { ...record, result: null } };
      });
    }),
    result: async (key) =>
      (await first(dedup, hasId([key]), 1, ({ record: { result } }) => ({ result })))[0],
    recordConsumers: (limit, after) => consumers(dedup, limit, after),
    failedRuns: (limit) =>
      some(dedup, raw('t.failure IS NOT NULL ORDER BY t.failure'), limit, failedRowOf),
    retryingRuns: async (limit) => some(dedup, await retrying(), limit, retryingRowOf),
    retryingRunsOf: async (consumer, limit) =>
      some(dedup, await retrying(consumer), limit, retryingRowOf),
    countRetrying: async (limit, of) => count(dedup, await retrying(of?.consumer), limit),
    countStoredRetries(owner, limit, dueByMs) {
      const isDue = dueByMs === undefined ? always : sql`t.due_at <= ${instant(dueByMs)}`;
      const rest = sql`t.owner = ${ownerIdOf(owner)} AND ${isDue} ORDER BY t.due_at`;
      return count(retries, rest, limit);
    },
    storedRetries(limit, after) {
      const rest = sql`t.owner > ${after ? ownerIdOf(after) : ''} ORDER BY t.owner, t.due_at`;
      return first(retries, rest, limit, storedRetryRowOf);
    },
    async longRuns(limit) {
      const rest = sql`${isLongRun(dedup, await fetchNowMs())} ORDER BY t.renewed_at`;
      return some(dedup, rest, limit, runningRowOf);
    },
    async countLongRuns(afterMs, limit, of) {
      const isLong = isLongRun(dedup, await fetchNowMs());
      const rest = sql`${isLong} AND t.renewed_at > ${instant(afterMs)} AND ${ownedBy(of)} ORDER BY t.renewed_at`;
      return count(dedup, rest, limit);
    },
    duplicates(afterMs, limit) {
      const rest = sql`t.hour_at > ${instant(afterMs)} ORDER BY t.hour_at DESC`;
      return some(duplicates, rest, limit, ({ record }) => record);
    },
  };
}
