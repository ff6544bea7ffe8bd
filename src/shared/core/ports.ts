import type { DeadLetter } from './dead-letter.ts';
import type { Message, OutgoingMessage } from './message.ts';
import type { MetricName } from './metrics.ts';
import type { SlotSharing } from './slot-sharing.ts';

/** The toolkit's source of time. `system.clock` is the real clock. */
export type Clock = {
  // A database has its own clock, so never compare this time with a timestamp of the database.
  /** The current time, in ms since the Unix epoch. */
  nowMs(): number;
  /** Monotonic time in ms, used to track lease expiry locally. */
  monotonicMs(): number;
  /**
   * Calls `run` once after the delay. Returns a function that cancels the timer. `ref` is a hint
   * that a clock may ignore: the timer need not keep the process alive, at all or after `close`.
   */
  after(
    delayMs: number,
    run: () => void,
    options?: { readonly ref: false | 'untilClose' },
  ): () => void;
  /**
   * Runs once the event loop has handled the input that is ready now. Without it, only requests of
   * one microtask checkpoint share a call.
   */
  afterTurn?(run: () => void): void;
};

/** The toolkit's source of time and randomness. */
export type System = {
  readonly clock: Clock;
  /** Returns a globally unique id. */
  randomId(): string;
  /** A random number from 0 up to but not including 1, for jitter. */
  random(): number;
};

/** A Pino-compatible logger. Fields contain ids, reasons and counts, never payloads or secrets. */
export type Log = {
  debug(fields: object, text: string): void;
  info(fields: object, text: string): void;
  warn(fields: object, text: string): void;
  error(fields: object, text: string): void;
};

export type MetricAttributes = Readonly<Record<string, string>>;

/** The current value of a gauge. */
export type GaugeValue = {
  readonly name: MetricName;
  readonly attributes: MetricAttributes;
  readonly value: number;
};

/**
 * Receives metrics. As in OpenTelemetry, a counter adds `value` (1 by default), a histogram records
 * it, and a gauge is set to it.
 */
export interface Meter {
  record(name: MetricName, attributes: MetricAttributes, value?: number): void;
  /**
   * If present, gauges do not go to `record`, and the database is read only while `collect` is
   * called. Each result replaces the previous one: a gauge that it lacks has no value any more.
   * `collect` never rejects.
   * @returns a function that ends the observation
   */
  observe?(collect: () => Promise<readonly GaugeValue[]>): () => void;
}

/** An opaque record version. Two versions are equal only if they come from the same write. */
export type Version = string;

/**
 * The fields that identify a write. Each write increases `rev`, so it always changes the record and
 * `rev` works as a fencing token.
 */
export type Revised = {
  readonly rev: number;
  /** Empty if no run holds the key. `opId` then identifies the writer. */
  readonly runId: string;
  readonly opId?: string;
};

/**
 * A stored record. `writtenAtMs` is the time of its last write and `nowMs` the time of this read,
 * both by the store's clock.
 */
export type Stored<R> = {
  readonly record: R;
  readonly version: Version;
  readonly writtenAtMs: number;
  /** `writtenAtMs` with microseconds, if the store has them. */
  readonly preciseWrittenAtMs?: number;
  readonly nowMs: number;
};

export type PutResult<R> =
  { readonly version: Version } | { readonly conflict: Stored<R> | undefined };

/** Stores one record per key, with compare-and-set writes. */
export interface RecordStore<R extends Revised> {
  /** Returns the stored record, even if it has expired. @throws STORE_UNAVAILABLE */
  get(key: string): Promise<Stored<R> | undefined>;
  /**
   * Writes atomically if the stored version equals `expected`; `'absent'` requires that no record
   * exists, not even an expired one. The record is retained for at least `keepMs`. A conflict
   * returns the current record, or `undefined` if it has disappeared (eviction, failover), so that
   * a run can distinguish data loss from a takeover.
   * @throws STORE_UNAVAILABLE if the outcome is unknown: the write may have been applied, or may be
   * applied later
   */
  put(
    key: string,
    record: R,
    expected: Version | 'absent',
    keepMs: number | 'forever',
  ): Promise<PutResult<R>>;
}

/** Publishes to a topic, given by its short or full name. */
export interface Publisher {
  /**
   * Publishes the messages atomically and in order, in one request. Resolves to their ids once
   * Pub/Sub has stored them.
   * @throws REFUSED if the request can never succeed; SERVICE_UNAVAILABLE if the messages may or
   * may not have been stored
   */
  publish(topic: string, messages: readonly OutgoingMessage[]): Promise<readonly string[]>;
}

