import type { Failure } from '../core/errors.ts';
import { fittingKey, hash } from '../core/message.ts';
import type { Stored, Version } from '../core/ports.ts';
import { firstRev, refuseUnreadable } from '../core/records.ts';
import { endOfWait, restOfWait, type Wait, waitFor } from '../core/wait.ts';
import {
  crashCounts,
  crashesAfterExpiry,
  crashesOf,
  isSuspectAfter,
  mayHaveStarted,
  phaseOfRun,
  withoutCrashes,
  withPhase,
} from '../execution/decide.ts';
import type { Phase } from '../execution/job.ts';
import { type DedupRecord, decodeRecord, type Retrying, type Unreadable } from './record.ts';

export type { DedupRecord, Retrying };

/** What all claims of a consumer's layers share. */
export type ClaimScope = {
  readonly consumer: string;
  /** See `Retrying`. */
  readonly subscription?: string | undefined;
  /** The attempt limit and the longest back-off of a message in a stream. */
  readonly streamAttempts?: number | undefined;
  readonly streamBackOffMs?: number | undefined;
};

/** A delivery's request to hold a key. */
export type Claim = Pick<
  DedupRecord,
  'runId' | 'key' | 'seqRef' | 'messageId' | 'originId' | 'leaseMs' | 'ttlMs'
> &
  Content & {
    /** 0: no limit. */
    readonly maxAttempts: number;
    /**
     * `external`: a crashed run may have had side effects that the toolkit can neither detect nor
     * undo.
     */
    readonly effects: 'internal' | 'external';
    /** The worker's time when it claims the key. Used for display and for a record's first revision. */
    seenAtMs: number;
    /** The id of a run whose claim timed out and that never started. Its key can be taken. */
    readonly forsaken?: string;
    readonly scope?: ClaimScope;
    /** Whether a duplicate of a dead letter stays a dead letter, instead of getting an attempt. */
    readonly staysGivenUp?: boolean;
    /** Set if a row lock protects the handler; see `claimLeaseMs`. */
    readonly unlockedMs?: number | undefined;
    /**
     * Set if an executor runs the work, and so can isolate it after a crash. `phase`: see
     * `phaseOfClaim`.
     */
    readonly execution?: { readonly phase: Phase | undefined };
  };

export type ClaimDecision =
  | { readonly kind: 'run'; readonly write: DedupRecord }
  /** This delivery already wrote the claim, but the response was lost. */
  | { readonly kind: 'claimed'; readonly record: DedupRecord; readonly version: Version }
  | { readonly kind: 'duplicate'; readonly record: DedupRecord }
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  /** The retry is not due yet; `wait` is the remaining time. */
  | { readonly kind: 'waiting'; readonly wait: Wait }
  | { readonly kind: 'conflict'; readonly record: DedupRecord }
  | { readonly kind: 'exhausted'; readonly record: DedupRecord }
  /** A run with external side effects crashed and must be reconciled. */
  | { readonly kind: 'abandoned'; readonly record: DedupRecord }
  | Unreadable;

export const isDuplicateOrConflict = <Decision extends { readonly kind: string }>(
  decision: Decision,
): decision is Decision & { readonly kind: 'duplicate' | 'conflict' } =>
  decision.kind === 'duplicate' || decision.kind === 'conflict';

/** A store may still return a record whose TTL has expired. */
export const isWithinTtl = ({ record, writtenAtMs, nowMs }: Stored<DedupRecord>): boolean =>
  nowMs < writtenAtMs + record.ttlMs;

/** A running record does not expire. */
export const isInForce = (stored: Stored<DedupRecord>): boolean =>
  stored.record.state === 'running' || isWithinTtl(stored);

/** How long a run still holds its key; 0 if no run does. */
export const leaseLeftMs = ({ record, writtenAtMs, nowMs }: Stored<DedupRecord>): number =>
  record.state === 'running' ? Math.max(writtenAtMs + record.leaseMs - nowMs, 0) : 0;

export const reopeningOf = ({ replay, firstSeenAtMs }: DedupRecord): DedupRecord['replay'] =>
  replay?.seenMs === firstSeenAtMs ? replay : undefined;

export const hasUsedAttempts = ({ maxAttempts }: Claim, attempts: number): boolean =>
  maxAttempts > 0 && attempts >= maxAttempts;

