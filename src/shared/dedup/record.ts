import { errorCodeOf, errorCodes, type Failure } from '../core/errors.ts';
import type { SequenceRef } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import type { Wait } from '../core/wait.ts';
import { decodedPhase } from '../execution/decide.ts';
import type { Phased } from '../execution/job.ts';

/**
 * The dedup record of one message for one consumer (**wire**). Timestamps end in `Ms` here and are
 * stored in the store's native form.
 */
export type DedupRecord = Phased & {
  /** The format version. */
  readonly v: 1;
  readonly rev: number;
  readonly state: 'running' | 'done' | 'failed';
  readonly runId: string;
  readonly attempts: number;
  readonly leaseMs: number;
  /** How long a finished record stays valid after its last write. */
  readonly ttlMs: number;
  readonly key: string;
  readonly fingerprint: string;
  /**
   * A stored record may name a message that an operator has replaced with this one. Copies of the
   * replaced message are duplicates. A new record has `null`.
   */
  readonly supersedes: string | null;
  /** Kept with `supersedes`, for the previous release. */
  readonly formerSupersedes?: readonly string[];
  readonly seqRef: SequenceRef | null;
  /** The message id of the latest run; empty for work without a message. */
  readonly messageId: string;
  /**
   * The id from the first publish, before any forwarding. With `messageId` it shows whether a
   * duplicate came from Pub/Sub, the publisher or a forwarding hop.
   */
  readonly originId: string;
  readonly firstSeenAtMs: number;
  /** The handler's return value, as encoded by `encodeResult`; `null` if it was not stored. */
  readonly result: string | null;
  /**
   * The latest failure. A failure before `firstSeenAtMs` is left over from an expired record with
   * the same key.
   */
  readonly failure?: Failure & { readonly failedAtMs: number };
  /**
   * A retry delay. It applies only while the record is at revision `rev`, so any later write
   * cancels it.
   */
  readonly wait?: Wait & { readonly rev: number };
  /**
   * Set when the message is dead-lettered (see `isGivenUp`). Later runs write `null`, which
   * shows that the key may have a dead letter, or a discarded message.
   */
  readonly givenUp?: true | null;
  /**
   * Written by a run that failed or asked for a wait; `null` if no attempt follows. See
   * `isRetrying`.
   */
  readonly retrying?: Retrying | null;
  /**
   * When the latest attempt began, by its worker's clock. Absent for the first one, which began at
   * `firstSeenAtMs`.
   */
  readonly startedAtMs?: number;
  /** Set once a replay has reopened the record; see `reopeningOf`. */
  readonly replay?: {
    readonly atMs: number;
    readonly untilMs: number;
    /** False if the message had been given up. */
    readonly wasDone: boolean;
    /** If this differs from `firstSeenAtMs`, the field is left over from an expired record. */
    readonly seenMs: number;
  };
  /** Stored with the details of a failure, so that `erase` finds them. */
  readonly orderingKey?: string;
  /** The process of a long run, for an operator: host name and pid, and the Cloud Run revision. */
  readonly process?: string;
};

/** How tools find a message that waits for its next attempt, and run it early (**wire**). */
export type Retrying = {
  readonly consumer: string;
  /** Spreads the index on `untilAtMs`, whose values grow. */
  readonly shard: number;
  /**
   * The time by which the message should have run again, unless its service is down or Pub/Sub has
   * dropped it.
   */
  readonly untilAtMs: number;
  /** The short name of the subscription that can run it on request, if it has stored it. */
  readonly subscription?: string;
  /** Written up to 0.7.0: its next delivery makes it a dead letter. */
  readonly isExhausted?: true;
};

/**
 * The latest failure, ignoring any that Firestore has retained from an expired record with the same
 * key.
 */
export const lastFailureOf = ({
  failure,
  firstSeenAtMs,
}: Pick<DedupRecord, 'failure' | 'firstSeenAtMs'>): DedupRecord['failure'] =>
  failure && failure.failedAtMs >= firstSeenAtMs ? failure : undefined;

/**
 * Whether the message was dead-lettered and has not run since. A record may lack the mark, which
 * the low-level API does not write, and then its error code decides. It may also keep the mark
 * while its message runs again.
 */
export function isGivenUp(record: DedupRecord): boolean {
  const { state, givenUp, retrying, leaseMs, seqRef } = record;
  if (state !== 'failed') return state === 'running' && givenUp === true && leaseMs === 0;
  const mayLackMark =
    givenUp === undefined && (retrying === undefined || (retrying === null && !seqRef));
  const code = mayLackMark ? errorCodeOf(lastFailureOf(record)) : undefined;
  return givenUp === true || (code !== undefined && errorCodes[code].fate === 'deadLetter');
}

/** A record in an unsupported format, which `found` describes. */
export type Unreadable = { readonly kind: 'unreadable'; readonly found: string };

const states: readonly unknown[] = ['running', 'done', 'failed'];

/**
 * Validates a stored record, which another program may have written, and gives it today's shape.
 * Every decision that writes a record starts here. The result is written back, so the previous
 * release must be able to read it.
 */
export function decodeRecord(stored: Stored<DedupRecord>): Stored<DedupRecord> | Unreadable {
  const { record } = stored;
  const { v, state, rev, attempts, leaseMs, ttlMs, runId, key, fingerprint, givenUp } = record;
  if (v !== 1)
    return { kind: 'unreadable', found: `format ${typeof v === 'number' ? v : 'unknown'}` };
  if (
    !states.includes(state) ||
    ![rev, attempts, leaseMs, ttlMs].every(Number.isInteger) ||
    ![runId, key, fingerprint].every((text) => typeof text === 'string')
  )
    return { kind: 'unreadable', found: 'format 1 with missing fields' };
  // A redrive resets the attempts, and keeps the failure.
  const lacksMark = record.retrying === undefined && attempts > 0 && isGivenUp(record);
  const hasRunSinceMark = givenUp && state !== 'failed' && leaseMs !== 0;
  return {
    ...stored,
    record: {
      ...record,
      ...decodedPhase(record),
      ...(lacksMark && { givenUp: true }),
      ...(hasRunSinceMark && { givenUp: null }),
    },
  };
}
