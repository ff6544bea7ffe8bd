import type { Failure } from '../../core/errors.ts';
import type { Count, LimitedRows, ReadSummary, RowPage } from '../../core/lists.ts';
import type { OutgoingMessage, StreamSource } from '../../core/message.ts';
import type { PayloadRef, Stored, Version } from '../../core/ports.ts';
import type { DedupRecord } from '../../dedup/decide.ts';
import type { DelayRecord } from '../../delay/ledger.ts';
import type { Histogram } from '../../delay/status.ts';
import type { DeadLetterQueries } from '../../failures/dead-letters/inspection.ts';
import type { RetryOwner } from '../../failures/dead-letters/store.ts';
import type { RetryRecord } from '../../failures/retries/store.ts';
import type { Cursor } from '../../fifo/cursor.ts';
import type { Parked, StreamPosition } from '../../fifo/store.ts';
import type { Entry } from '../../outbox/decide.ts';
import type { SequenceRange } from '../../outbox/store.ts';

/**
 * The read-only queries of the console and `doctor`. A store returns rows; its callers judge what
 * they mean.
 */
export interface Inspection {
  /** Starts a series of queries, whose reads are added up. Sends no request. */
  begin(): Queries;
  /** One check for each index that this store needs. Empty where `migrate` creates the indexes. */
  indexChecks(definitions: readonly IndexDefinition[]): readonly IndexCheck[];
  /**
   * Needs neither the schema nor a privilege. Absent where the database has no schema.
   * @throws STORE_UNAVAILABLE
   */
  health?(): Promise<DatabaseHealth>;
  /**
   * The name of the database on its server. Absent where the store's `location` includes the name.
   * @throws STORE_UNAVAILABLE
   */
  databaseName?(): Promise<string | undefined>;
}

/**
 * What the catalogs of an SQL database say about the toolkit's schema, for the role that is
 * connected.
 */
export type DatabaseHealth = {
  /** The server's version, such as `17.2`. */
  readonly server: string;
  /** Why no migration can make this server usable. */
  readonly serverFault: string | undefined;
  readonly role: string;
  readonly isReadOnly: boolean;
  readonly hasAutovacuum: boolean;
  readonly hasFsync: boolean;
  readonly hasSynchronousStandby: boolean;
  /** `synchronous_commit` is `local`, so a commit waits for no standby. */
  readonly commitsLocally: boolean;
  /** What has kept vacuum from removing rows for the longest time, as far as this role can see. */
  readonly oldestTransaction: OpenTransaction | undefined;
  /** 0 without the schema; `undefined` if this role may not read it. */
  readonly version: number | undefined;
  /** Equals `version` if this package can use the schema. */
  readonly neededVersion: number;
  /** The compatible changes that `migrate` would apply to a usable schema. */
  readonly pendingChanges?: readonly string[];
  readonly mayUseSchema: boolean;
  readonly missingTables: readonly string[];
  readonly tables: readonly {
    readonly name: string;
    readonly lacks: readonly string[];
    readonly hasAutovacuum: boolean;
  }[];
};

/** A session's transaction or snapshot, or a prepared transaction with its identifier `gid`. */
export type OpenTransaction = { readonly ageMs: number } & (
  | { readonly pid: number; readonly application: string }
  | { readonly gid: string }
);

export type IndexDefinition = { readonly table: string; readonly fields: readonly string[] };
/** `table` is the name in this database. `exists` throws the error of the database client. */
type IndexCheck = IndexDefinition & { exists(): Promise<boolean> };

/**
 * The cost of a query depends on its limit, never on how much is stored. Only `message` and
 * `result` return users' data. A row in a later format fails no query, and a list may leave it out.
 * Every query throws STORE_UNAVAILABLE, and MALFORMED_MESSAGE for an invalid name or an `after`
 * that no page returned.
 *
 * A count costs one read for each 1,000 rows that it finds, and `undefined` means that its index is
 * missing. Without `of`, a count that accepts `of` covers the whole store.
 */
export interface Queries
  extends StreamQueries,
    OutboxQueries,
    DelayQueries,
    RecordQueries,
    DeadLetterQueries {
  /** The store's clock at the latest read; the local clock before the first. */
  nowMs(): number;
  /** The store's clock; reads it if nothing has been read yet. */
  fetchNowMs(): Promise<number>;
  summary(): ReadSummary;
  /**
   * The message that a row's `body` names, or the reference to its payload; `undefined` if it is
   * gone.
   */
  message(
    body: string,
  ): Promise<{ readonly message: OutgoingMessage } | { readonly payload: PayloadRef } | undefined>;
}

