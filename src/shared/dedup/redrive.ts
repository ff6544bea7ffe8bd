import type { Stored } from '../core/ports.ts';
import { firstRev } from '../core/records.ts';
import {
  type Content,
  type DedupRecord,
  isInForce,
  isReplaced,
  isSameContent,
  leaseLeftMs,
} from './decide.ts';
import { decodeRecord, isGivenUp, type Unreadable } from './record.ts';

/**
 * An operator's decision on a dead letter: run its message (`accept-new`), or keep the stored
 * outcome (`keep-old`).
 */
export type Redrive = 'accept-new' | 'keep-old';

/** The message needs a record of its own, because its key belongs to another message. */
type Acceptance = {
  readonly kind: 'accept';
  readonly beside: Stored<DedupRecord>;
  readonly fingerprint: string;
};

export type RedriveDecision =
  | Acceptance
  /** Write the record, and then publish the message if `runs` is true. */
  | { readonly kind: 'write'; readonly write: DedupRecord; readonly runs: boolean }
  /** Publish the message; the record needs no change. */
  | { readonly kind: 'publish' }
  /** The record is already in the requested state. */
  | { readonly kind: 'settled' }
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  | Unreadable;

/** What a dead letter says about its key. */
export interface RerunLetter {
  readonly reason: string;
  /** Its message, if the dead letter is about the record of its key. */
  readonly content?: Content | undefined;
  /** The fingerprint that the dedup record had when the message became a dead letter. */
  readonly stored?: string | undefined;
}

/**
 * Decides the redrive or retry of a dead letter. The operation is idempotent. Another message keeps
 * its record, unless the operator declares its crashed run done, which the dead letter must name.
 * @param current the message's own record, or else that of its key
 */
export function decideRerun(
  current: Stored<DedupRecord> | undefined,
  { reason, content, stored }: RerunLetter,
  { runId, as }: { readonly runId: string; readonly as: Redrive },
): RedriveDecision {
  if (!content) return decideResend(current, runId);
  if (!current) return { kind: as === 'accept-new' ? 'publish' : 'settled' };
  const decoded = decodeRecord(current);
  if ('found' in decoded) return decoded;
  const isSame = isSameContent(current.record, content);
  if (!isSame && as === 'accept-new') {
    if (!isInForce(current)) return { kind: 'publish' };
    // A replaced message has been handled, unless its run had crashed.
    if (isReplaced(current.record, content) && reason !== 'abandoned') return { kind: 'settled' };
    // Nobody has decided that this message may run in addition to the other.
    if (reason === 'attempts') return decideResend(current, runId);
    return { kind: 'accept', beside: current, fingerprint: content.fingerprint };
  }
  const record = freeRecordOf(current);
  if ('kind' in record) return record;
  if (as === 'keep-old') {
    const isNamed = isSame || (reason === 'abandoned' && stored === record.fingerprint);
    if (record.state !== 'running' || !isNamed) return { kind: 'settled' };
    return { kind: 'write', write: { ...revised(record, runId), state: 'done' }, runs: false };
  }
  if (record.state === 'done') return { kind: 'settled' };
  // Protection: a redrive resets the attempts of a message.
  if (record.state === 'failed' && record.attempts === 0) return { kind: 'publish' };
  const write: DedupRecord = { ...revised(record, runId), state: 'failed', attempts: 0 };
  return { kind: 'write', write, runs: true };
}

/**
 * The record of an accepted conflict. It keeps the message's key, by which `erase` finds it.
 * @param before the record that has its id
 * @returns `undefined` if another command has come first
 */
export function acceptedRecord(
  { beside: { record, nowMs }, fingerprint }: Acceptance,
  before: Stored<DedupRecord> | undefined,
  runId: string,
): DedupRecord | undefined {
  if (before && isInForce(before)) return undefined;
  const { key, leaseMs, ttlMs } = record;
  const firstSeenAtMs = Math.floor(nowMs);
  return {
    v: 1,
    // The fences of one key grow.
    rev: Math.max(firstRev(firstSeenAtMs), record.rev + 2, (before?.record.rev ?? 0) + 1),
    state: 'failed',
    runId,
    attempts: 0,
    leaseMs,
    ttlMs,
    key,
    fingerprint,
    supersedes: null,
    seqRef: null,
    messageId: '',
    originId: '',
    firstSeenAtMs,
    result: null,
    // Its run then closes the dead letter, which a duplicate may have stored again.
    givenUp: null,
  };
}

/**
 * Restarts the TTL of a key's record, without which a duplicate of an accepted conflict would count
 * as new. A recent record stays as it is: the default TTL exceeds Pub/Sub's retention by twice that
 * age.
 */
export function outlastingRecord(
  stored: Stored<DedupRecord>,
  runId: string,
): DedupRecord | undefined {
  const { record, writtenAtMs, nowMs } = stored;
  const isFinished = record.state === 'done' || (record.state === 'failed' && isGivenUp(record));
  const age = (nowMs - writtenAtMs) / record.ttlMs;
  return isFinished && age >= 1 / 16 && age < 1
    ? { ...record, rev: record.rev + 1, runId }
    : undefined;
}

/**
 * Decides on a dead letter that is unrelated to its key. Only the attempt count is reset. The
 * consumer still detects duplicates and conflicts, and reconciles runs with external side effects.
 */
export function decideResend(
  current: Stored<DedupRecord> | undefined,
  runId: string,
): RedriveDecision {
  const record = current && freeRecordOf(current);
  if (record && 'kind' in record) return record;
  if (!record || record.state === 'done' || record.attempts === 0) return { kind: 'publish' };
  // The write must not restart the expired lease.
  const leaseMs = record.state === 'running' ? 0 : record.leaseMs;
  return { kind: 'write', write: { ...revised(record, runId), attempts: 0, leaseMs }, runs: true };
}

const revised = (record: DedupRecord, runId: string): DedupRecord => ({
  ...record,
  rev: record.rev + 1,
  runId,
  ...(record.givenUp && { givenUp: null }),
});

/** The decoded record, or why an operator cannot change it. */
function freeRecordOf(stored: Stored<DedupRecord>): DedupRecord | RedriveDecision {
  const current = decodeRecord(stored);
  if ('found' in current) return current;
  const leftMs = leaseLeftMs(current);
  return leftMs > 0 ? { kind: 'busy', retryAfterMs: leftMs } : current.record;
}
