import { ToolkitError } from '../core/errors.ts';
import { isReadable, refuseUnreadable } from '../core/records.ts';
import { type Counter, type CounterState, counterFault, type Entry } from '../outbox/decide.ts';
import {
  delayedIdOf,
  delayedKeepMs,
  entryIdOf,
  type PendingEntry,
  publishedEntry,
  type SequenceRange,
  type StreamStore,
  untilUnreadable,
} from '../outbox/store.ts';
import type { StoredEntry } from '../store/rows.ts';
import { counterIdOf, postgresAppend } from './append.ts';
import { nameIn, sqlState, sqlStateOf, storedName } from './decide.ts';
import type { Queryable, Row } from './driver.ts';
import { watchingDue } from './due.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { always, instant, joined, list, millis, prepared, raw, type Sql, sql } from './sql.ts';
import { type Found, hasId, newVersion, type Write } from './table.ts';
import type { Tables } from './tables.ts';
import { gathering, transactionScopeOf } from './transaction-scope.ts';

/** Entries read at once to learn which streams are due. */
const duePage = 100;

const entryIdsOf = (stream: string, group: readonly Pick<Entry, 'key'>[]): string[] =>
  group.map(({ key }) => entryIdOf({ stream, key }));
const entryOf = ({ record }: Found<StoredEntry>): Entry => record as Entry;
const pendingOf = (found: Found<StoredEntry>): PendingEntry => ({
  id: found.id,
  entry: entryOf(found),
  version: found.version,
});

/**
 * The lowest entries of a range. Each state has its own index, so a backlog and the history of a
 * stream do not slow each other.
 */
export function entriesIn(
  { outbox }: Tables,
  { stream, epoch, from, to }: SequenceRange,
  limit: number,
  withBody: boolean,
) {
  const range = sql`stream = ${storedName(stream)} AND stream <> '' AND epoch = ${epoch} AND seq BETWEEN ${from} AND ${to}`;
  const ids = ['pending', 'published', 'dead'].map(
    (state) =>
      sql`(SELECT id FROM ${outbox.name} WHERE state = '${raw(state)}' AND ${range} ORDER BY seq LIMIT ${limit})`,
  );
  return sql`SELECT ${outbox.fields(withBody)} FROM ${outbox.name} t
    WHERE t.id = ANY (ARRAY(${joined(ids, ' UNION ALL ')})) ORDER BY t.seq LIMIT ${limit}`;
}

/**
 * Counters in the table `streams`, and entries in `outbox`. A transaction locks the counters that
 * it reads, so sequence numbers follow the order of commits.
 */