export type { Count, LimitedRows, ReadSummary, RowPage };
/** When a record was created and last written, by the store's clock. */
export type Written = { readonly createdAtMs: number; readonly writtenAtMs: number };
/** An opaque name for `Queries.message`. */
type HasBody = { readonly body: string };

/** Limits a count to one consumer. */
export type OfConsumer = { readonly consumer: string };
export type ConsumerStream = Pick<StreamPosition, 'consumer' | 'stream'>;
/** The publisher's side of a stream. */
export type CounterRow = {
  readonly next: number;
  readonly epoch: number;
  readonly topic: string | undefined;
  /** Absent until a publisher that writes `ptk-source` has used the counter. */
  readonly origin?: string;
};
/** As stored: `decodeCursor` validates it. `recent` may be left out. */
export type CursorRow = Stored<Partial<Cursor>>;
export type BlockedRow = ConsumerStream & NonNullable<Cursor['blocked']>;
export type ParkedRow = Omit<Parked, 'message'> &
  Written &
  HasBody & { readonly [name in 'key' | 'messageId']: string | undefined } & {
    /** The subscription that delivered it. */
    readonly subscription?: string;
    /** The message's own `ptk-stream`, which may differ from the name that it is parked under. */
    readonly publishedAs?: string;
    readonly source?: StreamSource;
  };
/** Only `last`, `epoch`, `runId`, `leaseMs`, `blocked` and `source` need be read. */
export type ProgressRow = Stored<Cursor> & { readonly stream: string };

export type StreamStart = {
  readonly stream: string;
  readonly counter: CounterRow | undefined;
  readonly cursor: CursorRow | undefined;
  /** The first parked message, also if the cursor has passed it. */
  readonly lowest: ParkedRow | undefined;
  /** How many messages are parked. */
  readonly parked: number;
};

export interface StreamQueries {
  /** The streams whose names begin with `prefix`, by name. */
  counters(
    prefix: string,
    limit: number,
    after?: string,
  ): Promise<RowPage<CounterRow & { readonly stream: string }>>;
  /** A consumer's cursors in the streams whose names begin with `prefix`, ordered as `counters`. */
  cursors(
    consumer: string,
    prefix: string,
    limit: number,
    after?: string,
  ): Promise<RowPage<ProgressRow>>;
  /**
   * The consumers that have a cursor, in the order of their rows' ids; with `after`, those that
   * follow that consumer.
   */
  cursorConsumers(limit: number, after?: string): Promise<readonly string[]>;
  /** In the order asked for, with the fields of a `ProgressRow`. */
  progress(streams: readonly ConsumerStream[]): Promise<readonly (Stored<Cursor> | undefined)[]>;
  /**
   * Counter and cursor from one snapshot.
   * @param publishedAs the name of the counter, if it is not that of the cursor
   */
  stream(
    stream: ConsumerStream,
    publishedAs?: string,
  ): Promise<{ readonly counter: CounterRow | undefined; readonly cursor: CursorRow | undefined }>;
  /**
   * What `stream` reads, and then the parked messages, for many streams in the order asked for. It
   * counts all parked messages of these streams.
   */
  streamStarts(
    streams: readonly (ConsumerStream & { readonly publishedAs: string })[],
  ): Promise<readonly StreamStart[]>;
  /** For each position, the stream's cursor and the message parked there, from one snapshot. */
  places(
    places: readonly StreamPosition[],
  ): Promise<
    readonly { readonly cursor: CursorRow | undefined; readonly parked: ParkedRow | undefined }[]
  >;
  /**
   * The cursors with a `blocked` field, the longest blocked first. Without `of`, those of all
   * consumers.
   */
  blocked(limit: number, after?: string, of?: OfConsumer): Promise<RowPage<BlockedRow>>;
  /** The parked messages of one stream from `place` on, by epoch and sequence number. */
  parkedFrom(place: StreamPosition, limit: number): Promise<readonly ParkedRow[]>;
  /**
   * A consumer's parked messages in the streams after `after.stream`, by stream, epoch and sequence
   * number.
   */
  parkedByStream(after: ConsumerStream, limit: number): Promise<readonly ParkedRow[]>;
  /** The parked messages of the consumers after `afterConsumer`, by consumer and due time. */
  parkedByDueTime(afterConsumer: string, limit: number): Promise<readonly ConsumerStream[]>;
  countParked(stream: ConsumerStream, limit: number): Promise<Count>;
  countAllParked(limit: number, of?: OfConsumer): Promise<Count | undefined>;
  /**
   * The parking time of the message that this consumer's sweep checks first, which is roughly the
   * oldest. Costs one read.
   */
  firstParkedAtMs(consumer: string): Promise<number | undefined>;
  /** The rows of `blocked`. A consumer's count costs as much as that of the whole store. */
  countBlocked(limit: number, of?: OfConsumer): Promise<Waiting | undefined>;
}

