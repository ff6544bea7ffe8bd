import type { Failure } from '../../core/errors.ts';
import { hash } from '../../core/message.ts';
import type { PayloadRef, RecordStore, Stored } from '../../core/ports.ts';
import type { Reason } from '../redrive/reasons.ts';

/** A message inside a record (**wire**). Exactly one of `data` and `payload` is set. */
export type StoredMessage = {
  readonly messageId: string;
  /** The full name of its subscription, or of the queue of a delayed message. */
  readonly source: string;
  /** 0 if unknown. */
  readonly publishTimeMs: number;
  readonly orderingKey: string;
  /** JSON: databases restrict the names of fields, and Pub/Sub does not. */
  readonly attributes: string;
  readonly data: Uint8Array | null;
  readonly payload: PayloadRef | null;
};

/**
 * A record with a message (**wire**). Its store keeps a large body for as long as the record, and
 * `put` throws PAYLOAD_MISSING for a new record whose body is gone.
 */
export type BodyHolder = {
  readonly message: StoredMessage | null;
  /** The body of an earlier `message`. The store deletes it together with the write. */
  readonly droppedBody?: PayloadRef;
};

/**
 * One dead letter (**wire**). Every write sets every field; the optional ones are missing from
 * earlier records.
 */
export type DeadLetterRecord = {
  readonly v: 1;
  readonly rev: number;
  /** The run that holds the lease; empty if there is none. */
  readonly runId: string;
  /** The last call that recorded, retried or discarded it. */
  readonly opId: string;
  readonly leaseMs: number;
  /** `retrying`: waits for its consumer, or is running there. `closed`: see `Closing`. */
  readonly state: 'dead' | 'retrying' | 'closed';
  /**
   * Both are empty for a delayed message that could not be published, or an import that does not
   * name them. `subscription` is a short name.
   */
  readonly consumer: string;
  readonly subscription: string;
  readonly key: string;
  /** Empty, 0 and 0 for a message without a sequence number. */
  readonly stream: string;
  readonly epoch: number;
  readonly seq: number;
  /** The replay round of its stream: each round has its own dedup records. */
  readonly round: number;
  readonly reason: Reason;
  readonly detail: string;
  readonly attempts: number;
  readonly failure: Failure | null;
  readonly firstDeadAtMs: number;
  readonly deadAtMs: number;
  /** How often a retry was requested, and how often a process has started the latest one. */
  readonly retries: number;
  readonly starts: number;
  /** While `retrying`: when a process should next look at it. */
  readonly dueAtMs: number;
  /** How long it is kept after each write; `foreverMs` without a retention. */
  readonly keepMs: number;
  /** `null` once it is closed. */
  readonly message: StoredMessage | null;
  readonly droppedBody?: PayloadRef;
  /**
   * The full name of the dead-letter topic that got a copy, or from which it was imported; empty if
   * there is none.
   */
  readonly topic?: string;
  /**
   * The dead letter existed only on that topic. `message` is stored as it was received from there.
   */
  readonly imported?: boolean;
  /** The "retry all" or "discard all" that last changed it; empty if there was none. */
  readonly batch?: string;
  /** How it was closed. Read it with `closingOf`: a stored record may keep an earlier closing. */
  readonly closing?: { readonly how: Closing; readonly deadAtMs: number };
};

/** `redriven`: its message was published again. */
export type Closing = 'handled' | 'discarded' | 'redriven' | 'erased';

/**
 * A record matches if it equals every member that is set. `errorName` and `errorCode` are those of
 * its `failure`.
 */
export type DeadLetterQuery = Pick<DeadLetterRecord, 'state'> &
  Partial<
    Pick<DeadLetterRecord, 'consumer' | 'subscription' | 'key' | 'stream' | 'reason' | 'batch'> &
      Record<'errorName' | 'errorCode', string>
  >;

/** Who may run a retry. */
export type RetryOwner = Pick<DeadLetterRecord, 'consumer' | 'subscription'>;

/** Consumer and subscription in one short string (**wire**). */
// Protection: a dead letter is retried only by its own consumer.
// Protection: a stored retry runs only in its own subscription.
export const ownerIdOf = ({ consumer, subscription }: RetryOwner): string =>
  hash(JSON.stringify([consumer, subscription])).slice(0, 32);

export type ListedDeadLetter = Stored<DeadLetterRecord> & { readonly id: string };

/**
 * Stores dead letters by id. Every call throws STORE_UNAVAILABLE if the database does not respond.
 */
export interface DeadLetterStore extends RecordStore<DeadLetterRecord>, RetryWatches {
  /**
   * Up to `limit` matching records, ordered by id, starting after the id `after`. Every retry that
   * succeeds asks for the open dead letters of its key, and there are rarely any.
   */
  page(query: DeadLetterQuery, limit: number, after?: string): Promise<readonly ListedDeadLetter[]>;
  count(query: DeadLetterQuery): Promise<number>;
  /**
   * The ids of up to `limit` of the owner's `retrying` records that are due at `nowMs`, earliest
   * first.
   * @param fromMs a hint: the store may skip records that were due earlier
   */
  due(owner: RetryOwner, nowMs: number, limit: number, fromMs?: number): Promise<readonly string[]>;
}

/** Watches stored retries, or dead letters that are `retrying`. */
export interface RetryWatches {
  /**
   * Reports when the owner's earliest retry is due, immediately and on each change.
   * @param mayLag a hint: a store that polls may leave the reports to its next poll
   * @returns a function that stops watching
   */
  watch(
    owner: RetryOwner,
    onNext: (dueAtMs: number | undefined) => void,
    onError: (error: unknown) => void,
    mayLag?: boolean,
  ): () => void;
  /**
   * Whether the store itself polls for changes that `watch` has missed. Otherwise each idle
   * subscription queries it every hour.
   */
  readonly pollsWatches?: boolean | undefined;
}
