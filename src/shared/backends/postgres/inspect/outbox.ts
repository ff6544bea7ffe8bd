import { keyHashOf } from '../../../core/message.ts';
import type { OutboxQueries } from '../../store/inspection.ts';
import { entryRowOf } from '../../store/rows.ts';
import { instant, raw, sql } from '../sql.ts';
import { entriesIn } from '../streams.ts';
import type { Tables } from '../tables.ts';
import { type Reader, readable } from './reader.ts';

const isDueBy = (atMs: number) => sql`t.state = 'pending' AND t.due_at <= ${instant(atMs)}`;
const isRejected = raw("t.state = 'dead' AND t.body IS NOT NULL");

export function outboxQueries(
  { run, first, page, count, waiting }: Reader,
  tables: Tables,
): OutboxQueries {
  const { outbox } = tables;
  const byPlace = { stream: 'text', epoch: 'bigint', seq: 'bigint' } as const;
  return {
    dueEntries: (dueByMs, limit, after) =>
      page(outbox, isDueBy(dueByMs), { due_at: 'time' }, limit, after, entryRowOf),
    countDueEntries: (dueByMs, limit) =>
      count(outbox, sql`${isDueBy(dueByMs)} ORDER BY t.due_at`, limit),
    countPendingEntries(limit) {
      const pending = raw("t.state = 'pending' AND t.due_at IS NOT NULL ORDER BY t.due_at");
      return waiting(outbox, raw('t.created_at'), pending, limit);
    },
    deadEntries: (limit, after) => page(outbox, isRejected, byPlace, limit, after, entryRowOf),
    async entryAt({ stream, epoch, seq }) {
      const found = outbox.found(
        (await run(entriesIn(tables, { stream, epoch, from: seq, to: seq }, 1, false)))[0],
      );
      return found && entryRowOf(found);
    },
    async entriesInRange(range) {
      const rows = await run(entriesIn(tables, range, range.to - range.from + 1, false));
      return rows.flatMap((row) => readable(outbox, row) ?? []).map(entryRowOf);
    },
    async entriesOfKeys(keys, limit) {
      const ofKeys = [...new Set(keys)].map((key) =>
        first(outbox, sql`t.key_hash = ${keyHashOf(key)}`, limit, entryRowOf),
      );
      return (await Promise.all(ofKeys)).flat().filter(({ key }) => keys.includes(key));
    },
  };
}
