import { hash } from '../core/message.ts';
import type { Version } from '../core/ports.ts';
import type { TransactionCalls } from './calls.ts';
import { type Counter, type CounterState, type Entry, keptAttributesOf, type Numbering, type Unnumbered } from './decide.ts';
import { outboxOptions } from './options.ts';

export type PendingEntry = { readonly id: string; readonly entry: Entry; readonly version: Version };

/** The document id of a stream's entry (**wire**): one key has one number in a stream. */
export const entryIdOf = ({ stream, key }: Pick<Entry, 'stream' | 'key'>): string => `${hash(stream)}~${hash(key)}`;
/** Of a delayed message, whose key does not keep its number: the number goes back to the stream where the message is cancelled or replaced. */
export const delayedIdOf = (entry: Pick<Entry, 'stream' | 'key' | 'epoch' | 'seq'>): string =>
  `${entryIdOf(entry)}~${entry.epoch}~${entry.seq}`;
/** Of a message that only its ordering key orders: a key that is added again is published again. */
export const orderedIdOf = delayedIdOf;
/** The document id of an entry without a stream; of two senders each has its own entry under a key. With a fingerprint other data replace nothing. */
export const unorderedIdOf = ({ topic, key, fingerprint }: Pick<Entry, 'topic' | 'key' | 'fingerprint'>, sender: string): string =>
  `~${hash(`${topic} ${sender}`)}~${hash(key)}${fingerprint === undefined ? '' : `~${hash(fingerprint)}`}`;

/** Says that an entry's message is in its topic, under the message id given. With a version it holds only if the entry has not changed since. */
export type Mark = { readonly entry: Entry; readonly id: string; readonly messageId: string; readonly version?: Version };

/** An entry without its message's body, and when it was created and last written, by `readClock`. */
export type DatedEntry = { readonly entry: Entry; readonly createdAtMs: number; readonly writtenAtMs: number };
/** Sequence numbers of one epoch; both ends are included. */
export type SequenceRange = { readonly stream: string; readonly epoch: number; readonly from: number; readonly to: number };

