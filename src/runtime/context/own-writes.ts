import type { Store } from '../../shared/backends/store/store.ts';
import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import type { EntryRef } from '../../shared/outbox/committed-entries.ts';
import { type Entry, isAfter } from '../../shared/outbox/decide.ts';
import type { OwnEntries } from '../../shared/outbox/flush.ts';

/**
 * How many streams, entries without a stream, and marks are remembered, of each kind. None expires:
 * a transaction may commit long after its writes.
 */
const capacity = 10_000;

/**
 * Records the outbox entries and task marks that are left to the background, for a flush. It sees
 * writes and not commits, so some never reach the store. After it has evicted some, it also claims
 * other processes' writes that could be its own.
 */
export interface OwnWrites {
  /** The outbox entries, as a flush asks about them. */
  readonly entries: OwnEntries;
  /** Records entries that the sequencer has left to a relay. */
  left(entries: readonly Entry[], mayBeCarried: boolean): void;
  /** Whether neither an entry nor a mark is recorded. */
  isEmpty(): boolean;
  hasStream(stream: string): boolean;
  hasTopic(topic: string): boolean;
  hasMarks(): boolean;
  /** Whether a mark may be one of these. */
  hasMark(id: string): boolean;
  /** The earliest due time of a mark. */
  marksFromMs(): number | undefined;
}

/** The writes of this process, and those of each of its transactions. */
export interface ProcessWrites extends WriteRecorder {
  /** The store, with its writes recorded here. */
  recording<Transaction>(store: Store<Transaction>): Store<Transaction>;
  /** The writes of one transaction. */
  of(transaction: unknown): OwnWrites;
  /**
   * The pending entries that were written since the last call. `of` cannot tell these apart: a
   * Postgres client carries one transaction after another.
   */
  takeEntries(transaction: unknown): readonly EntryRef[];
  /**
   * Records entries that a transaction has found under its keys. Their publisher may have died
   * before it published them.
   */
  found(transaction: unknown, entries: readonly Entry[]): void;
  /** Reports each mark before it is written. @returns a function that stops the reports */
  observeMarks(observer: (id: string, dueAtMs: number) => void): () => void;
}

/** The calls that the recording store makes for each write. */
interface WriteRecorder extends OwnWrites {
  addTopic(topic: string): void;
  addNumbered(stream: string, entries: readonly Entry[]): void;
  addUnordered(id: string, entry: Entry): void;
  addMark(id: string, dueAtMs: number): void;
}

function createWrites(isOneTransaction: boolean): WriteRecorder {
  const lastOfStream = new BoundedCache<string, Pick<Entry, 'epoch' | 'seq' | 'state'>>(capacity);
  const unordered = new BoundedCache<string, true>(capacity);
  const marks = new BoundedCache<string, true>(capacity);
  const topics = new Set<string>();
  let hasCarried = false;
  let marksFromMs: number | undefined;

  const addNumbered = (stream: string, entries: readonly Entry[]) => {
    for (const { topic } of entries) topics.add(topic);
    const [last, known] = [entries.at(-1), lastOfStream.get(stream)];
    // Concurrent transactions that start a stream choose different epochs, and either may commit.
    if (last)
      lastOfStream.set(
        stream,
        known && isAfter(known, last)
          ? known
          : { epoch: last.epoch, seq: last.seq, state: last.state },
      );
  };

  const entries: OwnEntries = {
    isEmpty: () => lastOfStream.size + unordered.size === 0,
    mayHave: (stream) =>
      stream === '' ? unordered.size > 0 : lastOfStream.has(stream) || lastOfStream.hasEvicted,
    ...(isOneTransaction && {
      // The entry of a delayed message, or of a key that was published before, is not pending.
      isJustCommitted: (stream) => lastOfStream.get(stream)?.state === 'pending',
      listed: () =>
        lastOfStream.hasEvicted || unordered.hasEvicted
          ? undefined
          : { streams: [...lastOfStream.keys()], unorderedIds: [...unordered.keys()] },
    }),
    hasCarried: () => hasCarried,
    lastOf: (stream) => lastOfStream.get(stream),
    mayBeForgotten: ({ topic }) => lastOfStream.hasEvicted && topics.has(topic),
    hasUnordered: ({ id, entry }) =>
      unordered.has(id) || (unordered.hasEvicted && topics.has(entry.topic)),
  };

  return {
    entries,
    left(entries: readonly Entry[], mayBeCarried: boolean): void {
      hasCarried ||= mayBeCarried;
      for (const entry of entries) addNumbered(entry.stream, [entry]);
    },
    hasStream: (stream: string) => lastOfStream.has(stream),
    hasTopic: (topic: string) => topics.has(topic),
    hasMarks: () => marks.size > 0,
    hasMark: (id: string) => marks.has(id) || marks.hasEvicted,
    isEmpty: () => entries.isEmpty() && marks.size === 0,
    addTopic: (topic: string) => void topics.add(topic),
    addNumbered,
    addUnordered(id: string, { topic }: Entry): void {
      topics.add(topic);
      unordered.set(id, true);
    },
    marksFromMs: () => marksFromMs,
    addMark(id: string, dueAtMs: number): void {
      marks.set(id, true);
      marksFromMs = Math.min(marksFromMs ?? dueAtMs, dueAtMs);
    },
  };
}

