import type { BatchWrites } from '../batch/store.ts';
import { ToolkitError } from '../core/errors.ts';
import type { Stored } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { CursorWrite } from '../fifo/store.ts';
import { withParking } from './fifo.ts';
import { conditionalWrites } from './records.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { always, list, prepared, type RunStatement, raw, type Sql, sql } from './sql.ts';
import { hasId, newVersion, type Write } from './table.ts';
import type { Tables } from './tables.ts';

// The toolkit's last writes in the transaction of a handler.

export type StoredDedupRecord = Stored<DedupRecord> | undefined;
export type CursorMove = CursorWrite & { readonly key: string };

/** Thrown to roll a transaction back. */
export const rollbackSignal = new Error('rolled back: another transaction won');

/** The dedup records that a transaction writes, and what it has read under their ids. */
export type Marks = {
  readonly records: BatchWrites['records'];
  readonly read: ReadonlyMap<string, StoredDedupRecord>;
};

function moving(tables: Tables, moves: readonly CursorMove[], condition: Sql): Sql {
  const writes = moves.map(({ key: id, cursor: record, expected }) => ({
    id,
    record,
    expected,
    keepMs: 'forever' as const,
  }));
  const park = moves[0]?.park;
  const change = { unpark: moves.flatMap(({ unpark }) => unpark), ...(park && { park }) };
  return withParking(tables, tables.cursors.update(writes, newVersion(), condition), change);
}

/**
 * Writes the dedup records if they are unchanged since they were read, and moves the cursors of
 * streams, all or none. The primary key makes a second insert of a record wait for the first
 * transaction, and lose to it.
 *
 * Above READ COMMITTED, a transaction cannot write a cursor whose lease was renewed after its
 * snapshot, so a slow handler would never commit. Such cursors are moved directly after the commit.
 * The dedup records then keep the order: a worker that takes the stream over begins with the same
 * messages.
 * @returns the moves that are left for `moveAfterCommit`
 */
export async function writeCommit(
  server: Server,
  tables: Tables,
  run: RunStatement,
  { records, read }: Marks,
  moves: readonly CursorMove[],
) {
  const byId = new Map<string, Write<DedupRecord>>();
  for (const { documentId: id, record, keepMs, expected } of records)
    byId.set(id, { id, record, keepMs, expected: read.get(id)?.version ?? expected });
  const writes = [...byId.values()];
  const marking = sql`WITH ${conditionalWrites(tables.dedup, writes, newVersion(), always)}`;
  const marked = raw('SELECT (SELECT count(*) FROM put)::text AS marked');
  const areExpected =
    () => sql`(SELECT count(*) FROM ${tables.cursors.name} t WHERE ${hasId(moves.map(({ key }) => key))}
    AND t.version || ' ' || t.id = ANY (${list(moves.map(({ key, expected }) => `${expected} ${key}`))})) = ${moves.length}`;
  const [row] = await run(
    prepared(
      moves.length === 0
        ? sql`${marking} ${marked}`
        : sql`${marking}, ${moving(tables, moves, moves.length > 1 ? areExpected() : always)}
        ${marked}, (SELECT count(*) FROM written)::text AS moved`,
    ),
  );
  if (Number(row?.marked) < writes.length) throw rollbackSignal;
  const moved = Number(row?.moved ?? 0);
  if (moved === moves.length) return [];
  if (moved > 0 || (await server.run(sql`SELECT 1 WHERE ${areExpected()}`)).length === 0)
    throw rollbackSignal;
  return moves;
}

/** @throws STORE_UNAVAILABLE; the messages are then duplicates when they are redelivered */
export async function moveAfterCommit(
  server: Server,
  tables: Tables,
  moves: readonly CursorMove[],
): Promise<void> {
  for (const move of moves)
    if (
      (
        await server.run(
          sql`WITH ${moving(tables, [move], defaultLockTimeout)} SELECT id FROM written`,
        )
      ).length === 0
    )
      throw new ToolkitError(
        'STORE_UNAVAILABLE',
        'the transaction is committed, but another worker has taken over its stream',
      );
}