/** A task's full name is `{queue}/tasks/{id}`; a second task of the same name is the same task. */
export type TaskName = { readonly queue: string; readonly id: string };

/** The OIDC token that a push or a task is sent with. */
export type CallerToken = { readonly audience: string; readonly account: string };
/** A URL that takes POST requests. */
export type TaskEndpoint = { readonly url: string; readonly token?: CallerToken | undefined };

/**
 * A task that posts its body to the release service, to another endpoint (`callTo`), or directly to
 * a topic (`publishTo`).
 */
export type Task = TaskName & {
  readonly scheduledForMs: number;
  readonly body: Uint8Array;
  readonly publishTo?: string;
  readonly callTo?: TaskEndpoint;
  /** Called if the task was not created because its name was already used. */
  readonly onTaken?: () => void;
};

export type QueueState = 'running' | 'paused' | 'disabled' | 'missing';

/** Dispatches tasks at their scheduled time, according to its own clock. */
export interface Scheduler {
  /**
   * The ledger's location, as `PROJECT/DATABASE/PREFIX`. Tasks carry it so that a release service
   * with another ledger can report the mismatch.
   */
  readonly ledgerLocation?: string;
  /**
   * Creates a task. Also succeeds if a task with this name exists or has existed.
   * @throws MESSAGE_TOO_LARGE, REFUSED, SERVICE_UNAVAILABLE
   */
  schedule(task: Task): Promise<void>;
  /** Deletes a task if it exists. A running task is not interrupted. @throws SERVICE_UNAVAILABLE */
  remove(name: TaskName): Promise<void>;
  /** Whether a task with this name is pending or running. @throws SERVICE_UNAVAILABLE */
  exists(name: TaskName): Promise<boolean>;
  /**
   * Whether a queue dispatches.
   * @throws SERVICE_UNAVAILABLE
   */
  stateOf(queue: string): Promise<QueueState>;
}

/** A reference to a stored payload, with its size and checksum. */
export type PayloadRef = {
  readonly id: string;
  readonly bytes: number;
  /** Lower-case hex. */
  readonly sha256: string;
};

/**
 * Stores payloads that are too large for a task or document, for example in a Firestore collection
 * or a bucket.
 */
export interface PayloadStore {
  /**
   * Stores a payload for at least `keepMs` and resolves once all of it is written. The call is
   * idempotent.
   * @throws STORE_UNAVAILABLE, possibly after a partial write
   */
  put(ref: PayloadRef, bytes: Uint8Array, keepMs: number): Promise<void>;
  /**
   * Returns the payload, or `undefined` if it is missing or does not match the reference.
   * @throws STORE_UNAVAILABLE
   */
  get(ref: PayloadRef): Promise<Uint8Array | undefined>;
  /** Deletes the payload if it exists. @throws STORE_UNAVAILABLE */
  remove(ref: PayloadRef): Promise<void>;
}

/** A recurring schedule: a fixed interval or a cron pattern. */
export type Recurrence =
  { readonly everyMs: number } | { readonly cron: string; readonly timeZone: string };

/** Computes the occurrences of a recurring schedule. */
export interface Calendar {
  /**
   * Returns the first occurrence after `afterMs`, or `undefined` if there is none. Intervals
   * (`everyMs`) are counted from `anchorMs`.
   * @throws MALFORMED_MESSAGE if the recurrence is invalid
   */
  next(recurrence: Recurrence, afterMs: number, anchorMs: number): number | undefined;
}

/**
 * A destination for messages that cannot be handled. `publish` resolves once the dead letter is
 * stored.
 */
export interface DeadLetters {
  publish(message: Message, verdict: DeadLetter): Promise<void>;
  /**
   * The key under which a message is stored if its verdict has none; `undefined` for the default
   * key.
   */
  storedKeyOf?(message: Message): string | undefined;
}

/** Lets a sweep run its work in the transport's concurrency slots. */
export type SweepPlaces = {
  /** Aborts when the sweep must stop. */
  readonly signal: AbortSignal;
  /** Runs the work once a slot is free. Skips it if the transport is closing. */
  inPlace(work: (slotSharing?: SlotSharing) => Promise<unknown>): Promise<void>;
  /**
   * False while the transport is paused or closing, and once a request is too old to start more
   * work.
   */
  mayBegin?(): boolean;
};
