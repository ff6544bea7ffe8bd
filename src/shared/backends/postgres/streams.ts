import { BoundedCache } from '../../core/bounded-cache.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { streamIdOf } from '../../core/stream-id.ts';
import { type Entry, orderingStreamOf, type Position } from '../../outbox/decide.ts';
import {
  type PendingEntry,
  type SequenceRange,
  type StreamStore,
  untilUnreadable,
} from '../../outbox/store.ts';
import type { StoredEntry } from '../store/rows.ts';
import { postgresAppend } from './append.ts';
import type { Queryable, Row } from './connection/driver.ts';
import { nameIn, storedName } from './decide.ts';
import { dueAtCommit } from './due.ts';
import { isUnlocked, postgresMarkPublished } from './mark-published.ts';
import { sharePendingReads } from './pending.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { always, instant, joined, list, millis, raw, type Sql, sql } from './sql.ts';
import { counterStateOf, entryIdsOf, postgresStreamsWithin } from './streams-within.ts';
import { type Found, hasId, newVersion } from './table.ts';
import type { Tables } from './tables.ts';

/** Entries read at once to learn which streams are due. */
const duePage = 100;
/** The newest entries whose streams a search with `fromMs` lists. */
const recentEntries = 1_000;
/** Streams whose lowest pending entry is remembered. */
const mostStreams = 10_000;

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

/** Counters in the table `streams`, and entries in `outbox`. */
export function postgresStreamStore(server: Server, tables: Tables): StreamStore<Queryable> {
  const { run, clock } = server;
  const { streams, outbox } = tables;
  const pages = sharePendingReads(server, tables);
  const foundIn = (rows: readonly Row[]) => rows.flatMap((row) => outbox.found(row) ?? []);

  /**
   * By stream, the lowest pending entry at the last read. A counter numbers entries in the order of
   * their commits, so none can appear below it, and the next read skips the index entries that an
   * old snapshot keeps. A restore breaks that rule, so a full search forgets the streams it finds.
   */
  const lowestOf = new BoundedCache<string, Position>(mostStreams);
  const rememberLowest = ({ stream, epoch, seq, topic, message }: Entry) => {
    // The entries of an ordering key have no counter.
    if (!message || orderingStreamOf({ topic, message }) === stream) return;
    lowestOf.set(stream, { epoch, seq });
  };

  /** Reads the index of due times, in which the search can skip to `fromMs`. */
  const recentStreams = async (fromMs: number, nowMs: number) => {
    const rows = await run(sql`SELECT DISTINCT stream FROM (SELECT stream FROM ${outbox.name}
      WHERE state = 'pending' AND due_at BETWEEN ${instant(fromMs)} AND ${instant(nowMs)}
      ORDER BY due_at DESC LIMIT ${recentEntries}) recent ORDER BY stream`);
    return rows.map(({ stream }) => nameIn(stream));
  };

  const inRange = async (range: SequenceRange, limit: number, withBody: boolean) => {
    const found = foundIn(await run(entriesIn(tables, range, limit, withBody)));
    for (const { record } of found)
      refuseUnreadable(record, `the entry for sequence number ${record.seq}`);
    return found;
  };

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
    ...dueAtCommit(server, outbox, raw("state = 'pending'")),

    async look(stream, group) {
      const [counterId, ids] = [streamIdOf(stream), entryIdsOf(stream, group)];
      const { row, now } = await server.read([
        [streams, [counterId]],
        [outbox, ids],
      ]);
      return {
        state: counterStateOf(tables, row(streams, counterId) ?? { now: now ?? null }),
        entries: ids.map((id) => outbox.found(row(outbox, id))?.record as Entry | undefined),
      };
    },

    append: postgresAppend(server, tables),
    ...postgresStreamsWithin(server, tables),

    markPublished: postgresMarkPublished(server, tables),

    find: async (stream, epoch, seq) =>
      (await inRange({ stream, epoch, from: seq, to: seq }, 1, true)).map(entryOf)[0],

    history: async (range, limit) =>
      (await inRange(range, limit, false)).map((found) => ({
        entry: entryOf(found),
        ...found.preciseMs,
      })),

    async *dueStreams(nowMs, after, fromMs) {
      if (fromMs !== undefined && after === undefined)
        return yield* await recentStreams(fromMs, nowMs);
      for (let last = after; ;) {
        const behind = last === undefined ? raw("stream >= ''") : sql`stream > ${storedName(last)}`;
        const rows = await run(sql`SELECT stream FROM ${outbox.name}
          WHERE ${behind} AND due_at <= ${instant(nowMs)} ORDER BY stream, due_at LIMIT ${duePage}`);
        const names = rows.map(({ stream }) => nameIn(stream));
        for (const name of names) lowestOf.delete(name);
        yield* new Set(names);
        if (names.length < duePage) return;
        last = names.at(-1);
      }
    },

    async pending(stream, limit) {
      const lowest = lowestOf.get(stream);
      const rows = await pages.read(limit)({ stream, lowest });
      const entries = untilUnreadable(foundIn(rows).map(pendingOf));
      // A search may have forgotten the stream during this read.
      if (entries[0] && lowestOf.get(stream) === lowest) rememberLowest(entries[0].entry);
      return entries;
    },

    isPageSmall: (stream, limit) => pages.isSmall(limit)({ stream, lowest: lowestOf.get(stream) }),

    async dueUnordered(nowMs, limit, accepts = () => true, fromMs) {
      const readable: PendingEntry[] = [];
      let later: PendingEntry | undefined;
      const from = fromMs === undefined ? always : sql`t.due_at >= ${instant(fromMs)}`;
      for (let behind = from; readable.length < limit;) {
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

    async pendingUnordered(ids) {
      const { row } = await server.read([[outbox, ids]]);
      return [...new Set(ids)]
        .flatMap((id) => outbox.found(row(outbox, id)) ?? [])
        .map(pendingOf)
        .filter(({ entry }) => entry.state === 'pending' && isReadable(entry));
    },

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
        sql`(SELECT is_whole FROM unchanged) AND ${isUnlocked(tables, ids)}`,
      );
      const rows = await run(sql`WITH unchanged AS (${unchanged}), claimed AS (${claiming})
        SELECT id FROM unchanged LEFT JOIN claimed ON true WHERE is_whole`);
      const taken = new Set(rows.map(({ id }) => id));
      return rows.length > 0
        ? claimed.filter(({ id }) => taken.has(storedName(id))).map((one) => ({ ...one, version }))
        : undefined;
    },

    async rejected(limit) {
      const rows = await run(sql`SELECT ${outbox.fields(true)} FROM ${outbox.name} t
        WHERE t.state = 'dead' AND t.body IS NOT NULL LIMIT ${limit}`);
      return foundIn(rows)
        .filter(({ record }) => isReadable(record))
        .map(pendingOf);
    },

    async note(pending, change) {
      const changed = { ...pending, entry: { ...pending.entry, ...change } };
      await run(updating([changed], newVersion(), defaultLockTimeout));
    },
  };
}
