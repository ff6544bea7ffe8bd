import { tryParseJson } from '../../core/json.ts';
import { keyHashOf } from '../../core/message.ts';
import { isActive } from '../../delay/decide.ts';
import type { WaitingEntry, WaitingState } from '../../delay/decide-due.ts';
import type { LedgerRange, WaitingEntries } from '../../delay/due-entries.ts';
import {
  type DelayLedger,
  type DelayRecord,
  entryRetentionMs,
  type LedgerPageCursor,
  ledgerKeyOf,
} from '../../delay/ledger.ts';
import type { DelayTransactions } from '../../delay/transactional.ts';
import type { TaskMarks } from '../../failures/retries/delay-leftovers.ts';
import type { ReadCause } from './connection/changes.ts';
import type { Queryable } from './connection/driver.ts';
import { storedName } from './decide.ts';
import { createDueWindow, everything } from './due-window.ts';
import { postgresPayloadsWithin } from './payloads.ts';
import { checkedRecord, postgresRecordStore, shareRemovals } from './records.ts';
import type { Server } from './server.ts';
import { always, instant, millis, type RunStatement, type Sql, sql, withQueries } from './sql.ts';
import { newVersion, storedOfRow, type Write } from './table.ts';
import type { Tables } from './tables.ts';
import { transactionIdColumn } from './transactions/scope.ts';
import { gathering, transactionScopeOf } from './transactions/transaction-scope.ts';

/** Every entry that is due soon notifies every process, so a burst of them shares its reads. */
const notifyGapMs = 100;
/** Other processes may poll less often than this one. */
const announcedWithinMs = 60_000;

/** Whether the watches must be told of an entry, because it may be due before their next poll. */
const isUrgent = ({ clock, settings }: Server, record: DelayRecord): boolean =>
  isActive(record) &&
  record.runId === '' &&
  (clock.isSimulated() ||
    record.dueAtMs - clock.nowMs() < Math.max(2 * settings.pollMs, announcedWithinMs));

const behind = (after: LedgerPageCursor | undefined): Sql =>
  after ? sql`(t.due_at, t.id) > (${instant(after.dueAtMs)}, ${storedName(after.key)})` : always;

/** The concatenation keeps the planner from the indexes of waiting entries. */
async function waitingWithKey({ delays }: Tables, key: string, run: RunStatement) {
  const rest = sql`t.key_hash = ${keyHashOf(key)} AND t.state || '' IN ('pending', 'releasing') LIMIT 100`;
  const found = await delays.select(rest, { run, withBody: false });
  return found.map(({ record }) => record).filter((record) => record.key === key);
}

/** The ledger in the table `delays`. */
export function postgresDelayLedger(server: Server, tables: Tables): DelayLedger {
  const { delays } = tables;
  const records = postgresRecordStore(server, delays);
  return {
    get: records.get,
    async put(key, record, ...how) {
      try {
        return await records.put(key, record, ...how);
      } finally {
        // A write without a response may have been applied too.
        if (isUrgent(server, record)) server.changes.announce(delays.tableName);
      }
    },
    async look(key) {
      const { now, row } = await server.read([[delays, [key]]]);
      return {
        nowMs: Math.floor(Number(now)),
        stored: storedOfRow(delays.found(row(delays, key))),
      };
    },
    waitingWithKey: (key) => waitingWithKey(tables, key, server.run),
    async inState(state, limit, after) {
      const found = await delays.select(
        sql`t.state = ${state} AND ${behind(after)} ORDER BY t.due_at, t.id LIMIT ${limit}`,
      );
      return found.map((one) => ({ key: one.id, stored: storedOfRow(one) }));
    },
    count: (state, dueBeforeMs = Number.POSITIVE_INFINITY) =>
      delays.count(sql`state = ${state} AND due_at < ${instant(dueBeforeMs)}`),
  };
}

