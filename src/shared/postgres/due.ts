import type { RetryOwner } from '../dead-letters/store.ts';
import { nameIn, storedName } from './decide.ts';
import type { Server } from './server.ts';
import { always, instant, list, millis, type Sql, sql } from './sql.ts';
import { ownerOf } from './tables.ts';

/** A table with a column `due_at`. */
type DueTable = { readonly tableName: string; readonly name: Sql };
type OnNext = (dueAtMs: number | undefined) => void;
type OnError = (error: unknown) => void;

/** Every stored retry notifies every process, so a burst of them shares its reads. */
const notifyGapMs = 100;

const earliest = ({ name }: DueTable, condition: Sql): Sql =>
  sql`(SELECT ${millis('due_at')} FROM ${name} WHERE ${condition} ORDER BY due_at LIMIT 1)`;

const dueAtIn = (text: string | null | undefined): number | undefined =>
  text ? Math.ceil(Number(text)) : undefined;

/** The queries for the due rows of a table that has an `owner`. */
export function dueByOwner({ run, clock, changes }: Server, table: DueTable) {
  /** One index lookup for each owner, so a backlog costs nothing and hides no other owner. */
  const readNext = async (owners: readonly string[]) => {
    const next = earliest(table, sql`owner = asked.key AND due_at IS NOT NULL`);
    const rows = await run(sql`SELECT asked.key, ${next} AS next, ${millis(clock.now())} AS now
      FROM unnest(${list(owners)}) AS asked (key)`);
    const byOwner = new Map(rows.map((row) => [row.key, row.next]));
    return (owner: string) => dueAtIn(byOwner.get(owner));
  };
  const watch = changes.watchKeys(table.tableName, readNext, { notifyGapMs });
  return {
    nextDueAtMs: async (owner: RetryOwner) => (await readNext([ownerOf(owner)]))(ownerOf(owner)),
    async due(owner: RetryOwner, until: Sql, limit: number): Promise<string[]> {
      const due = sql`owner = ${ownerOf(owner)} AND due_at <= ${until}`;
      return (
        await run(sql`SELECT id FROM ${table.name} WHERE ${due} ORDER BY due_at LIMIT ${limit}`)
      ).map(({ id }) => nameIn(id));
    },
    watch: (owner: RetryOwner, onNext: OnNext, onError: OnError) =>
      watch(ownerOf(owner), onNext, onError),
  };
}

/** `FifoStore.watchParked`. Parking sends no notification, so only a poll reports it. */
export function watchingParked({ run, changes }: Server, parked: DueTable) {
  const read = async (consumers: readonly string[]) => {
    // The index of due times is partial, so the query must repeat its predicate.
    const next = earliest(parked, sql`consumer = asked.key AND due_at IS NOT NULL`);
    const rows =
      await run(sql`SELECT asked.key FROM unnest(${list(consumers.map(storedName))}) AS asked (key)
      WHERE ${next} IS NOT NULL`);
    const found = new Set(rows.map(({ key }) => key));
    return (consumer: string) => found.has(storedName(consumer));
  };
  // Sweeps depend on this poll, so a long `pollMs` must not suspend them.
  return changes.watchKeys(parked.tableName, read, { longestPollMs: 30_000 });
}

/**
 * `StreamStore.watch` for a table that users' transactions write. Such a row is due as soon as it
 * is written, but appears only at the commit, which may be any time later. So every read but the
 * first also looks for rows before `fromMs`. The first follows a pass, which has already seen the
 * rows that it could not finish.
 */
export const watchingDue =
  ({ poll, changes }: Server, table: DueTable, isPending: Sql = always) =>
  (fromMs: number, onNext: OnNext, onError: OnError) => {
    const read = async (isFirst: boolean) => {
      const from = instant(fromMs);
      const { values, nowMs } = await poll(
        earliest(table, sql`${isPending} AND due_at >= ${from}`),
        isFirst ? sql`NULL` : earliest(table, sql`${isPending} AND due_at < ${from}`),
      );
      const [dueAtMs, earlierMs] = values.map(dueAtIn);
      const isDue = dueAtMs !== undefined && dueAtMs <= nowMs;
      return earlierMs !== undefined && !isDue ? fromMs : dueAtMs;
    };
    return changes.watch(table.tableName, read, onNext, onError);
  };