/** Only a pending entry has `nextAttemptAtMs`. */
export type EntryRow = Omit<Entry, 'message' | 'nextAttemptAtMs'> &
  Written &
  HasBody & { readonly nextAttemptAtMs?: number };

export interface OutboxQueries {
  /**
   * Pending entries whose next attempt is due by `dueByMs`, earliest first. A store with compact
   * streams adds theirs to the first page.
   */
  dueEntries(dueByMs: number, limit: number, after?: string): Promise<RowPage<EntryRow>>;
  /** Entries that their topic refused, by stream, epoch and sequence number. */
  deadEntries(limit: number, after?: string): Promise<RowPage<EntryRow>>;
  entryAt(place: Omit<StreamPosition, 'consumer'>): Promise<EntryRow | undefined>;
  /** The entries of some sequence numbers, in their order, at about one read each. */
  entriesInRange(range: SequenceRange): Promise<readonly EntryRow[]>;
  /**
   * At most `limit` entries for each key. `stream` also finds entries that lack an
   * indexed key.
   */
  entriesOfKeys(
    keys: readonly string[],
    limit: number,
    stream?: string,
  ): Promise<readonly EntryRow[]>;
  /** The rows of `dueEntries`, without those of compact streams. */
  countDueEntries(dueByMs: number, limit: number): Promise<Count | undefined>;
  /**
   * Pending outbox entries, due or not. Firestore reads only some of them: an older one may exist,
   * and of many compact streams each counts as one entry.
   */
  countPendingEntries(limit: number): Promise<Waiting | undefined>;
}

/** What a row shows of a delayed message's record, which also holds the message's attributes. */
export const delayFields = [
  'id',
  'key',
  'state',
  'dueAtMs',
  'target',
  'seqRef',
  'messageId',
  'generation',
  'recurrence',
  'queue',
] as const;
/** A form sends `version` back, so that an action changes only what its page showed. */
export type DelayRow = Pick<DelayRecord, (typeof delayFields)[number]> &
  Written &
  HasBody & { readonly version: Version; readonly failure?: Failure; readonly isErased?: true };

export interface DelayQueries {
  /**
   * Delayed messages that are `pending` or `releasing`, earliest first; with `dueByMs` only those
   * due by then.
   */
  pendingDelays(
    limit: number,
    from?: { readonly after?: string | undefined; readonly dueByMs?: number },
  ): Promise<RowPage<DelayRow>>;
  /** The delayed messages in any one state, earliest first. `later`: a row in a later format. */
  delaysInState(
    state: DelayRecord['state'],
    limit: number,
    after?: string,
  ): Promise<RowPage<DelayRow | 'later'>>;
  /**
   * The number of those that are due from `fromMs` on and before `untilMs`, which may be infinite.
   */
  countDelays(fromMs: number, untilMs: number, limit: number): Promise<Count>;
  /**
   * Those for a topic, in no particular order.
   * @param topics every name by which a publisher may have called it
   */
  delaysOfTopic(topics: readonly string[], limit: number): Promise<LimitedRows<DelayRow>>;
  delayById(id: string): Promise<DelayRow | undefined>;
  /** Each id has its own row, so a key may have several. */
  delaysOfKey(key: string, limit: number): Promise<readonly DelayRow[]>;
  /** One histogram for each process and hour from `fromMs` on, earliest first. */
  lateness(fromMs: number, limit: number): Promise<readonly Histogram[]>;
  /**
   * `pending` and `releasing`.
   * @param of every name by which a publisher may have called the topic
   */
  countDelayed(
    limit: number,
    of?: { readonly topics: readonly string[] },
  ): Promise<Count | undefined>;
}

