import { publishedEntry, type StreamStore } from '../../outbox/store.ts';
import type { StoredEntry } from '../store/rows.ts';
import { bodyBytesOf, shareStatements } from './connection/shared-statements.ts';
import { sqlState, sqlStateOf, storedName } from './decide.ts';
import { defaultLockTimeout, type Server, sharedWait } from './server.ts';
import { prepared, type Sql, sql } from './sql.ts';
import { hasId, newVersion, type Write } from './table.ts';
import type { Tables } from './tables.ts';

type Marks = readonly Write<StoredEntry>[];
type WriteMarks = (marks: Marks, condition: Sql) => Promise<unknown>;

/**
 * A locked entry is being claimed by another relay, or replaced by a transaction, which may stay
 * open for long.
 */
export const isUnlocked = ({ outbox }: Tables, ids: readonly string[]): Sql =>
  sql`t.id = ANY (ARRAY(SELECT t.id FROM ${outbox.name} t WHERE ${hasId(ids)} FOR UPDATE SKIP LOCKED))`;

/** `StreamStore.markPublished`. The marks of concurrent calls share a statement. */
export function postgresMarkPublished(
  server: Server,
  tables: Tables,
): StreamStore['markPublished'] {
  const { outbox } = tables;

  const shared = (write: WriteMarks) =>
    shareStatements(server.queue, {
      sizeOf: (marks: Marks) => ({
        items: marks.length,
        bytes: marks.reduce((sum, { record }) => sum + bodyBytesOf(record), 0),
        ids: marks.map(({ id }) => storedName(id)),
      }),
      sendAlone: (marks) => write(marks, defaultLockTimeout),
      async sendTogether(calls) {
        const response = await write(calls.flat(), sharedWait);
        return calls.map(() => ({ response }));
      },
    });

  const update: WriteMarks = (marks, condition) =>
    server.run(outbox.update(marks, newVersion(), condition));
  const updateShared = shared(update);
  const replaceShared = shared((marks, condition) =>
    server.run(prepared(outbox.insert(marks, newVersion(), 'replace', condition))),
  );

  return async (marks, keepMs) => {
    const distinct = [...new Map(marks.map((mark) => [mark.id, mark])).values()];
    const writes = distinct.map(({ id, entry, messageId, version }) => ({
      id,
      record: publishedEntry(entry, messageId),
      keepMs,
      ...(version !== undefined && { expected: version }),
    }));
    const { plain = [], conditional = [] } = Object.groupBy(writes, ({ expected }) =>
      expected === undefined ? 'plain' : 'conditional',
    );
    if (plain.length > 0) await replaceShared(plain);
    if (conditional.length === 0) return;
    await updateShared(conditional).catch((error: unknown) => {
      if (sqlStateOf(error) !== sqlState.lockNotAvailable) throw error;
      const ids = conditional.map(({ id }) => id);
      return update(conditional, isUnlocked(tables, ids));
    });
  };
}
