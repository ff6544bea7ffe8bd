import type { CountQueries } from '../store/inspection.ts';
import { storedName } from './decide.ts';
import { waitingPredicate } from './inspect-delays.ts';
import type { Reader } from './inspect-reader.ts';
import { instant, list, raw, sql } from './sql.ts';
import type { Tables } from './tables.ts';

export function countQueries(
  { first, count, fetchNowMs }: Reader,
  { dedup, parked, delays }: Tables,
): CountQueries {
  const parkedOf = (consumer: string) =>
    sql`t.consumer = ${storedName(consumer)} AND t.due_at IS NOT NULL ORDER BY t.due_at`;
  return {
    async countRetrying(limit, of) {
      const isRecent = sql`t.retrying_until > ${instant(await fetchNowMs())}`;
      const rest = of
        ? sql`t.retrying_consumer = ${storedName(of.consumer)} AND ${isRecent} ORDER BY t.retrying_until`
        : sql`t.retrying_kind IN ('failed', 'waiting') AND ${isRecent} ORDER BY t.retrying_kind, t.retrying_until`;
      return count(dedup, rest, limit);
    },
    countAllParked: (limit, of) =>
      count(parked, of ? parkedOf(of.consumer) : raw('true ORDER BY t.id'), limit),
    countDelayed(limit, of) {
      const rest = of
        ? sql`AND t.target = ANY (${list(of.topics.map(storedName))}) ORDER BY t.target`
        : raw('ORDER BY t.due_at');
      return count(delays, sql`${waitingPredicate} ${rest}`, limit);
    },
    firstParkedAtMs: async (consumer) =>
      (await first(parked, parkedOf(consumer), 1, ({ record }) => record.parkedAtMs))[0],
  };
}
