import type { Message } from '../shared/core/message.ts';
import { consumerIn } from '../shared/core/message.ts';
import type { Clock, RecordStore, Revised, Stored, Version } from '../shared/core/ports.ts';
import { streamInId } from '../shared/core/stream-id.ts';
import { type Cursor, cursorKeyOf } from '../shared/fifo/cursor.ts';
import type { FifoStore, Parked, StreamPosition } from '../shared/fifo/store.ts';

type Entry<R> = { record: R; version: string; writtenAtMs: number };

/**
 * The entries of each in-memory store, keyed by the store's `get` function. A test's wrapper such
 * as `{ ...store, put }` has the same `get`, and so finds the same entries.
 */
const keysOf = new WeakMap<object, ReadonlyMap<string, unknown>>();

/**
 * An in-memory record store, for tests and for effects that do not outlive the process. It keeps
 * expired records, as Firestore does.
 */
export function memoryRecordStore<R extends Revised>(clock: Pick<Clock, 'nowMs'>): RecordStore<R> {
  const entries = new Map<string, Entry<R>>();
  let versions = 0;
  const stored = (key: string): Stored<R> | undefined => {
    const entry = entries.get(key);
    return entry && { ...entry, record: { ...entry.record }, nowMs: clock.nowMs() };
  };
  const get = async (key: string) => stored(key);
  keysOf.set(get, entries);
  return {
    get,
    put: async (key, record, expected) => {
      if ((entries.get(key)?.version ?? 'absent') !== expected) return { conflict: stored(key) };
      const version = String(++versions);
      entries.set(key, { record: { ...record }, version, writtenAtMs: clock.nowMs() });
      return { version };
    },
  };
}

const versions = new WeakMap<Parked, Version>();
let versionsGiven = 0;
/** A parked message's version, by object identity: each write stores a new object. */
const versionOf = (parked: Parked): Version =>
  versions.getOrInsertComputed(parked, () => String(++versionsGiven));

/** An in-memory store of cursors and parked messages for tests. */
export function memoryFifoStore(
  clock: Pick<Clock, 'nowMs'>,
  cursors: RecordStore<Cursor> = memoryRecordStore(clock),
  park = new Map<string, Parked>(),
): FifoStore {
  const keyOf = ({ consumer, stream, epoch, seq }: StreamPosition) =>
    JSON.stringify([consumer, stream, epoch, seq]);
  const parkedIn = (consumer: string, stream: string) =>
    [...park.values()].filter((parked) => parked.consumer === consumer && parked.stream === stream);
  const lowestOf = (consumer: string, stream: string, from = { epoch: 0, seq: 0 }) =>
    parkedIn(consumer, stream)
      .filter(({ epoch, seq }) => (epoch - from.epoch || seq - from.seq) >= 0)
      .sort((a, b) => a.epoch - b.epoch || a.seq - b.seq)[0];
  const watchers = new Set<() => void>();
  const notify = () => {
    for (const report of watchers) queueMicrotask(report);
  };
  return {
    get: cursors.get,
    put: cursors.put,
    watchParked(consumer, onChange) {
      const report = () =>
        watchers.has(report) &&
        onChange([...park.values()].some((one) => one.consumer === consumer));
      watchers.add(report);
      notify();
      return () => void watchers.delete(report);
    },
    async park(parked) {
      const there = park.get(keyOf(parked));
      // Store a new object, so that the version changes even if the message was already parked.
      park.set(keyOf(parked), { ...(there ?? parked) });
      notify();
      return there?.message;
    },
    async unpark(place, seen) {
      const there = park.get(keyOf(place));
      if (there && (seen === undefined || seen === versionOf(there))) park.delete(keyOf(place));
      notify();
    },
    async look(cursorKey, place) {
      const cursor = await cursors.get(cursorKey);
      const there = park.get(keyOf(place));
      return { cursor, parked: there?.message, parkedVersion: there && versionOf(there) };
    },
    async ahead(place, limit) {
      const messages: Message[] = [];
      for (let { seq } = place; messages.length < limit; seq++) {
        const parked = park.get(keyOf({ ...place, seq }));
        if (!parked) break;
        messages.push(parked.message);
      }
      return messages;
    },
    beside: (change) => ({
      get: cursors.get,
      async put(...args) {
        const result = await cursors.put(...args);
        if ('version' in result) {
          for (const place of change.unpark) park.delete(keyOf(place));
          if (change.park) park.set(keyOf(change.park), change.park);
          notify();
        }
        return result;
      },
    }),
    async *due(consumer, nowMs, after = '') {
      const streams = new Set(
        [...park.values()].flatMap((parked) => (parked.consumer === consumer ? parked.stream : [])),
      );
      for (const stream of [...streams].sort()) {
        const lowest = lowestOf(consumer, stream);
        if (stream > after && lowest && lowest.dueAtMs <= nowMs) yield lowest;
      }
    },
    lowest: async (consumer, stream) => lowestOf(consumer, stream),
    lowestFrom: async (place) => lowestOf(place.consumer, place.stream, place),
    async postpone(place, dueAtMs, seen) {
      const parked = park.get(keyOf(place));
      if (parked && (seen === undefined || seen === versionOf(parked)))
        park.set(keyOf(place), { ...parked, dueAtMs });
    },
    waiting: async (consumer, stream) => parkedIn(consumer, stream).length,
    async blockedStreams(consumer) {
      const ofParked = [...park.values()].map((parked) =>
        cursorKeyOf(parked.consumer, parked.stream),
      );
      const found: { stream: string; cursor: Stored<Cursor> }[] = [];
      for (const key of new Set([...(keysOf.get(cursors.get)?.keys() ?? []), ...ofParked])) {
        const [owner, stream = ''] = [consumerIn(key), streamInId(key)];
        const cursor = owner === consumer ? await cursors.get(key) : undefined;
        if (cursor?.record.blocked) found.push({ stream, cursor });
      }
      return found;
    },
  };
}
