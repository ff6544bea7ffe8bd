import { type CoordinationStore, coordinationIds, recordAccessor } from '../core/coordination.ts';
import { hash } from '../core/message.ts';
import type { RecordStore, Version } from '../core/ports.ts';
import { isReadable, refuseUnreadable } from '../core/records.ts';
import {
  type Counter,
  type CounterState,
  type Entry,
  keptAttributesOf,
  type Numbering,
  type RelayLease,
  type Unnumbered,
} from './decide.ts';
import { outboxOptions } from './options.ts';
import type { TransactionCalls } from './transaction-calls.ts';

export type PendingEntry = {
  readonly id: string;
  readonly entry: Entry;
  readonly version: Version;
};

/** The document id of a stream's entry (**wire**). A key has one sequence number per stream. */
export const entryIdOf = ({ stream, key }: Pick<Entry, 'stream' | 'key'>): string =>
  `${hash(stream)}~${hash(key)}`;
/**
 * The entry id of a delayed message. Its key can be numbered again, because cancelling or replacing
 * the message leaves a tombstone.
 */
export const delayedIdOf = (entry: Pick<Entry, 'stream' | 'key' | 'epoch' | 'seq'>): string =>
  `${entryIdOf(entry)}~${entry.epoch}~${entry.seq}`;
/**
 * The entry id of a message ordered only by its ordering key. A key that is added again is
 * published again.
 */
export const orderedIdOf = delayedIdOf;
/**
 * The document id of an entry without a stream, scoped by sender. With a fingerprint, different
 * data gets a separate entry.
 */
export const unorderedIdOf = (
  { topic, key, fingerprint }: Pick<Entry, 'topic' | 'key' | 'fingerprint'>,
  sender: string,
): string =>
  `~${hash(`${topic} ${sender}`)}~${hash(key)}${fingerprint === undefined ? '' : `~${hash(fingerprint)}`}`;

/**
 * Records that an entry was published with this message id. With a `version`, it applies only if
 * the entry is unchanged.
 */
export type Mark = {
  readonly entry: Entry;
  readonly id: string;
  readonly messageId: string;
  readonly version?: Version;
};

/**
 * An entry without its message's body, and when it was created and last written, by `readClock`.
 */
export type DatedEntry = {
  readonly entry: Entry;
  readonly createdAtMs: number;
  readonly writtenAtMs: number;
};
/** Sequence numbers of one epoch; both ends are included. */
export type SequenceRange = {
  readonly stream: string;
  readonly epoch: number;
  readonly from: number;
  readonly to: number;
};

/**
 * Stores stream counters and outbox entries, which change atomically. `Transaction` is the
 * database's transaction type.
 */
