import { keyHashOf } from '../core/message.ts';
import { isReadable } from '../core/records.ts';
import { type DelayRecord, ledgerKeyOf, releaseFailureIn } from '../delay/ledger.ts';
import { readHistogram } from '../delay/status.ts';
import type { DelayQueries, DelayRow } from '../store/inspection.ts';
import { storedName } from './decide.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { instant, list, raw, sql } from './sql.ts';
import { type Found, hasId } from './table.ts';
import type { Tables } from './tables.ts';

/** The predicate of two partial indexes. */
export const waitingPredicate = raw("t.state IN ('pending', 'releasing')");

export function delayQueries(
  { first, some, page, count }: Reader,
  { delays, lateness }: Tables,
): DelayQueries {
  return {
    pendingDelays(limit, { after, dueByMs = Number.POSITIVE_INFINITY } = {}) {
      const where = sql`${waitingPredicate} AND t.due_at <= ${instant(dueByMs)}`;
      return page(delays, { where, order: [['due_at', 'time']], limit, after }, currentRowOf);
    },
    countDelays: (fromMs, untilMs, limit) =>
      count(
        delays,
        sql`${waitingPredicate} AND t.due_at >= ${instant(fromMs)} AND t.due_at < ${instant(untilMs)} ORDER BY t.due_at`,
        limit,
      ),
    delaysOfTopic: (topics, limit) =>
      some(
        delays,
        sql`${waitingPredicate} AND t.target = ANY (${list(topics.map(storedName))}) ORDER BY t.target`,
        limit,
        currentRowOf,
      ),
    delayById: async (id) => (await first(delays, hasId([ledgerKeyOf(id)]), 1, delayRowOf))[0],
    delaysOfKey: async (key, limit) =>
      (await first(delays, sql`t.key_hash = ${keyHashOf(key)}`, limit, delayRowOf)).filter(
        (delay) => delay.key === key,
      ),
    lateness: (fromMs, limit) =>
      first(
        lateness,
        sql`t.hour_at >= ${instant(fromMs)} ORDER BY t.hour_at`,
        limit,
        ({ record }) => (isReadable(record) ? readHistogram(record.counts) : undefined),
      ),
  };
}

const currentRowOf = (found: Found<DelayRecord>) =>
  isReadable(found.record) ? delayRowOf(found) : undefined;

/** Names its fields, because the record also holds the message's attributes. */
function delayRowOf(found: Found<DelayRecord>): DelayRow {
  const { id, key, state, dueAtMs, target, seqRef, messageId, generation, recurrence, queue } =
    found.record;
  const fields = {
    id,
    key,
    state,
    dueAtMs,
    target,
    seqRef,
    messageId,
    generation,
    recurrence,
    queue,
  };
  return {
    ...fields,
    ...releaseFailureIn(found.record),
    ...writtenOf(found),
    version: found.version,
    body: `ptk-delays/${found.id}`,
  };
}