export function postgresWaitingEntries(server: Server, { delays }: Tables): WaitingEntries {
  const { clock, poll, changes } = server;
  const windows = { pending: createDueWindow(server), releasing: createDueWindow(server) };

  /** The subquery hides the state, so that the planner cannot choose the index of both states. */
  const read = async ({ state, limit, after }: LedgerRange, bounds: Sql): Promise<string> => {
    const { values } =
      await poll(sql`(SELECT coalesce(json_agg(json_build_array(t.id, t.record, ${millis('t.written_at')}) ORDER BY t.due_at, t.id), '[]')::text
      FROM (SELECT id, record, written_at, due_at FROM ${delays.name} t WHERE t.state = (SELECT ${state}) AND ${behind(after)} AND ${bounds}
        ORDER BY t.due_at, t.id LIMIT ${limit}) t)`);
    return values[0] ?? '[]';
  };

  const entriesIn = (state: WaitingState, text: string): WaitingEntry[] =>
    (JSON.parse(text) as [string, string, string][]).map(([key, json, writtenAtMs]) => ({
      ...(tryParseJson(json) as DelayRecord),
      state,
      key,
      writtenAtMs: Math.floor(Number(writtenAtMs)),
    }));

  return {
    nowMs: clock.nowMs,
    list: async (range, onlyDue) =>
      entriesIn(
        range.state,
        await read(range, onlyDue ? sql`t.due_at <= ${clock.start()}` : always),
      ),
    watch(range, onNext, onError, mayLag) {
      const windowing = windows[range.state];
      let window = everything;
      let scanned: readonly WaitingEntry[] = [];
      const readWindow = async ({ isTimed }: ReadCause) => {
        window = windowing.next(isTimed);
        const { fromMs, untilMs } = window;
        const bounds = sql`t.due_at BETWEEN ${instant(fromMs)} AND ${instant(untilMs)}`;
        const found = entriesIn(range.state, await read(range, bounds));
        if (window === everything) scanned = found;
        // What lies beyond a window is reported as the last scan has found it.
        const later = scanned.filter(
          ({ key, dueAtMs }) => dueAtMs > untilMs && !found.some((entry) => entry.key === key),
        );
        const entries = [...found, ...later].slice(0, range.limit);
        windowing.found(everything, entries[0]?.dueAtMs);
        return JSON.stringify(entries);
      };
      const followUpMs = () => (window === everything ? undefined : windowing.scanInMs());
      const report = (text: string) => onNext(JSON.parse(text));
      const rules = { notifyGapMs, followUpMs };
      return changes.watch(delays.tableName, readWindow, report, onError, rules, mayLag);
    },
  };
}

/** The ledger inside transactions. */
export function postgresDelayTransactions(
  server: Server,
  tables: Tables,
): DelayTransactions<Queryable> {
  const { delays } = tables;
  const write = gathering(async (inside, writes: readonly Write<DelayRecord>[]) => {
    const entries = [...new Map(writes.map((entry) => [entry.id, entry])).values()];
    await inside.write((isOpen) =>
      withQueries(
        sql`entries AS (${delays.insert(entries, newVersion(), 'replace', isOpen)})`,
        sql`SELECT ${transactionIdColumn} WHERE ${isOpen}`,
      ),
    );
    if (entries.some(({ record }) => isUrgent(server, record)))
      server.announceAfterCommit(inside, delays.tableName);
  });
  return {
    async lookWithin(transaction, keys) {
      const rows = await delays.lock(transactionScopeOf(transaction).run, keys);
      return keys.map((key) => {
        const row = rows.get(key);
        const stored = checkedRecord(delays, key, storedOfRow(delays.found(row)));
        return { nowMs: Math.floor(Number(row?.now)), stored };
      });
    },
    waitingWithKey: (transaction, key) =>
      waitingWithKey(tables, key, transactionScopeOf(transaction).run),
    setWithin: (transaction, record) =>
      write(transaction, { id: ledgerKeyOf(record.id), record, keepMs: entryRetentionMs(record) }),
    payloadsWithin: (transaction) =>
      postgresPayloadsWithin(server, tables, transactionScopeOf(transaction)),
  };
}

export function postgresTaskMarks(server: Server, { marks }: Tables): TaskMarks {
  const remove = shareRemovals(server, marks);
  return {
    due: async (atMs, limit) =>
      (await marks.select(sql`t.due_at <= ${instant(atMs)} ORDER BY t.due_at LIMIT ${limit}`)).map(
        ({ id, record }) => ({ id, entryKey: record.entryKey }),
      ),
    remove: async (id) => void (await remove({ id })),
  };
}
