import { keyHashOf } from '../core/message.ts';
import type { EntryRow, OutboxQueries } from '../store/inspection.ts';
import { type Reader, writtenOf } from './inspect-reader.ts';
import { instant, raw, sql } from './sql.ts';
import { entriesIn } from './streams.ts';
import type { Found } from './table.ts';
import type { StoredEntry, Tables } from './tables.ts';

export function outboxQueries({ run, first, page }: Reader, tables: Tables): OutboxQueries {
  const { outbox } = tables;
  const byPlace = [
    ['stream', 'text'],
    ['epoch', 'bigint'],
    ['seq', 'bigint'],
  ] as const;
  return {
    dueEntries: (dueByMs, limit, after) =>
      page(
        outbox,
        {
          where: sql`t.state = 'pending' AND t.due_at <= ${instant(dueByMs)}`,
          order: [['due_at', 'time']],
          limit,
          after,
        },
        entryRowOf,
      ),
    deadEntries: (limit, after) =>
      page(outbox, { where: raw("t.state = 'dead'"), order: byPlace, limit, after }, entryRowOf),
    async entryAt({ stream, epoch, seq }) {
      const found = outbox.found(
        (await run(entriesIn(tables, { stream, epoch, from: seq, to: seq }, 1, false)))[0],
      );
      return found && entryRowOf(found);
    },
    async entriesOfKeys(keys, limit) {
      const ofKeys = [...new Set(keys)].map((key) =>
        first(outbox, sql`t.key_hash = ${keyHashOf(key)}`, limit, entryRowOf),
      );
      return (await Promise.all(ofKeys)).flat().filter(({ key }) => keys.includes(key));
    },
  };
}

function entryRowOf(found: Found<StoredEntry>): EntryRow {
  const { message: _, nextAttemptAtMs, ...entry } = found.record;
  const pending = entry.state === 'pending' && nextAttemptAtMs !== undefined && { nextAttemptAtMs };
  return { ...entry, ...pending, ...writtenOf(found), body: `ptk-outbox/${found.id}` };
}