/**
 * Decides whether this delivery runs (protocol 1.2):
 * `decideClaim(await store.get(id), claim).kind === 'run'`.
 * @param stored its `writtenAtMs` and `nowMs` must come from the same read and use
 * the store's clock
 */
export function decideClaim(stored: Stored<DedupRecord> | undefined, claim: Claim): ClaimDecision {
  if (!stored) return { kind: 'run', write: firstClaimOf(claim) };
  const current = decodeRecord(stored);
  if ('found' in current) return current;
  const { record } = current;
  // Protection: a record is valid until its TTL expires.
  const isOver = record.state !== 'running' && !isWithinTtl(current);
  if (isOver) return { kind: 'run', write: running(claim, leftBy(record), 1) };
  if (isReplaced(record, claim)) return { kind: 'duplicate', record };
  // The key belongs to the message that an operator has accepted.
  if (record.supersedes && !isSameContent(record, claim)) return { kind: 'conflict', record };
  // The failures of a dead letter say nothing about a corrected message under its key.
  const isGivenUp = record.givenUp || (record.state === 'failed' && record.retrying === null);
  const isCorrected = isGivenUp && record.attempts > 0 && !isSameContent(record, claim);
  if (isCorrected && (record.state === 'failed' || claim.effects === 'internal'))
    return { kind: 'run', write: running(claim, leftBy(record), 1) };
  // A reopened key belongs to the message that had finished it.
  if (reopeningOf(record)?.wasDone && !record.givenUp && !isSameContent(record, claim))
    return { kind: 'conflict', record };
  if (record.state === 'running') return decideTakeover(current, claim);
  // Protection: a finished key does not run again.
  if (record.state === 'done')
    return { kind: isSameContent(record, claim) ? 'duplicate' : 'conflict', record };
  const staysGivenUp = claim.staysGivenUp && isGivenUp && record.attempts > 0;
  // A retry that is scheduled still runs after the limit has been lowered.
  const isScheduled = record.retrying && !record.retrying.isExhausted && !record.seqRef;
  const isExhausted = hasUsedAttempts(claim, record.attempts) && (isGivenUp || !isScheduled);
  if (staysGivenUp || isExhausted) return { kind: 'exhausted', record };
  return waitingIn(current) ?? { kind: 'run', write: running(claim, record, record.attempts + 1) };
}

/** The record that claims a new key. */
export const firstClaimOf = (claim: Claim): DedupRecord => running(claim, undefined, 1);

/** Decides on a key that a run has claimed, and has neither completed nor released. */
function decideTakeover(
  { record, version, writtenAtMs, nowMs }: Stored<DedupRecord>,
  claim: Claim,
): ClaimDecision {
  if (record.runId === claim.forsaken)
    return { kind: 'run', write: running(claim, record, record.attempts) };
  const leaseEndsAtMs = writtenAtMs + record.leaseMs;
  // Protection: a key is held until its lease expires.
  if (nowMs >= leaseEndsAtMs) {
    const phase = phaseOfRun(record);
    if (claim.effects === 'external' && mayHaveStarted(phase)) return { kind: 'abandoned', record };
    const counts =
      !claim.execution || record.givenUp || crashCounts(phase, record.attempts, claim.maxAttempts);
    const attempts = counts ? record.attempts : Math.max(record.attempts - 1, 0);
    // Enforce the limit here, because a crashed process cannot record its own failure.
    // Protection: a crash counts as an attempt.
    if (hasUsedAttempts(claim, attempts)) return { kind: 'exhausted', record };
    const crashes = crashesAfterExpiry(record);
    return { kind: 'run', write: running(claim, record, attempts + 1, crashes) };
  }
  return record.runId === claim.runId
    ? { kind: 'claimed', record, version }
    : { kind: 'busy', retryAfterMs: leaseEndsAtMs - nowMs };
}

/** `decideClaim` for a run that writes no claim, whose crashes only its stream has counted. */
export function decideClaimInStream(
  current: Stored<DedupRecord> | undefined,
  claim: Claim,
  attempts: number,
): ClaimDecision {
  const decision = decideClaim(current, claim);
  return decision.kind === 'run' && hasUsedAttempts(claim, attempts)
    ? { kind: 'exhausted', record: { ...decision.write, attempts } }
    : decision;
}

