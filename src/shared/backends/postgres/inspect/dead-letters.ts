import { lazy, memoized } from '../../../core/lazy.ts';
import { isReadable } from '../../../core/records.ts';
import { withOrderOfRetry } from '../../../failures/dead-letters/decide-order.ts';
import { groupValues } from '../../../failures/dead-letters/group-key.ts';
import type {
  DeadLetterQueries,
  DeadLetterRow,
  GroupKey,
  GroupRange,
} from '../../../failures/dead-letters/inspection.ts';
import type { DeadLetterRecord } from '../../../failures/dead-letters/store.ts';
import { storedName } from '../decide.ts';
import { always, instant, joined, list, raw, type Sql, sql } from '../sql.ts';
import { type Found, hasId } from '../table.ts';
import type { Tables } from '../tables.ts';
import { matching } from '../waiting.ts';
import type { Reader } from './reader.ts';

/** As in the index `dead_letters_group`. */
const groupColumns = [
  't.subscription',
  't.consumer',
  't.reason',
  "coalesce(t.error_name, '')",
  "coalesce(t.error_code, '')",
];
const compared = (operator: '=' | '<', group: GroupKey): Sql =>
  sql`(${raw(groupColumns.join(', '))}) ${raw(operator)} (${joined(groupValues(group).map((value) => sql`${storedName(value)}`))})`;
const latestFirst = raw(
  [...groupColumns, 't.written_at'].map((column) => `${column} DESC`).join(', '),
);

/** `written_at` has microseconds, and `orderMs` drops them. */
const inRange = ({ group, untilOrderMs = Number.POSITIVE_INFINITY }: GroupRange): Sql =>
  sql`t.state = 'dead' AND ${compared('=', group)} AND t.written_at < ${instant(untilOrderMs + 1)}`;

/** Without the index `dead_letters_stream`, a stream's dead letters are sought among this many. */
const mostUnindexed = 1_000;

export function deadLetterQueries(
  { run, first, some, page, count }: Reader,
  { deadLetters }: Tables,
  schema: string,
): DeadLetterQueries {
  const last = async (where: Sql) =>
    (await first(deadLetters, sql`${where} ORDER BY ${latestFirst}`, 1, rowOf))[0];
  const hasStreamIndex = lazy(async () => {
    const found = await run(sql`SELECT 'yes' AS found FROM pg_catalog.pg_index
      WHERE indexrelid = to_regclass(${`"${schema}".dead_letters_stream`}) AND indisvalid`);
    return found.length > 0;
  });
  /** All streams of one inspection share this read. */
  const unindexed = memoized((state: string) =>
    run(sql`SELECT t.id, t.stream FROM ${deadLetters.name} t
      WHERE t.state = ANY (${list([state])}) ORDER BY t.state, t.id LIMIT ${mostUnindexed + 1}`),
  );
  return {
    async deadLettersOfStream({ stream, ...query }, limit) {
      const name = storedName(stream);
      // Unlike `=`, `ANY` keeps the column in the order, which only one index can then serve.
      if (await hasStreamIndex()) {
        const rest = sql`t.stream = ANY (${list([name])}) AND ${matching(query)} ORDER BY t.stream, t.id`;
        return some(deadLetters, rest, limit, rowOf);
      }
      const all = await unindexed(query.state);
      if (all.length > mostUnindexed) return undefined;
      const ids = all.flatMap((row) => (row.stream === name && row.id) || []);
      return ids.length === 0
        ? { rows: [], isMore: false }
        : some(deadLetters, sql`${hasId(ids)} AND ${matching(query)} ORDER BY t.id`, limit, rowOf);
    },
    deadLetter: async (id) => (await first(deadLetters, hasId([id]), 1, rowOf))[0],
    deadLetters: (query, limit, after) =>
      page(deadLetters, matching(query), {}, limit, after, rowOf),
    countDeadLetters: (query, limit) =>
      count(deadLetters, sql`${matching(query)} ORDER BY t.id`, limit),
    nextDeadLetterGroup(after, subscription) {
      const ofSubscription =
        subscription === undefined ? always : sql`t.subscription = ${storedName(subscription)}`;
      return last(
        sql`t.state = 'dead' AND ${ofSubscription} AND ${after ? compared('<', after) : always}`,
      );
    },
    latestOfDeadLetterGroup: (group) => last(inRange({ group })),
    deadLettersOfGroup: (range, limit, after) =>
      page(deadLetters, inRange(range), { written_at: 'time' }, limit, after, rowOf),
    countDeadLetterGroup: (range, limit) =>
      count(deadLetters, sql`${inRange(range)} ORDER BY t.written_at`, limit),
  };
}

function rowOf({ id, record, writtenAtMs }: Found<DeadLetterRecord>): DeadLetterRow | undefined {
  return isReadable(record)
    ? { ...withOrderOfRetry(record), id, writtenAtMs, orderMs: writtenAtMs }
    : undefined;
}
