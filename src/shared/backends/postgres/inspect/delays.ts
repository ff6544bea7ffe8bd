import { keyHashOf } from '../../../core/message.ts';
import { ledgerKeyOf } from '../../../delay/ledger.ts';
import type { DelayQueries } from '../../store/inspection.ts';
import { delayRowOf, histogramOf, listedDelayOf, readableDelayRowOf } from '../../store/rows.ts';
import { storedName } from '../decide.ts';
import { instant, list, raw, sql } from '../sql.ts';
import { hasId } from '../table.ts';
import type { Tables } from '../tables.ts';
import type { Reader } from './reader.ts';

/** The predicate of two partial indexes. */
const waitingPredicate = raw("t.state IN ('pending', 'releasing')");

const ofTopic = (topics: readonly string[]) =>
  sql`${waitingPredicate} AND t.target = ANY (${list(topics.map(storedName))}) ORDER BY t.target`;

export function delayQueries(
  { first, some, page, count }: Reader,
  { delays, lateness }: Tables,
): DelayQueries {
  return {
    pendingDelays(limit, { after, dueByMs = Number.POSITIVE_INFINITY } = {}) {
      const where = sql`${waitingPredicate} AND t.due_at <= ${instant(dueByMs)}`;
      return page(delays, where, { due_at: 'time' }, limit, after, readableDelayRowOf);
    },
    delaysInState: (state, limit, after) =>
      page(delays, sql`t.state = ${state}`, { due_at: 'time' }, limit, after, listedDelayOf),
    countDelays: (fromMs, untilMs, limit) =>
      count(
        delays,
        sql`${waitingPredicate} AND t.due_at >= ${instant(fromMs)} AND t.due_at < ${instant(untilMs)} ORDER BY t.due_at`,
        limit,
      ),
    countDelayed: (limit, of) =>
      count(delays, of ? ofTopic(of.topics) : sql`${waitingPredicate} ORDER BY t.due_at`, limit),
    delaysOfTopic: (topics, limit) => some(delays, ofTopic(topics), limit, readableDelayRowOf),
    delayById: async (id) => (await first(delays, hasId([ledgerKeyOf(id)]), 1, delayRowOf))[0],
    delaysOfKey: async (key, limit) =>
      (await first(delays, sql`t.key_hash = ${keyHashOf(key)}`, limit, delayRowOf)).filter(
        (delay) => delay.key === key,
      ),
    lateness: (fromMs, limit) =>
      first(lateness, sql`t.hour_at >= ${instant(fromMs)} ORDER BY t.hour_at`, limit, histogramOf),
  };
}