function waitingIn(
  current: Stored<DedupRecord>,
): Extract<ClaimDecision, { kind: 'waiting' }> | undefined {
  const { wait, rev } = current.record;
  // Protection: a duplicate waits for the retry of its message.
  const restMs = wait?.rev === rev ? restOfWait(wait, current) : 0;
  return restMs > 0 ? { kind: 'waiting', wait: waitFor(restMs) } : undefined;
}

/**
 * The lease of a claim. If a row lock protects the handler, the lease only covers the wait for its
 * transaction, so a crash is noticed soon. A last attempt keeps the full lease, because a lease
 * that expires by accident would give its message up.
 * @param unlockedMs see `RowLocks`
 */
export const claimLeaseMs = (
  leaseMs: number,
  isLastAttempt: boolean,
  unlockedMs = leaseMs,
): number => (isLastAttempt ? leaseMs : Math.min(leaseMs, unlockedMs));

/** What an unsuccessful run records. */
export type Release = {
  /** Without a failure, the attempt does not count. */
  readonly failure?: Failure | undefined;
  /** No delivery may run the key before this is over. */
  readonly wait?: Wait | undefined;
  /** Absent if what the record says of the next attempt still holds. */
  readonly retrying?: Retrying | null | undefined;
  readonly givenUp?: boolean;
  readonly orderingKey?: string;
};

/** The record that frees a key. A wait extends the TTL, so that the attempt count survives. */
export function releasedRecord(
  record: DedupRecord,
  { failure, wait, retrying, givenUp, orderingKey }: Release,
  nowMs: number,
): DedupRecord {
  // The run's transaction seemed to fail, but has committed.
  if (record.state === 'done') return record;
  return {
    ...record,
    state: 'failed',
    // Protection: a requested wait is not an attempt.
    attempts: failure || record.state === 'failed' ? record.attempts : record.attempts - 1,
    ...(failure && { failure: { ...failure, failedAtMs: nowMs }, ...withoutCrashes(record) }),
    ...(retrying !== undefined && { retrying }),
    ...(orderingKey && failure?.message !== undefined && { orderingKey }),
    ...(givenUp && { givenUp, retrying: null }),
    ...(wait && {
      wait: { ...wait, rev: record.rev },
      ttlMs: record.ttlMs + Math.ceil(endOfWait(wait, nowMs) - nowMs),
    }),
  };
}

/**
 * The write that makes a sender the owner of a derived key, or that renews the owner's record
 * (protocol 1.10). That record must outlive the dedup records of all senders, or a duplicate could
 * get another key.
 * @throws RECORD_UNREADABLE
 */
export function decideSender(
  current: Stored<DedupRecord> | undefined,
  claim: Claim,
): DedupRecord | undefined {
  const marginMs = Math.ceil(claim.ttlMs / 8);
  const ttlMs = claim.ttlMs + 2 * marginMs;
  if (!current) return { ...running(claim, undefined, 1), state: 'done', ttlMs };
  const { record, writtenAtMs, nowMs } = current;
  refuseUnreadable(record, 'the owner of a derived key');
  const lastsLongEnough = writtenAtMs + record.ttlMs >= nowMs + claim.ttlMs + marginMs;
  return lastsLongEnough
    ? undefined
    : { ...record, rev: record.rev + 1, runId: claim.runId, ttlMs };
}

/** The write that restarts the TTL of a finished record, once half of that TTL has passed. */
export function decideExtension(stored: Stored<DedupRecord>): DedupRecord | undefined {
  const current = decodeRecord(stored);
  if ('found' in current || current.record.state !== 'done') return undefined;
  const { record, writtenAtMs, nowMs } = current;
  const age = (nowMs - writtenAtMs) / record.ttlMs;
  return age >= 0.5 && age < 1 ? { ...record, rev: record.rev + 1 } : undefined;
}

/** What carries over from an expired record: the revision, and the markers that must be cleared. */
const leftBy = ({ rev, givenUp, retrying, phase }: DedupRecord): Partial<DedupRecord> => ({
  rev,
  ...(phase && { phase: { ...phase, crashes: 0 } }),
  ...(givenUp && { givenUp }),
  ...(retrying && { retrying: null }),
});

