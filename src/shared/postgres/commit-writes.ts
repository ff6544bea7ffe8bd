import type { BatchWrites } from '../batch/store.ts';
import { ToolkitError } from '../core/errors.ts';
import type { Stored } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { CursorWrite } from '../fifo/store.ts';
import { withParking } from './fifo.ts';
import { impatient, type Run, type Server } from './server.ts';
import { always, list, type Sql, sql } from './sql.ts';
import { hasId, newVersion } from './table.ts';
import type { Tables } from './tables.ts';

// The toolkit's last writes in the transaction of a handler.

export type Marker = Stored<DedupRecord> | undefined;
export type CursorMove = CursorWrite & { readonly key: string };

/** Thrown to roll a transaction back. */
export const lost = new Error('rolled back: another transaction won');

/** Writes dedup records if they are as they were read. The primary key makes a second insert wait for the first transaction, and lose to it. */
export async function writeRecords({ dedup }: Tables, run: Run, records: BatchWrites['records'], read: ReadonlyMap<string, Marker>) {
  const version = newVersion();
  const writes = [...new Map(records.map(({ documentId: id, ...write }) => [id, { id, ...write }])).values()];
  const fresh = writes.filter(({ id }) => !read.get(id));
  const changed = writes.flatMap((write) => {
    const marker = read.get(write.id);
    return marker ? { ...write, expected: marker.version } : [];
  });
  if (fresh.length > 0 && (await run(dedup.insert(fresh, version, 'skip', always))).length < fresh.length) throw lost;
  if (changed.length > 0 && (await run(dedup.update(changed, version, always))).length < changed.length) throw lost;
}

function moving(tables: Tables, moves: readonly CursorMove[], condition: Sql): Sql {
  const writes = moves.map(({ key: id, cursor: record, expected }) => ({ id, record, expected, keepMs: 'forever' as const }));
  const park = moves[0]?.park;
  const change = { unpark: moves.flatMap(({ unpark }) => unpark), ...(park && { park }) };
  return withParking(tables, tables.cursors.update(writes, newVersion(), condition), change);
}

/**
 * Moves the cursors of streams, all or none.
 *
 * Above READ COMMITTED, a transaction cannot write a cursor whose lease was renewed after its snapshot, so a slow handler would never commit. Such cursors
 * are moved directly after the commit. The dedup records then keep the order: whoever takes the stream over begins with the same messages.
 * @returns the moves that are left for `moveAfterCommit`
 */
export async function writeCursors(server: Server, tables: Tables, run: Run, moves: readonly CursorMove[]): Promise<readonly CursorMove[]> {
  if (moves.length === 0) return [];
  const areExpected = sql`(SELECT count(*) FROM ${tables.cursors.name} t WHERE ${hasId(moves.map(({ key }) => key))}
    AND t.version || ' ' || t.id = ANY (${list(moves.map(({ key, expected }) => `${expected} ${key}`))})) = ${moves.length}`;
  const written = await run(moving(tables, moves, moves.length > 1 ? areExpected : always));
  if (written.length === moves.length) return [];
  if (written.length > 0 || (await server.run(sql`SELECT 1 WHERE ${areExpected}`)).length === 0) throw lost;
  return moves;
}

/** @throws STORE_UNAVAILABLE; the messages are then duplicates when they come again */
export async function moveAfterCommit(server: Server, tables: Tables, moves: readonly CursorMove[]): Promise<void> {
  for (const move of moves)
    if ((await server.run(moving(tables, [move], impatient))).length === 0)
      throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction is committed, and another run has taken its stream over');
}
