import { BoundedCache } from '../../core/bounded-cache.ts';
import { ToolkitError } from '../../core/errors.ts';
import { streamIdOf } from '../../core/stream-id.ts';
import type { Numbering } from '../../outbox/decide.ts';
import { type Counter, type CounterState, counterFault, type Entry } from '../../outbox/decide.ts';
import { delayedIdOf, delayedKeepMs, entryIdOf, type StreamStore } from '../../outbox/store.ts';
import type { StoredEntry } from '../store/rows.ts';
import type { Queryable, Row } from './connection/driver.ts';
import { storedName } from './decide.ts';
import type { Server } from './server.ts';
import { always, instant, list, millis, prepared, raw, type Sql, sql, withQueries } from './sql.ts';
import { hasId, newVersion, type Write } from './table.ts';
import type { Tables } from './tables.ts';
import { transactionIdColumn } from './transactions/scope.ts';
import { gathering, transactionScopeOf } from './transactions/transaction-scope.ts';

export const entryIdsOf = (stream: string, group: readonly Pick<Entry, 'key'>[]): string[] =>
  group.map(({ key }) => entryIdOf({ stream, key }));

/** @throws RECORD_UNREADABLE */
export const counterStateOf = ({ streams }: Tables, row: Row | undefined): CounterState => {
  const found = streams.found(row);
  if (!found) return { absentAtMs: Math.floor(Number(row?.now)) };
  const fault = counterFault(found.record);
  if (fault === undefined) return { counter: found.record, version: found.version };
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the row ${found.id} of table streams is not a valid stream counter: ${fault}`,
  );
};

const rememberedCounters = 10_000;
/** The epoch of a new counter is the time when it was found absent, so a guess must be close. */
const epochErrorMs = 1_000;

type StreamsWithin = Pick<
  StreamStore<Queryable>,
  | 'callsIn'
  | 'lookWithin'
  | 'appendWithin'
  | 'setWithin'
  | 'readClockWithin'
  | 'guessCounter'
  | 'tryAppendWithin'
>;

/**
 * Numbers messages and writes their entries in a transaction. It locks the counters that it reads,
 * so sequence numbers follow the order of commits.
 */
export function postgresStreamsWithin(server: Server, tables: Tables): StreamsWithin {
  const { clock } = server;
  const { streams, outbox } = tables;

  /** The counters that this process has written last, in transactions that may have rolled back. */
  const written = new BoundedCache<string, CounterState>(rememberedCounters);

  type Look = { readonly stream: string; readonly ids: readonly string[] };
  const lock = gathering(async (inside, looks: readonly Look[]) => {
    const counters = await streams.lock(
      inside.run,
      looks.map(({ stream }) => streamIdOf(stream)),
    );
    // A second statement, whose snapshot has what the last holder of a lock has committed.
    const ids = looks.flatMap((look) => look.ids);
    const found = ids.length > 0 ? await outbox.select(hasId(ids), { run: inside.run }) : [];
    return { counters, entries: new Map(found.map((one) => [one.id, one.record as Entry])) };
  });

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
    const [row] = await inside.write((isOpen) => {
      const mayWrite = sql`${isOpen} AND (SELECT is_current FROM checked)`;
      const counting =
        counters.length > 0
          ? sql`counted AS (${streams.insert(counters, version, 'replace', mayWrite)}), `
          : raw('');
      return withQueries(
        sql`checked AS (SELECT ${counters.length > 0 ? areUnchanged(counters) : always} AS is_current),
        ${counting}written AS (${outbox.insert(entries, version, 'replace', mayWrite)})`,
        sql`SELECT is_current::text, ${transactionIdColumn} FROM checked WHERE ${isOpen}`,
      );
    });
    if (row?.is_current !== 'true')
      throw new ToolkitError(
        'STREAM_CONTENDED',
        'another call in this transaction has changed the stream counter; nothing was written',
      );
    for (const { id, record: counter } of counters) written.set(id, { counter, version });
    server.announceAfterCommit(inside, outbox.tableName);
  });

  const newEntry = (id: string, entry: Entry): Write<StoredEntry> => ({
    id,
    record: entry,
    keepMs: entry.dueAtMs === undefined ? 'forever' : delayedKeepMs(entry.dueAtMs, clock.nowMs()),
  });

  /**
   * Locks a counter, and writes it with its entries if it is as expected and no key is known. The
   * statement's snapshot has all entries only if it also has the version that was locked.
   */
  const trying = (
    id: string,
    { counter, expected, entries }: Numbering,
    version: string,
    isOpen: Sql,
  ) => {
    const ids = entries.map(entryIdOf);
    const write = { id, record: counter, expected, keepMs: 'forever' } as const;
    const mayWrite = sql`${isOpen} AND NOT EXISTS (SELECT FROM ${outbox.name} t WHERE ${hasId(ids)})`;
    const counting =
      expected === 'absent'
        ? streams.insert(
            [write],
            version,
            'skip',
            sql`${mayWrite} AND NOT EXISTS (SELECT FROM locked WHERE record IS NOT NULL)
            AND ${clock.now()} BETWEEN ${instant(counter.epoch)} AND ${instant(counter.epoch + epochErrorMs)}`,
          )
        : streams.update(
            [write],
            version,
            sql`${mayWrite} AND (SELECT version::text FROM locked) = ${expected}`,
          );
    const isCounted = raw('EXISTS (SELECT FROM counted)');
    const writes = entries.map((entry) => newEntry(entryIdOf(entry), entry));
    return prepared(
      withQueries(
        sql`locked AS (SELECT * FROM ${streams.name} t WHERE ${hasId([id])} AND ${isOpen} FOR UPDATE),
      counted AS (${counting}), written AS (${outbox.insert(writes, version, 'replace', isCounted)})`,
        sql`SELECT CASE WHEN ${isCounted} THEN 'written' WHEN t.version = (SELECT version FROM ${streams.name} t WHERE ${hasId([id])}) THEN 'read' ELSE 'outdated' END AS result,
        ${transactionIdColumn}, ${streams.fields()} FROM (SELECT) one LEFT JOIN locked t ON true WHERE ${isOpen}
      UNION ALL SELECT 'entry', ${transactionIdColumn}, ${outbox.fields()} FROM ${outbox.name} t WHERE ${hasId(ids)} AND ${isOpen}`,
      ),
    );
  };

  return {
    readClockWithin: async (transaction) =>
      Number(
        (await transactionScopeOf(transaction).run(sql`SELECT ${millis(clock.now())} AS now`))[0]
          ?.now,
      ),

    guessCounter: (stream) => written.get(streamIdOf(stream)) ?? { absentAtMs: clock.nowMs() },

    async tryAppendWithin(transaction, stream, numbering) {
      const inside = transactionScopeOf(transaction);
      const id = streamIdOf(stream);
      const version = newVersion();
      const rows = await inside.write((isOpen) => trying(id, numbering, version, isOpen));
      const row = rows.find(({ result }) => result !== 'entry');
      // Protection: messages that were numbered from a wrong guess are numbered again.
      if (row?.result === 'written') {
        written.set(id, { counter: numbering.counter, version });
        server.announceAfterCommit(inside, outbox.tableName);
        return 'written';
      }
      if (row?.result !== 'read') return undefined;
      const found = rows.flatMap((one) => (one !== row && outbox.found(one)) || []);
      const byId = new Map(found.map((one) => [one.id, one.record as Entry]));
      const entries = numbering.entries.map((entry) => byId.get(entryIdOf(entry)));
      return { state: counterStateOf(tables, row), entries };
    },

    callsIn: (transaction) => transactionScopeOf(transaction).calls,

    async lookWithin(transaction, stream, group) {
      const ids = entryIdsOf(stream, group);
      const { counters, entries } = await lock(transaction, { stream, ids });
      return {
        state: counterStateOf(tables, counters.get(streamIdOf(stream))),
        entries: ids.map((id) => entries.get(id)),
      };
    },

    appendWithin: (transaction, stream, { counter, expected, entries }) =>
      write(transaction, {
        counter: { id: streamIdOf(stream), record: counter, expected, keepMs: 'forever' },
        entries: entries.map((entry) =>
          newEntry(entry.dueAtMs === undefined ? entryIdOf(entry) : delayedIdOf(entry), entry),
        ),
      }),

    setWithin: (transaction, id, entry) => write(transaction, { entries: [newEntry(id, entry)] }),
  };
}