export interface StreamStore<Transaction = unknown> {
  /** The store's wall clock, which decides when entries are due. */
  readonly nowMs: () => number;
  /** Whether the database client is closed for good. A sequencer then stops its retries. */
  isClosed?(): boolean;
  /**
   * Reads the counter and the entries for the keys, in the given order, in one snapshot.
   * @throws STORE_UNAVAILABLE; RECORD_UNREADABLE if the counter is invalid
   */
  look(
    stream: string,
    group: readonly Pick<Unnumbered, 'key'>[],
  ): Promise<{ state: CounterState; entries: readonly (Entry | undefined)[] }>;
  /**
   * Atomically updates the counter from the expected version and creates every entry.
   * @returns the counter's new version, or `undefined` if a precondition failed, possibly because
   * this commit was already applied
   * @throws STORE_UNAVAILABLE, in which case the commit may have been applied
   */
  append(
    stream: string,
    numbering: Numbering,
  ): Promise<{ counter: Counter; version: Version } | undefined>;
  /**
   * The queue for the toolkit's calls in the current attempt of a transaction.
   * @returns `undefined` if the store cannot make the commit wait for a queue. The calls are then
   * queued by transaction object, and a caller must await them before it commits
   */
  callsIn(transaction: Transaction): TransactionCalls | undefined;
  /**
   * `look` as a read of the transaction, which sees what `appendWithin` has written in it.
   * @throws what the transaction throws, RECORD_UNREADABLE
   */
  lookWithin(
    transaction: Transaction,
    stream: string,
    group: readonly Pick<Unnumbered, 'key'>[],
  ): ReturnType<StreamStore['look']>;
  /**
   * `append` as writes of the transaction. Entries are due from the commit on. Calls for several
   * streams may overlap, as may those of `lookWithin` and `setWithin`.
   */
  appendWithin(transaction: Transaction, stream: string, numbering: Numbering): Promise<void>;
  /** `readClock`, for a store that would otherwise need a second connection. */
  readClockWithin?(transaction: Transaction): Promise<number>;
  /** The probable state of a counter, for `tryAppendWithin`. It sends no request. */
  guessCounter?(stream: string): CounterState;
  /**
   * `appendWithin` without a read, in one round trip. It writes only if the counter is as expected
   * and none of the keys has an entry.
   * @returns otherwise what `lookWithin` would return, if that is known
   * @throws what the transaction throws, RECORD_UNREADABLE
   */
  tryAppendWithin?(
    transaction: Transaction,
    stream: string,
    numbering: Numbering,
  ): Promise<'written' | Awaited<ReturnType<StreamStore['look']>> | undefined>;
  /**
   * Writes an entry without a stream in the transaction, replacing any of the same id; due from the
   * commit on. It is also given entries of a stream that has no counter, which `pending` and
   * `dueStreams` find like any other.
   */
  setWithin(transaction: Transaction, id: string, entry: Entry): Promise<void>;
  /**
   * Marks entries as published, checking only a mark's own `version`. Removes the body unless
   * `keepBody` is set, and keeps the entry for `keepMs`.
   */
  markPublished(marks: readonly Mark[], keepMs: number): Promise<void>;
  /** The entry with this sequence number, in any state. */
  find(stream: string, epoch: number, seq: number): Promise<Entry | undefined>;
  /**
   * The lowest entries of a range, in order; `keptAttributesOf` each is known. An entry that the
   * counter carries is pending.
   * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
   */
  history(range: SequenceRange, limit: number): Promise<readonly DatedEntry[]>;
  /**
   * Reads the store's clock, precisely enough to order it with every write.
   * @throws STORE_UNAVAILABLE
   */
  readClock(): Promise<number>;
  /**
   * The streams after `after` that have entries due at `nowMs`, and `''` if entries without a
   * stream are due. A stream's backlog must not hide other streams or cost more than one page of
   * reads.
   * @param fromMs a result of `searchFromMs`
   */
  dueStreams(nowMs: number, after?: string, fromMs?: number): AsyncIterable<string>;
  /**
   * For a relay that calls `watch` whenever it rests: a due time from which its next round may
   * search. `dueStreams` and `dueUnordered` may then leave entries out, which the watch reports or a
   * later round finds. `undefined` asks for a full search.
   */
  searchFromMs?(): number | undefined;
  /**
   * The streams whose counters carry a group that is due at `nowMs`. A store that lacks this method
   * and `unload` is never given a group to carry.
   */
  dueCounters?(nowMs: number): AsyncIterable<string>;
  /**
   * Like `watch`, but reports when the next carried group is due. Without it, such groups are found
   * by polling.
   */
  watchCounters?: StreamStore['watch'];
  /**
   * If the stream's counter carries a group that is due at `nowMs`, atomically makes its entries
   * pending and removes it from the counter.
   */
  unload?(stream: string, nowMs: number): Promise<void>;
  /** A stream's pending entries, lowest sequence number first. */
  pending(stream: string, limit: number): Promise<readonly PendingEntry[]>;
  /**
   * Whether `pending` would return at most about 20 kB. A relay publishes more such streams at a
   * time. Only for a store whose concurrent calls share requests, including `markPublished`.
   */
  isPageSmall?(stream: string, limit: number): Promise<boolean>;
  /**
   * Entries without a stream that are due, the longest due first. Entries that `accepts` refuses do
   * not count towards the limit.
   * @param fromMs a result of `searchFromMs`
   */
  dueUnordered(
    nowMs: number,
    limit: number,
    accepts?: (pending: PendingEntry) => boolean,
    fromMs?: number,
  ): Promise<readonly PendingEntry[]>;
  /** The pending entries without a stream among these ids, due or not. */
  pendingUnordered(ids: readonly string[]): Promise<readonly PendingEntry[]>;
  /**
   * Atomically counts an attempt for each entry and postpones it until `nextAttemptAtMs`.
   * @returns the updated entries, except those locked by another transaction. If any entry has
   * changed, claims none and returns `undefined`
   */
  claimUnordered(
    entries: readonly PendingEntry[],
    nextAttemptAtMs: number,
  ): Promise<readonly PendingEntry[] | undefined>;
  /**
   * Updates an entry only if it is unchanged since it was read. A failure must never revert a
   * published entry.
   */
  note(
    pending: PendingEntry,
    change: { state: 'dead'; message?: null } | Pick<Entry, 'attempts' | 'nextAttemptAtMs'>,
  ): Promise<void>;
  /** Dead entries that still have their bodies. */
  rejected(limit: number): Promise<readonly PendingEntry[]>;
  /**
   * Reports the earliest due time at or after `fromMs` among pending entries, immediately and on
   * each change; `undefined` if there is none. A store whose transactions may commit long after
   * their writes periodically reports `fromMs` itself while earlier entries are pending.
   * @returns a function that stops watching
   */
  watch(
    fromMs: number,
    onNext: (dueAtMs: number | undefined) => void,
    onError: (error: unknown) => void,
  ): () => void;
}

export const sharesCalls = (streams: StreamStore): boolean => streams.isPageSmall !== undefined;

export const relayLeaseKeepMs = 86_400_000;

/** The lease of the relay that publishes a stream. */
export const relayLeaseOf = (stream: string) =>
  recordAccessor<RelayLease>(coordinationIds.relayLease(stream), relayLeaseKeepMs);

/** The collection as the option `leases` of a relay or sequencer, which names only that kind. */
export const asRelayLeases = (store: CoordinationStore) => store as RecordStore<RelayLease>;

/**
 * How long the entry of a delayed message is kept: until it is due, and then as long as any other
 * entry is by default.
 */
export const delayedKeepMs = (dueAtMs: number, nowMs: number): number =>
  Math.max(dueAtMs - nowMs, 0) + outboxOptions.stubTtlSeconds.default * 1_000;

/** An entry as it is stored once its message is in the topic. */
export function publishedEntry(
  { nextAttemptAtMs: _, ...entry }: Entry,
  messageId: string | null,
): Omit<Entry, 'nextAttemptAtMs'> {
  const attributes = entry.stream === '' || entry.keepBody ? undefined : keptAttributesOf(entry);
  return {
    ...entry,
    state: 'published',
    messageId,
    message: entry.keepBody ? entry.message : null,
    ...(attributes && { attributes }),
  };
}

/**
 * An entry written by a newer version blocks the entries after it.
 * @throws RECORD_UNREADABLE if it is the first
 */
export function untilUnreadable(entries: readonly PendingEntry[]): readonly PendingEntry[] {
  const later = entries.findIndex(({ entry }) => !isReadable(entry));
  if (later === 0) refuseUnreadable(entries[0]?.entry ?? {}, 'the lowest entry');
  return later === -1 ? entries : entries.slice(0, later);
}