/** @param before the fields inherited from the key's previous record */
function running(
  claim: Claim,
  before: Partial<DedupRecord> | undefined,
  attempts: number,
  crashes = before ? crashesOf(before) : 0,
): DedupRecord {
  const phase = claim.execution && (isSuspectAfter(crashes) ? 'suspect' : claim.execution.phase);
  const { runId, key, seqRef, messageId, originId, leaseMs, ttlMs, seenAtMs } = claim;
  return {
    v: 1,
    // The writer's clock gives the first revision: the store's would cost each key a round trip, or
    // a script of its own.
    // Protection: a fence grows even if the store has lost its record.
    rev: before?.rev === undefined ? firstRev(seenAtMs) : before.rev + 1,
    state: 'running',
    runId,
    attempts,
    leaseMs: claimLeaseMs(leaseMs, attempts === claim.maxAttempts, claim.unlockedMs),
    ttlMs,
    key,
    fingerprint: keptFingerprint(before, claim),
    supersedes: before?.supersedes ?? null,
    ...(before?.formerSupersedes && { formerSupersedes: before.formerSupersedes }),
    seqRef,
    messageId,
    originId,
    firstSeenAtMs: before?.firstSeenAtMs ?? seenAtMs,
    result: null,
    ...(before && carriedOver(before, claim)),
    ...withPhase(before, runId, phase, claim.execution && crashes),
  };
}

const carriedOver = (
  { runId, startedAtMs, failure, givenUp, retrying, replay, orderingKey }: Partial<DedupRecord>,
  claim: Claim,
): Partial<DedupRecord> => ({
  ...((runId !== claim.runId || startedAtMs !== undefined) && { startedAtMs: claim.seenAtMs }),
  ...(failure && { failure }),
  ...(replay && { replay }),
  ...(orderingKey && { orderingKey }),
  // Protection: a key that was given up stays marked in its later attempts.
  ...(givenUp !== undefined && { givenUp: null }),
  ...(retrying !== undefined && { retrying }),
});

/** The key under which an accepted conflict runs (**wire**). */
export const acceptedKeyOf = (key: string, fingerprint: string): string =>
  fittingKey(`${key}~${hash(fingerprint).slice(0, 16)}`);

/**
 * The handler's idempotency key. An accepted conflict has its own, because other services have
 * already seen the dedup key.
 */
export const effectKeyOf = (
  { key, fingerprint, supersedes }: DedupRecord,
  isAccepted = false,
): string => (isAccepted || supersedes !== null ? acceptedKeyOf(key, fingerprint) : key);

/** Why a delivery is a duplicate: which part of the system made the second copy. */
type DuplicateKind = 'redelivery' | 'publisher_retry' | 'hop';
type Copy = Pick<DedupRecord, 'messageId' | 'originId'>;

/**
 * A redelivery has the same message id, a forwarded copy has the same origin id, and a publisher's
 * retry has neither.
 */
export function duplicateKind(first: Copy, second: Copy): DuplicateKind {
  if (first.messageId === second.messageId) return 'redelivery';
  return first.originId === second.originId ? 'hop' : 'publisher_retry';
}

/** Distinguishes different messages that share a key. */
export type Content = Pick<DedupRecord, 'fingerprint'> & {
  /**
   * The message's fingerprints under earlier rules. Computed only if the stored fingerprint
   * differs.
   */
  readonly formerFingerprints?: (() => readonly string[]) | undefined;
};

/** The fingerprint used when only the key matters. No real content has this digest. */
export const anyContent = '0'.repeat(64);

const isKnownBy = (stored: string, { fingerprint, formerFingerprints }: Content): boolean =>
  stored === fingerprint || formerFingerprints?.().includes(stored) === true;

/**
 * Whether a message matches the stored record, as opposed to being a different message with the
 * same key.
 */
export const isSameContent = (
  { fingerprint: stored }: Pick<DedupRecord, 'fingerprint'>,
  content: Content,
): boolean =>
  stored === anyContent || content.fingerprint === anyContent || isKnownBy(stored, content);

/** Whether an operator has replaced this message with another. */
export const isReplaced = (
  { supersedes }: Pick<DedupRecord, 'supersedes'>,
  content: Content,
): boolean => supersedes !== null && supersedes !== anyContent && isKnownBy(supersedes, content);

/**
 * The fingerprint to store. A matching stored fingerprint is kept, because operator decisions and
 * the idempotency keys of replacement messages refer to it.
 */
export const keptFingerprint = (
  stored: Partial<DedupRecord> | undefined,
  content: Content,
): string =>
  stored?.fingerprint !== undefined && isSameContent({ fingerprint: stored.fingerprint }, content)
    ? stored.fingerprint
    : content.fingerprint;
