import { memoized } from '../../core/lazy.ts';
import { ownerIdOf, type RetryOwner } from '../../failures/dead-letters/store.ts';
import type { ReadCause } from './connection/changes.ts';
import { nameIn, storedName } from './decide.ts';
import { createDueWindow, type DueWindow, everything } from './due-window.ts';
import type { Server } from './server.ts';
import { instant, list, millis, raw, type Sql, sql } from './sql.ts';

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
export function dueByOwner(server: Server, table: DueTable) {
  const { run, clock, changes } = server;
  const windowOf = memoized((_owner: string) => createDueWindow(server));

  /** One index lookup for each owner, so a backlog costs nothing and hides no other owner. */
  const readNext = async (asked: readonly (DueWindow & { readonly owner: string })[]) => {
    const next = earliest(
      table,
      raw(`owner = asked.key AND due_at BETWEEN to_timestamp(asked.from_ms::float8 / 1000)
        AND to_timestamp(asked.until_ms::float8 / 1000)`),
    );
    const column = (name: keyof (typeof asked)[number]) =>
      list(asked.map((one) => String(one[name])));
    const rows = await run(sql`SELECT asked.key, ${next} AS next, ${millis(clock.now())} AS now
      FROM unnest(${column('owner')}, ${column('fromMs')}, ${column('untilMs')}) AS asked (key, from_ms, until_ms)`);
    return new Map(rows.map((row) => [row.key, dueAtIn(row.next)]));
  };

  /** The owners for which the last read covered only a window. */
  let unscanned: readonly string[] = [];
  const read = async (owners: readonly string[], { isTimed }: ReadCause) => {
    const asked = owners.map((owner) => ({ owner, ...windowOf(owner).next(isTimed) }));
    unscanned = asked.flatMap(({ owner, untilMs }) => (Number.isFinite(untilMs) ? owner : []));
    const next = await readNext(asked);
    for (const one of asked)
      next.set(one.owner, windowOf(one.owner).found(one, next.get(one.owner)));
    return (owner: string) => next.get(owner);
  };
  const followUpMs = () =>
    unscanned.length > 0
      ? Math.min(...unscanned.map((owner) => windowOf(owner).scanInMs()))
      : undefined;
  const watch = changes.watchKeys(table.tableName, read, { notifyGapMs, followUpMs });

  return {
    nextDueAtMs: async (owner: RetryOwner) =>
      (await readNext([{ owner: ownerIdOf(owner), ...everything }])).get(ownerIdOf(owner)),
    async due(owner: RetryOwner, until: Sql, limit: number, fromMs = everything.fromMs) {
      // Due times are reported rounded up.
      const due = sql`owner = ${ownerIdOf(owner)} AND due_at BETWEEN ${instant(fromMs - 1)} AND ${until}`;
      return (
        await run(sql`SELECT id FROM ${table.name} WHERE ${due} ORDER BY due_at LIMIT ${limit}`)
      ).map(({ id }) => nameIn(id));
    },
    watch: (owner: RetryOwner, onNext: OnNext, onError: OnError, mayLag?: boolean) =>
      watch(ownerIdOf(owner), onNext, onError, mayLag),
    /** Call this before writing a row that the watch must report. */
    expect: (row: RetryOwner & { readonly dueAtMs: number }) =>
      windowOf(ownerIdOf(row)).expect(row.dueAtMs),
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
 * `StreamStore.watch` and `searchFromMs` for a table that users' transactions write. Such a row is
 * due as soon as it is written, but appears only at the commit, which may be any time later. So a
 * scan also looks for rows before `fromMs`, unless it follows a pass that has seen them all.
 */
export function dueAtCommit(server: Server, table: DueTable, isPending: Sql) {
  const { poll, changes } = server;
  const [watched, searched] = [createDueWindow(server), createDueWindow(server)];
  let mayHaveEarlier = false;

  const watch = (fromMs: number, onNext: OnNext, onError: OnError, mayLag?: boolean) => {
    let window = everything;
    const read = async ({ isTimed, mayHaveChanged }: ReadCause) => {
      window = watched.next(isTimed);
      mayHaveEarlier ||= mayHaveChanged;
      const readsEarlier = mayHaveEarlier && window === everything;
      if (readsEarlier) mayHaveEarlier = false;
      const [from, until] = [instant(Math.max(fromMs, window.fromMs)), instant(window.untilMs)];
      const { values, nowMs } = await poll(
        earliest(table, sql`${isPending} AND due_at BETWEEN ${from} AND ${until}`),
        readsEarlier ? earliest(table, sql`${isPending} AND due_at < ${from}`) : sql`NULL`,
      );
      const [foundMs, earlierMs] = values.map(dueAtIn);
      const dueAtMs = watched.found(window, foundMs);
      // The pass that this report causes must find the row.
      if (earlierMs !== undefined) searched.requireScan();
      searched.found(window, foundMs);
      const isDue = dueAtMs !== undefined && dueAtMs <= nowMs;
      return earlierMs !== undefined && !isDue ? fromMs : dueAtMs;
    };
    const followUpMs = () => (window === everything ? undefined : watched.scanInMs());
    return changes.watch(table.tableName, read, onNext, onError, { followUpMs }, mayLag);
  };

  const searchFromMs = (): number | undefined => {
    const window = searched.next();
    // A busy relay does not watch, so the last report would soon be far behind.
    searched.found(everything, undefined);
    mayHaveEarlier = window !== everything;
    return mayHaveEarlier ? window.fromMs : undefined;
  };
  return { watch, searchFromMs };
}