type RunRow = Pick<DedupRecord, 'key' | 'attempts'> & {
  readonly consumer: string;
  readonly stream: string | undefined;
};
export type FailedRow = RunRow & {
  readonly failure: Failure & { readonly failedAtMs: number };
  readonly givenUp?: true;
};
export type RetryingRow = RunRow & {
  /** `undefined` if it has never failed, and only asked for a wait. */
  readonly failure: FailedRow['failure'] | undefined;
  /** When the next attempt is due; `undefined` if Pub/Sub or its stream decides that. */
  readonly retryAtMs: number | undefined;
  readonly firstSeenAtMs: number;
  /** The next attempt has begun. */
  readonly isRunning: boolean;
  /** Whether "Retry now" can run it; see `retryNowRefusalOf`. */
  readonly canRetryNow: boolean;
};
/**
 * `startedAtMs`: when this attempt began; `firstSeenAtMs`: when the first one did. A stored record
 * may lack the former, and `process`.
 */
export type RunningRow = Stored<
  RunRow &
    Pick<DedupRecord, 'leaseMs' | 'firstSeenAtMs' | 'process'> & { readonly startedAtMs: number }
>;
/** What one process gave to `KeepDuplicates` for one hour; not validated. */
export type DuplicatesRow = {
  readonly v?: number;
  readonly hourAtMs: number;
  readonly counts: unknown;
};

/** `key`: its key without a key rule; `undefined` for a timer, a task or a copy. */
export type StoredRetryRow = RetryOwner &
  Pick<RetryRecord, 'dueAtMs' | 'waitsUntilMs' | 'failures' | 'queue' | 'isQueued'> &
  Pick<Written, 'createdAtMs'> & { readonly key: string | undefined };

export interface RecordQueries {
  /**
   * By their keys in `Store.records`, in the order asked for and in any format; without `result`.
   * See also `withOpenRuns`.
   */
  records(
    keys: readonly string[],
  ): Promise<readonly ((Stored<DedupRecord> & Written) | undefined)[]>;
  /** `undefined` if there is no such record. */
  result(key: string): Promise<{ readonly result: unknown } | undefined>;
  /** The consumers that have a dedup record, as `cursorConsumers` lists them. */
  recordConsumers(limit: number, after?: string): Promise<readonly string[]>;
  /** Keys whose last run failed, by the name and code of the error. */
  failedRuns(limit: number): Promise<LimitedRows<FailedRow>>;
  /**
   * Messages that are expected to run again (see `isRetrying`), however many dead letters and older
   * failures there are: first those that have failed, the longest waiting first, then those that
   * only asked for a wait. It reads at most `limit` + 4 rows. Of the records that lack
   * `retrying`, it finds those that have been failing for more than 15 s, and others only if few
   * records have failed. `isPartial`: the reads ran out, so such records, or any failure while the
   * index is missing, may be left out.
   */
  retryingRuns(limit: number): Promise<LimitedRows<RetryingRow> & { readonly isPartial?: boolean }>;
  /** Those of one consumer, without the records that lack `retrying`. */
  retryingRunsOf(consumer: string, limit: number): Promise<LimitedRows<RetryingRow>>;
  /**
   * The stored retries of the subscriptions that follow `after`, by subscription in a fixed order,
   * then by due time.
   */
  storedRetries(limit: number, after?: RetryOwner): Promise<readonly StoredRetryRow[]>;
  /**
   * Runs whose lease has been renewed, later attempts and long transactions (see `notingLongRuns`,
   * `notingOpenRuns`). Those whose process died come first.
   */
  longRuns(limit: number): Promise<LimitedRows<RunningRow>>;
  /** The hours that begin after `afterMs`, latest first. */
  duplicates(afterMs: number, limit: number): Promise<LimitedRows<DuplicatesRow>>;
  /** The rows of `retryingRuns`, without the records that lack `retrying`. */
  countRetrying(limit: number, of?: OfConsumer): Promise<Count | undefined>;
  /** The rows of `storedRetries` that one subscription has; with `dueByMs` only those due by then. */
  countStoredRetries(
    owner: RetryOwner,
    limit: number,
    dueByMs?: number,
  ): Promise<Count | undefined>;
  /**
   * The rows of `longRuns` that were renewed after `afterMs`. A consumer's count costs as much as
   * that of the whole store.
   */
  countLongRuns(afterMs: number, limit: number, of?: OfConsumer): Promise<Count | undefined>;
}

/** `sinceMs`: when the oldest began to wait; `undefined` if there is none. */
export type Waiting = Count & { readonly sinceMs: number | undefined };