export function postgresStreamStore(server: Server, tables: Tables): StreamStore<Queryable> {
  const { run, clock } = server;
  const { streams, outbox } = tables;

  /** @throws RECORD_UNREADABLE */
  const stateOf = (row: Row | undefined): CounterState => {
    const found = streams.found(row);
    if (!found) return { absentAtMs: Math.floor(Number(row?.now)) };
    const fault = counterFault(found.record);
    if (fault === undefined) return { counter: found.record, version: found.version };
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `the row ${found.id} of table streams is not a valid stream counter: ${fault}`,
    );
  };

  const inRange = async (range: SequenceRange, limit: number, withBody: boolean) => {
    const found = (await run(entriesIn(tables, range, limit, withBody))).flatMap(
      (row) => outbox.found(row) ?? [],
    );
    for (const { record } of found)
      refuseUnreadable(record, `the entry for sequence number ${record.seq}`);
    return found;
  };

  const lock = gathering(
    async (
      inside,
      looks: readonly { readonly stream: string; readonly ids: readonly string[] }[],
    ) => {
      const counters = await streams.lock(
        inside.run,
        looks.map(({ stream }) => counterIdOf(stream)),
      );
      // A second statement, whose snapshot has what the last holder of a lock has committed.
      const ids = looks.flatMap((look) => look.ids);
      const found = ids.length > 0 ? await outbox.select(hasId(ids), { run: inside.run }) : [];
      return { counters, entries: new Map(found.map((one) => [one.id, entryOf(one)])) };
    },
  );

  /**
   * The row locks exclude other transactions. This excludes another call in the same transaction,
   * whatever object or package copy it uses.
   */
  const areUnchanged = (counters: readonly Write<Counter>[]): Sql => {
    const seen = list(counters.map(({ id, expected }) => `${expected} ${storedName(id)}`));
    return sql`NOT EXISTS (SELECT FROM ${streams.name} t WHERE ${hasId(counters.map(({ id }) => id))}
      AND t.record IS NOT NULL AND t.version || ' ' || t.id <> ALL (${seen}))`;
  };

  type Change = {
    readonly counter?: Write<Counter>;
    readonly entries: readonly Write<StoredEntry>[];
  };
  const write = gathering(async (inside, changes: readonly Change[]) => {
    const counters = changes.flatMap(({ counter }) => counter ?? []);
    const entries = [
      ...new Map(
        changes.flatMap((change) => change.entries).map((entry) => [entry.id, entry]),
      ).values(),
    ];
    const version = newVersion();
    server.announceAfterCommit(inside, outbox.tableName);
    const [row] = await inside.write((isOpen) => {
      const mayWrite = sql`${isOpen} AND (SELECT is_current FROM checked)`;
      const counting =
        counters.length > 0
          ? sql`counted AS (${streams.insert(counters, version, 'replace', mayWrite)}), `
          : raw('');
      return sql`WITH checked AS (SELECT ${counters.length > 0 ? areUnchanged(counters) : always} AS is_current),
        ${counting}written AS (${outbox.insert(entries, version, 'replace', mayWrite)})
        SELECT is_current::text FROM checked WHERE ${isOpen}`;
    });
    if (row?.is_current !== 'true')
      throw new ToolkitError(
        'STREAM_CONTENDED',
        'another call in this transaction has changed the stream counter; nothing was written',
      );
  });

  const newEntry = (id: string, entry: Entry): Write<StoredEntry> => ({
    id,
    record: entry,
    keepMs: entry.dueAtMs === undefined ? 'forever' : delayedKeepMs(entry.dueAtMs, clock.nowMs()),
  });

  /**
   * A locked entry is being claimed by another relay, or replaced by a transaction, which may stay
   * open for long.
   */
  const isUnlocked = (ids: readonly string[]): Sql =>
    sql`t.id = ANY (ARRAY(SELECT t.id FROM ${outbox.name} t WHERE ${hasId(ids)} FOR UPDATE SKIP LOCKED))`;

  const updating = (entries: readonly PendingEntry[], version: string, condition: Sql) =>
    outbox.update(
      entries.map(({ id, entry: record, version: expected }) => ({
        id,
        record,
        expected,
        keepMs: 'forever',
      })),
      version,
      condition,
    );

  return {
    nowMs: clock.nowMs,
    readClock: async () => Number((await run(sql`SELECT ${millis(clock.now())} AS now`))[0]?.now),
    watch: watchingDue(server, outbox, raw("state = 'pending'")),
    callsIn: (transaction) => transactionScopeOf(transaction).calls,

    async look(stream, group) {
      const [counterId, ids] = [counterIdOf(stream), entryIdsOf(stream, group)];
      const { row, now } = await server.read([
        [streams, [counterId]],
        [outbox, ids],
      ]);
      return {
        state: stateOf(row(streams, counterId) ?? { now: now ?? null }),
        entries: ids.map((id) => outbox.found(row(outbox, id))?.record as Entry | undefined),
      };
    },

    append: postgresAppend(server, tables),

    async lookWithin(transaction, stream, group) {
      const ids = entryIdsOf(stream, group);
      const { counters, entries } = await lock(transaction, { stream, ids });
      return {
        state: stateOf(counters.get(counterIdOf(stream))),
        entries: ids.map((id) => entries.get(id)),
      };
    },

    appendWithin: (transaction, stream, { counter, expected, entries }) =>
      write(transaction, {
        counter: { id: counterIdOf(stream), record: counter, expected, keepMs: 'forever' },
        entries: entries.map((entry) =>
          newEntry(entry.dueAtMs === undefined ? entryIdOf(entry) : delayedIdOf(entry), entry),
        ),
      }),

    setWithin: (transaction, id, entry) => write(transaction, { entries: [newEntry(id, entry)] }),

    async markPublished(marks, keepMs) {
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
      if (plain.length > 0)
        await run(prepared(outbox.insert(plain, newVersion(), 'replace', defaultLockTimeout)));
      if (conditional.length === 0) return;
      const update = (condition: Sql) => run(outbox.update(conditional, newVersion(), condition));
      await update(defaultLockTimeout).catch((error: unknown) => {
        if (sqlStateOf(error) !== sqlState.lockNotAvailable) throw error;
        return update(isUnlocked(conditional.map(({ id }) => id)));
      });
    },

    find: async (stream, epoch, seq) =>
      (await inRange({ stream, epoch, from: seq, to: seq }, 1, true)).map(entryOf)[0],

    history: async (range, limit) =>
      (await inRange(range, limit, false)).map((found) => ({
        entry: entryOf(found),
        ...found.preciseMs,
      })),

    async *dueStreams(nowMs, after) {
      for (let last = after; ; ) {
        const behind = last === undefined ? raw("stream >= ''") : sql`stream > ${storedName(last)}`;
        const rows = await run(sql`SELECT stream FROM ${outbox.name}
          WHERE ${behind} AND due_at <= ${instant(nowMs)} ORDER BY stream, due_at LIMIT ${duePage}`);
        const names = rows.map(({ stream }) => nameIn(stream));
        yield* new Set(names);
        if (names.length < duePage) return;
        last = names.at(-1);
      }
    },

    async pending(stream, limit) {
      const ofStream = sql`t.state = 'pending' AND t.stream <> '' AND t.stream = ${storedName(stream)}`;
      const entries = (
        await outbox.select(sql`${ofStream} ORDER BY t.epoch, t.seq LIMIT ${limit}`)
      ).map(pendingOf);
      return untilUnreadable(entries);
    },

    async dueUnordered(nowMs, limit, accepts = () => true) {
      const readable: PendingEntry[] = [];
      let later: PendingEntry | undefined;
      for (let behind = always; readable.length < limit; ) {
        const due = sql`t.stream = '' AND t.due_at <= ${instant(nowMs)} AND ${behind}`;
        const page = (await outbox.select(sql`${due} ORDER BY t.due_at, t.id LIMIT ${limit}`)).map(
          pendingOf,
        );
        readable.push(...page.filter((pending) => isReadable(pending.entry) && accepts(pending)));
        later ??= page.find((pending) => !isReadable(pending.entry) && accepts(pending));
        const last = page.at(-1);
        if (!last || page.length < limit) break;
        behind = sql`(t.due_at, t.id) > (${instant(last.entry.nextAttemptAtMs)}, ${storedName(last.id)})`;
      }
      // Throw only when nothing else is due.
      if (later && readable.length === 0)
        refuseUnreadable(later.entry, 'an entry without a stream');
      return readable.slice(0, limit);
    },

    pendingUnordered: async (ids) =>
      (await outbox.select(hasId(ids)))
        .map(pendingOf)
        .filter(({ entry }) => entry.state === 'pending' && isReadable(entry)),

    async claimUnordered(entries, nextAttemptAtMs) {
      const version = newVersion();
      const claimed = entries.map((one) => ({
        ...one,
        entry: { ...one.entry, attempts: one.entry.attempts + 1, nextAttemptAtMs },
      }));
      const ids = entries.map(({ id }) => id);
      const seen = list(entries.map((one) => `${one.version} ${storedName(one.id)}`));
      const unchanged = sql`SELECT count(*) = ${entries.length} AS is_whole FROM ${outbox.name} t
        WHERE ${hasId(ids)} AND t.version || ' ' || t.id = ANY (${seen})`;
      const claiming = updating(
        claimed,
        version,
        sql`(SELECT is_whole FROM unchanged) AND ${isUnlocked(ids)}`,
      );
      const rows = await run(sql`WITH unchanged AS (${unchanged}), claimed AS (${claiming})
        SELECT id FROM unchanged LEFT JOIN claimed ON true WHERE is_whole`);
      const taken = new Set(rows.map(({ id }) => id));
      return rows.length > 0
        ? claimed.filter(({ id }) => taken.has(storedName(id))).map((one) => ({ ...one, version }))
        : undefined;
    },

    async note(pending, change) {
      const changed = { ...pending, entry: { ...pending.entry, ...change } };
      await run(updating([changed], newVersion(), defaultLockTimeout));
    },
  };
}