/** Counters and their entries, which change together. `Transaction` is the type of the store's own transactions, for callers that bring one. */
export interface StreamStore<Transaction = unknown> {
  /** The store's wall clock, by which entries are due; without it the machine's own stands in. */
  readonly nowMs?: () => number;
  /**
   * One snapshot of the counter and of what is stored under the keys, in their order.
   * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE for a counter that is none
   */
  look(
    stream: string,
    group: readonly Pick<Unnumbered, 'key'>[],
  ): Promise<{ state: CounterState; entries: readonly (Entry | undefined)[] }>;
  /**
   * One commit: the counter moves from the expected version and every entry is created.
   * @returns the counter's new version, or `undefined` when a precondition did not hold (which may be this commit's own, repeated)
   * @throws STORE_UNAVAILABLE, and then it may have been applied
   */
  append(stream: string, numbering: Numbering): Promise<{ counter: Counter; version: Version } | undefined>;
  /**
   * The queue for the toolkit's calls in the current attempt of a transaction, if the store can make the commit wait for it. Without it the calls are
   * queued by transaction object, and a caller must await them before it commits.
   */
  callsIn?(transaction: Transaction): TransactionCalls | undefined;
  /** `look` as a read of the transaction, which sees what `appendWithin` has written in it. @throws what the transaction throws, RECORD_UNREADABLE */
  lookWithin(transaction: Transaction, stream: string, group: readonly Pick<Unnumbered, 'key'>[]): ReturnType<StreamStore['look']>;
  /**
   * `append` as writes of the transaction. Entries are due from the commit on. It may return a promise, which callers must await. Calls for
   * several streams may overlap, as may those of `lookWithin` and `setWithin`.
   */
  appendWithin(transaction: Transaction, stream: string, numbering: Numbering): void;
  /**
   * Writes an entry without a stream in the transaction, replacing any of the same id; due from the commit on. It may return a promise too.
   * A store with `readClock` is also given entries of a stream that has no counter, which `pending` and `dueStreams` find like any other.
   */
  setWithin(transaction: Transaction, id: string, entry: Entry): void;
  /** Writes marks without a condition but their own. The body goes unless it is to be kept, and the number stays for `keepMs`. */
  markPublished(marks: readonly Mark[], keepMs: number): Promise<void>;
  /** The entry that has a number, whatever became of it. */
  find(stream: string, epoch: number, seq: number): Promise<Entry | undefined>;
  /**
   * The lowest entries of a range, in order; `keptAttributesOf` each is known. An entry that the counter carries is pending. Without this and `readClock`,
   * a consumer waits for every sequence number.
   * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
   */
  history?(range: SequenceRange, limit: number): Promise<readonly DatedEntry[]>;
  /** Reads the store's clock, precisely enough to order it with every write. @throws STORE_UNAVAILABLE */
  readClock?(): Promise<number>;
  /**
   * The streams behind the one given that have entries due for a relay at that instant, and `''` where entries without a stream are due. However many
   * entries a stream has, it hides no other stream and costs no more than a page of reads.
   */
  dueStreams(nowMs: number, after?: string): AsyncIterable<string>;
  /** The streams whose counters carry a group that is due at that instant. A store without it and `unload` is never given a group to carry. */
  dueCounters?(nowMs: number): AsyncIterable<string>;
  /** Tells, now and at each change, when the next carried group is due, as `watch` does for entries. Without it such groups are found by polling. */
  watchCounters?: StreamStore['watch'];
  /** One commit, where the stream's counter carries a group that is due at that instant: its entries become pending, and the counter drops it. */
  unload?(stream: string, nowMs: number): Promise<void>;
  /** Pending entries of a stream from the lowest number. */
  pending(stream: string, limit: number): Promise<readonly PendingEntry[]>;
  /** Entries without a stream that are due, the longest due first. Entries that `accepts` refuses do not count towards the limit. */
  dueUnordered(nowMs: number, limit: number, accepts?: (pending: PendingEntry) => boolean): Promise<readonly PendingEntry[]>;
  /** Those of these entries without a stream that are pending, due or not. Without it a flush reads all that are pending. */
  pendingUnordered?(ids: readonly string[]): Promise<readonly PendingEntry[]>;
  /**
   * One commit: each entry has one attempt more and is not due before the instant.
   * @returns them as they are now, or `undefined` when one of them changed meanwhile: then none is claimed. Entries that another transaction has
   *   locked are left out
   */
  claimUnordered(entries: readonly PendingEntry[], nextAttemptAtMs: number): Promise<readonly PendingEntry[] | undefined>;
  /** Changes an entry unless it changed since: a failure must never set a published entry back. */
  note(pending: PendingEntry, change: { state: 'dead' } | Pick<Entry, 'attempts' | 'nextAttemptAtMs'>): Promise<void>;
  /**
   * Tells, now and at each change, when the next pending entry is due, of the entries that are due at `fromMs` or later; `undefined` where there is none.
   * A store whose transactions may commit long after their writes reports `fromMs` itself from time to time, while earlier entries are pending.
   * @returns ends it
   */
  watch(fromMs: number, onNext: (dueAtMs: number | undefined) => void, onError: (error: unknown) => void): () => void;
}

/** How long the entry of a delayed message is kept: until it is due, and then as long as any other entry is by default. */
export const delayedKeepMs = (dueAtMs: number, nowMs: number): number =>
  Math.max(dueAtMs - nowMs, 0) + outboxOptions.stubTtlSeconds.default * 1_000;

/** An entry as it is stored once its message is in the topic. */
export function publishedEntry({ nextAttemptAtMs: _, ...entry }: Entry, messageId: string | null): Omit<Entry, 'nextAttemptAtMs'> {
  const attributes = entry.stream === '' || entry.keepBody ? undefined : keptAttributesOf(entry);
  return { ...entry, state: 'published', messageId, message: entry.keepBody ? entry.message : null, ...(attributes && { attributes }) };
}