export function createOwnWrites(): ProcessWrites {
  const all = createWrites(false);
  const byTransaction = new WeakMap<object, WriteRecorder>();
  const of = (transaction: unknown): WriteRecorder =>
    byTransaction.getOrInsertComputed(Object(transaction), () => createWrites(true));
  const both = (transaction: unknown) => [all, of(transaction)];
  const markObservers = new Set<(id: string, dueAtMs: number) => void>();
  const untaken = new WeakMap<object, EntryRef[]>();
  const addEntry = (transaction: unknown, { state, stream, epoch, seq }: Entry, id = '') => {
    if (state !== 'pending') return;
    const entries = untaken.getOrInsert(Object(transaction), []);
    entries.push(stream === '' ? { id } : { stream, epoch, seq });
  };
  const addNumbered = (transaction: unknown, stream: string, entries: readonly Entry[]) => {
    for (const writes of both(transaction)) writes.addNumbered(stream, entries);
    for (const entry of entries) addEntry(transaction, entry);
  };

  return {
    ...all,
    of,
    observeMarks(observer: (id: string, dueAtMs: number) => void): () => void {
      markObservers.add(observer);
      return () => void markObservers.delete(observer);
    },
    takeEntries(transaction: unknown): readonly EntryRef[] {
      const entries = untaken.get(Object(transaction)) ?? [];
      untaken.delete(Object(transaction));
      return entries;
    },
    found(transaction: unknown, entries: readonly Entry[]): void {
      if (entries.length > 0) for (const writes of both(transaction)) writes.left(entries, true);
    },
    recording<Transaction>(store: Store<Transaction>): Store<Transaction> {
      const { streams, delayTransactions } = store;
      return {
        ...store,
        streams: {
          ...streams,
          append(stream, numbering) {
            // The sequencer publishes these itself, and reports those that it does not.
            for (const { topic } of numbering.entries) all.addTopic(topic);
            return streams.append(stream, numbering);
          },
          appendWithin(transaction, stream, numbering) {
            addNumbered(transaction, stream, numbering.entries);
            return streams.appendWithin(transaction, stream, numbering);
          },
          async tryAppendWithin(transaction, stream, numbering) {
            const result = await streams.tryAppendWithin?.(transaction, stream, numbering);
            if (result === 'written') addNumbered(transaction, stream, numbering.entries);
            return result;
          },
          setWithin(transaction, id, entry) {
            for (const writes of both(transaction))
              if (entry.stream === '') writes.addUnordered(id, entry);
              else writes.addNumbered(entry.stream, [entry]);
            addEntry(transaction, entry, id);
            return streams.setWithin(transaction, id, entry);
          },
        },
        delayTransactions: {
          ...delayTransactions,
          setWithin(transaction, record, markId, dueAtMs, release) {
            for (const writes of both(transaction)) writes.addMark(markId, dueAtMs);
            for (const observer of markObservers) observer(markId, dueAtMs);
            return delayTransactions.setWithin(transaction, record, markId, dueAtMs, release);
          },
        },
      };
    },
  };
}
