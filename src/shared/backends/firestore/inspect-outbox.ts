import type { DocumentSnapshot, Query } from '@google-cloud/firestore';
import { attempted } from '../../core/errors.ts';
import { attribute, keyHashOf } from '../../core/message.ts';
import { streamIdOf } from '../../core/stream-id.ts';
import type { Entry } from '../../outbox/decide.ts';
import { entryIdOf } from '../../outbox/store.ts';
import type { EntryRow, LimitedRows, OutboxQueries } from '../store/inspection.ts';
import { entryRowOf } from '../store/rows.ts';
import { carriedDueAt, carriedIn, mayBeCarried } from './carried.ts';
import { distinctDocuments, type Reader, rowsOf } from './inspect-reader.ts';
import { pendingByDueTime, rejectedEntries } from './outbox-states.ts';
import { entriesOfEpoch } from './streams.ts';

/** Excludes `message` and the user's attributes. */
export const entryFields = [
  'v',
  'state',
  'stream',
  'epoch',
  'seq',
  'key',
  'topic',
  'keepBody',
  'nextAttemptAt',
  'attempts',
  'messageId',
  'dueAt',
  ...[attribute.deliverAt, attribute.delayMs].map((name) => `attributes.${name}`),
];
/** The counter of a compact stream may hold most of a megabyte. */
const [mostCounters, mostCarried] = [10, 50];
/** No index has the creation time, so the oldest entry is looked for among this many. */
const sampledEntries = 10;
/** A new entry is due before this; one that is due later has failed, and backs off. */
const backingOffMs = 10_000;

/** Only pending entries have this timestamp. */
const entriesDueBy = (all: Query, atMs: number): Query =>
  all.where('nextAttemptAt', '<=', new Date(atMs)).orderBy('nextAttemptAt');

export function outboxQueries(reader: Reader): OutboxQueries {
  const { collection, documents, list, first, some, page, pageById, countIfIndexed } = reader;
  const outbox = collection('ptk-outbox');
  const entries = outbox.select(...entryFields);

  /**
   * The entry of a compact stream is pending while its counter carries it, whatever its own
   * document says.
   */
  async function withCarried(row: EntryRow): Promise<EntryRow> {
    return asCarried(row, await carriedEntry(reader, row));
  }

  async function dueInCounters(dueByMs: number): Promise<LimitedRows<EntryRow>> {
    const due = collection('ptk-streams')
      .where(carriedDueAt, '<=', new Date(dueByMs))
      .orderBy(carriedDueAt);
    const found = await some(due, mostCounters, (stored, counter) =>
      readableCarried(counter).map((record) =>
        entryRowOf({ ...stored, record, id: entryIdOf(record), createdAtMs: stored.writtenAtMs }),
      ),
    );
    const rows = found.rows.flat();
    return { rows: rows.slice(0, mostCarried), isMore: found.isMore || rows.length > mostCarried };
  }

  async function pendingEntries(limit: number) {
    const counted = await countIfIndexed(pendingByDueTime(outbox), limit);
    if (!counted?.count) return counted && { ...counted, times: [] };
    const byDueTime = pendingByDueTime(entries);
    const failing = byDueTime.startAt(new Date(reader.nowMs() + backingOffMs));
    const samples = (counted.count > sampledEntries ? [byDueTime, failing] : [byDueTime]).map(
      (query) => first(query, sampledEntries, ({ createdAtMs }) => createdAtMs),
    );
    return { ...counted, times: (await Promise.all(samples)).flat() };
  }

  async function carriedEntries(limit: number) {
    const carrying = collection('ptk-streams').orderBy(carriedDueAt);
    const counted = await countIfIndexed(carrying, limit);
    // A database without this index has no messages in its counters.
    if (!counted?.count) return { count: 0, isMore: false, times: [] };
    const groups = await first(carrying, mostCounters, ({ writtenAtMs }, counter) => ({
      size: readableCarried(counter).length,
      writtenAtMs,
    }));
    return {
      count: groups.reduce((sum, { size }) => sum + size - 1, counted.count),
      isMore: counted.count > mostCounters,
      times: groups.map(({ writtenAtMs }) => writtenAtMs),
    };
  }

  return {
    async countPendingEntries(limit) {
      const [own, carried] = await Promise.all([pendingEntries(limit), carriedEntries(limit)]);
      if (!own) return undefined;
      const [count, times] = [own.count + carried.count, [...own.times, ...carried.times]];
      return {
        count: Math.min(count, limit),
        isMore: own.isMore || carried.isMore || count > limit,
        sinceMs: times.length > 0 ? Math.min(...times) : undefined,
      };
    },
    async dueEntries(dueByMs, limit, after) {
      const [own, carried] = await Promise.all([
        page([entriesDueBy(entries, dueByMs)], ['nextAttemptAt'], limit, after, entryRowOf),
        after === undefined ? dueInCounters(dueByMs) : { rows: [], isMore: false },
      ]);
      return {
        rows: [...carried.rows, ...own.rows],
        next: own.next,
        isMore: own.isMore || carried.isMore,
      };
    },
    countDueEntries: (dueByMs, limit) => countIfIndexed(entriesDueBy(outbox, dueByMs), limit),
    deadEntries: (limit, after) =>
      pageById((...range) => rejectedEntries(entries, list, ...range), limit, after, entryRowOf),
    async entryAt({ stream, epoch, seq }) {
      const query = entriesOfEpoch(entries, stream, epoch).where('seq', '==', seq);
      const [row] = await first(query, 1, entryRowOf);
      return row && withCarried(row);
    },
    async entriesInRange({ stream, epoch, from, to }) {
      const all = entriesOfEpoch(entries, stream, epoch);
      const range = all.where('seq', '>=', from).where('seq', '<=', to).orderBy('seq');
      const rows = await first(range, to - from + 1, entryRowOf);
      const carried = rows.some(mayBeCarried) ? await entriesInCounter(reader, stream) : [];
      return rows.map((row) =>
        asCarried(
          row,
          carried.find(({ key }) => key === row.key),
        ),
      );
    },
    async entriesOfKeys(keys, limit, stream) {
      const found = await Promise.all([
        ...keys.map((key) => list(entries.where('keyHash', '==', keyHashOf(key)).limit(limit))),
        documents(
          stream ? keys.map((key) => outbox.doc(entryIdOf({ stream, key }))) : [],
          entryFields,
        ),
      ]);
      const rows = rowsOf(distinctDocuments(found), entryRowOf);
      return Promise.all(rows.filter(({ key }) => keys.includes(key)).map(withCarried));
    },
  };
}

/** The entry with its message, if the counter of its stream still carries it. */
export async function carriedEntry(
  reader: Reader,
  entry: Omit<Entry, 'message' | 'nextAttemptAtMs'>,
) {
  if (!mayBeCarried(entry) || entry.stream === '') return undefined;
  return (await entriesInCounter(reader, entry.stream)).find(({ key }) => key === entry.key);
}

async function entriesInCounter({ collection, documents }: Reader, stream: string) {
  const counter = collection('ptk-streams').doc(streamIdOf(stream));
  return (await documents([counter], ['v', 'carried'])).flatMap(readableCarried);
}

function asCarried(row: EntryRow, entry: Entry | undefined): EntryRow {
  const { message: _, ...carried } = { ...entry };
  return { ...row, ...carried };
}

/** A counter that this version cannot read must not hide a page's other rows. */
function readableCarried(counter: DocumentSnapshot): readonly Entry[] {
  return attempted(() => carriedIn(counter)) ?? [];
}
