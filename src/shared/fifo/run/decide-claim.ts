import type { Stored } from '../../core/ports.ts';
import {
  crashCounts,
  crashesAfterExpiry,
  crashesOf,
  isSuspectAfter,
  phaseOfRun,
  withPhase,
} from '../../execution/decide.ts';
import type { Arrival } from '../arrival.ts';
import {
  type Cursor,
  isBlockedAtHead,
  withAttemptStarted,
  withHeadSource,
  withoutWait,
} from '../cursor.ts';
import { type DeltaRules, hasWait, streamLeaseRemainingMs } from '../decide.ts';
import { rivalStampOf } from '../reconcile/decide.ts';
import { withReplacedHead } from '../restore/decide-restore.ts';
import type { StreamPosition } from '../store.ts';

/** One attempt to lease a stream. */
export type LeaseRequest = Pick<Cursor, 'runId' | 'leaseMs' | 'by'> &
  DeltaRules & {
    readonly nowMs?: number;
    /** See `unattendedMs`. */
    readonly unattendedMs?: number;
    /** Set if an executor runs the message, and so can isolate it after a crash. */
    readonly maxAttempts?: number;
  };

/** The cursor that leases a stream for its next message. */
export function claimedCursor(cursor: Cursor, arrival: Arrival, request: LeaseRequest): Cursor {
  const { runId, leaseMs, by, nowMs, maxAttempts, retriesBlockedAfter = 0 } = request;
  // A blocked stream gives its head one more attempt, and stays blocked meanwhile.
  if (isBlockedAtHead(cursor))
    cursor = {
      ...cursor,
      attempts: Math.min(cursor.attempts, Math.max(retriesBlockedAfter - 1, 0)),
    };
  const hasCrashed = cursor.runId !== '' && cursor.started === arrival.sequence;
  const isCounted =
    hasCrashed && crashCounts(phaseOfRun(cursor), cursor.attempts + 1, maxAttempts ?? 0);
  const crashes = maxAttempts === undefined ? 0 : crashesOfHead(cursor);
  // Protection: a crash counts as an attempt in a stream.
  return {
    ...withHeadSource(
      rivalStampOf(cursor, arrival) === undefined ? cursor : withReplacedHead(cursor),
      arrival.source,
    ),
    rev: cursor.rev + 1,
    runId,
    leaseMs,
    by,
    started: arrival.sequence,
    ...(nowMs !== undefined &&
      withAttemptStarted(afterWait(cursor, nowMs, request.unattendedMs), nowMs, arrival.soleKey)),
    ...withoutWait(cursor),
    attempts: cursor.attempts + Number(isCounted),
    ...withPhase(cursor, runId, isSuspectAfter(crashes) ? 'suspect' : undefined, crashes),
  };
}

/** The crashes of the next message, in a stream that is free or whose lease has expired. */
function crashesOfHead(cursor: Cursor): number {
  if (cursor.started !== cursor.last + 1) return 0;
  return cursor.runId === '' ? crashesOf(cursor) : crashesAfterExpiry(cursor);
}

/**
 * After a wait, the attempt time restarts, and a time without workers does not count. It never
 * decreases, because fencing tokens derive from it.
 */
function afterWait(cursor: Cursor, nowMs: number, unattendedMs = 0): Cursor {
  const { tried } = cursor;
  if (!tried) return cursor;
  const sinceMs = hasWait(cursor)
    ? nowMs
    : Math.min(tried.sinceMs + Math.floor(unattendedMs), nowMs);
  return sinceMs > tried.sinceMs ? { ...cursor, tried: { ...tried, sinceMs } } : cursor;
}

/**
 * Whether a message may take its stream on a cursor that was read some time ago, without a new
 * read. The write is conditional on that version, so only the age of the read could mislead:
 * nothing in the cursor may depend on the clock. A message of another origin, or from across a
 * restore, may lead to no write that would reveal an outdated cursor.
 */
export const canClaimWithCachedCursor = (
  { epoch, last, runId, attempts, blocked, wait, ousted, source: known }: Cursor,
  { source, ...position }: Pick<Arrival, 'epoch' | 'sequence' | 'source'>,
): boolean =>
  position.epoch === epoch &&
  position.sequence === last + 1 &&
  (!source || (source.origin === known?.origin && source.previous === known.stamp)) &&
  runId === '' &&
  attempts === 0 &&
  !blocked &&
  !wait &&
  !ousted?.length;

/**
 * The remaining lease time of a run that is guarded by a delivery of this sequence number. That
 * message may itself be done.
 */
export const guardedMs = (
  current: Stored<Cursor> | undefined,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
): number =>
  current?.record.epoch === epoch && current.record.by === seq
    ? streamLeaseRemainingMs(current)
    : 0;
