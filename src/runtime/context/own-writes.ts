import type { Store } from '../../shared/backends/store/store.ts';
import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import type { Clock } from '../../shared/core/ports.ts';
import { type DelayRecord, hasTask } from '../../shared/delay/ledger.ts';
import type { EntryRef } from '../../shared/outbox/committed-entries.ts';
import { type Entry, isAfter } from '../../shared/outbox/decide.ts';
import type { OwnEntries } from '../../shared/outbox/flush.ts';

/**
 * How many streams, entries without a stream, and delayed messages are remembered, of each kind. None expires:
 * a transaction may commit long after its writes.
 */
const capacity = 10_000;

/** A ledger entry whose task this process has yet to create or delete. */
export type WrittenDelay = Pick<DelayRecord, 'id' | 'incarnation' | 'rev' | 'generation'> & {
  /** On the monotonic clock. */
  readonly writtenAtMs: number;
  /** Forgets it. */
  finish(): void;
};

/**
 * Records the outbox entries and tasks that are left to the background, for a flush. It sees
 * writes and not commits, so some never reach the store. After it has evicted some, it also claims
 * other processes' writes that could be its own.
 */
export interface OwnWrites {
  /** The outbox entries, as a flush asks about them. */
  readonly entries: OwnEntries;
  /** Records entries that the sequencer has left to a relay. */
  left(entries: readonly Entry[], mayBeCarried: boolean): void;
  /** Whether neither an outbox entry nor a task is recorded. */
  isEmpty(): boolean;
  hasStream(stream: string): boolean;
  hasTopic(topic: string): boolean;
  delays(): readonly WrittenDelay[];
}

type Untaken = { entries: EntryRef[]; delays: WrittenDelay[] };

/** The writes of this process, and those of each of its transactions. */
export interface ProcessWrites extends WriteRecorder {
  /** The store, with its writes recorded here. */
  recording<Transaction>(store: Store<Transaction>): Store<Transaction>;
  /** The writes of one transaction. */
  of(transaction: unknown): OwnWrites;
  /**
   * The pending outbox entries and the tasks that were written since the last call. `of` cannot tell these apart: a
   * Postgres client carries one transaction after another.
   */
  take(transaction: unknown): Readonly<Untaken>;
  /**
   * Records entries that a transaction has found under its keys. Their publisher may have died
   * before it published them.
   */
  found(transaction: unknown, entries: readonly Entry[]): void;
  /** Records an entry that was written outside a transaction, and whose task could not be created. */
  leftDelay(record: DelayRecord): void;
}

/** The calls that the recording store makes for each write. */
interface WriteRecorder extends OwnWrites {
  addTopic(topic: string): void;
  addNumbered(stream: string, entries: readonly Entry[]): void;
  addUnordered(id: string, entry: Entry): void;
  readonly pendingDelays: Map<WrittenDelay, true>;
}

function createWrites(isOneTransaction: boolean): WriteRecorder {
  const lastOfStream = new BoundedCache<string, Pick<Entry, 'epoch' | 'seq' | 'state'>>(capacity);
  const unordered = new BoundedCache<string, true>(capacity);
  const pendingDelays = new BoundedCache<WrittenDelay, true>(
    isOneTransaction ? Infinity : capacity,
  );
  const topics = new Set<string>();
  let hasCarried = false;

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
    pendingDelays,
    delays: () => [...pendingDelays.keys()],
    isEmpty: () => entries.isEmpty() && pendingDelays.size === 0,
    addTopic: (topic: string) => void topics.add(topic),
    addNumbered,
    addUnordered(id: string, { topic }: Entry): void {
      topics.add(topic);
      unordered.set(id, true);
    },
  };
}

export function createOwnWrites(clock: Pick<Clock, 'monotonicMs'>): ProcessWrites {
  const all = createWrites(false);
  const byTransaction = new WeakMap<object, WriteRecorder>();
  const of = (transaction: unknown): WriteRecorder =>
    byTransaction.getOrInsertComputed(Object(transaction), () => createWrites(true));
  const both = (transaction: unknown) => [all, of(transaction)];
  const untaken = new WeakMap<object, Untaken>();
  const untakenOf = (transaction: unknown) =>
    untaken.getOrInsertComputed(Object(transaction), () => ({ entries: [], delays: [] }));
  const addEntry = (transaction: unknown, { state, stream, epoch, seq }: Entry, id = '') => {
    if (state === 'pending')
      untakenOf(transaction).entries.push(stream === '' ? { id } : { stream, epoch, seq });
  };
  const addDelay = (
    to: readonly WriteRecorder[],
    { id, incarnation, rev, generation }: DelayRecord,
  ) => {
    const finish = () => {
      for (const { pendingDelays } of to) pendingDelays.delete(delay);
    };
    const delay = { id, incarnation, rev, generation, writtenAtMs: clock.monotonicMs(), finish };
    for (const { pendingDelays } of to) pendingDelays.set(delay, true);
    return delay;
  };
  const addNumbered = (transaction: unknown, stream: string, entries: readonly Entry[]) => {
    for (const writes of both(transaction)) writes.addNumbered(stream, entries);
    for (const entry of entries) addEntry(transaction, entry);
  };

  return {
    ...all,
    of,
    leftDelay: (record) => void addDelay([all], record),
    take(transaction: unknown): Untaken {
      const taken = untakenOf(transaction);
      untaken.delete(Object(transaction));
      return taken;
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
          setWithin(transaction, record) {
            if (hasTask(record) && record.queue !== '')
              untakenOf(transaction).delays.push(addDelay(both(transaction), record));
            return delayTransactions.setWithin(transaction, record);
          },
        },
      };
    },
  };
}
