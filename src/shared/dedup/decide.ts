import type { Failure } from '../core/errors.ts';
import { checkedKey, hash, type SequenceRef } from '../core/message.ts';
import type { PayloadRef, Stored, Version } from '../core/ports.ts';
import { firstRev, refuseUnreadable } from '../core/records.ts';
import { endOfWait, restOfWait, type Wait, waitFor } from '../core/wait.ts';

/** The dedup record of one message for one consumer (**wire**). Timestamps end in `Ms` here and are stored in the store's native form. */
export type DedupRecord = {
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
  /** The fingerprint of the message that an operator replaced with this one. Copies of the replaced message remain duplicates. */
  readonly supersedes: string | null;
  readonly seqRef: SequenceRef | null;
  /** The message id of the latest run; empty for work without a message. */
  readonly messageId: string;
  /**
   * The id from the first publish, before any forwarding. With `messageId` it shows whether a duplicate came from Pub/Sub, the publisher or
   * a forwarding hop.
   */
  readonly originId: string;
  readonly firstSeenAtMs: number;
  /** The handler's return value, as encoded by `keptResult`; `null` if it was not stored. */
  readonly result: string | null;
  /** The latest failure. A failure before `firstSeenAtMs` is left over from an expired record with the same key. */
  readonly failure?: Failure & { readonly failedAtMs: number };
  /** A retry delay. It applies only while the record is at revision `rev`, so any later write cancels it. */
  readonly wait?: Wait & { readonly rev: number };
  /**
   * Set when the message is dead-lettered (see `isGivenUp`). The next run resets it to `null`, because Firestore writes keep omitted
   * fields.
   */
  readonly givenUp?: true | null;
  /** Written by a run that failed or asked for a wait; `null` if no attempt follows. See `isRetrying`. */
  readonly retrying?: Retrying | null;
  /** When the latest attempt began, by its worker's clock. Absent for the first one, which began at `firstSeenAtMs`. */
  readonly startedAtMs?: number;
  /** The process of a long run, for an operator: host name and pid, and the Cloud Run revision. */
  readonly process?: string;
};

/** How tools find a message that waits for its next attempt, and run it early (**wire**). */
export type Retrying = {
  readonly consumer: string;
  /** Spreads the index on `untilAtMs`, whose values grow. */
  readonly shard: number;
  /** The time by which the message should have run again, unless its service is down or Pub/Sub has dropped it. */
  readonly untilAtMs: number;
  /** The short name of the subscription that can run it on request: from a stored retry, or else from `copy`. */
  readonly subscription?: string;
  /** A copy of a message that waits in Pub/Sub's back-off. */
  readonly copy?: PayloadRef;
  /** Its next delivery makes it a dead letter. */
  readonly isExhausted?: true;
};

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
export type Claim = Pick<DedupRecord, 'runId' | 'key' | 'seqRef' | 'messageId' | 'originId' | 'leaseMs' | 'ttlMs'> &
  Content & {
    /** 0: no limit. */
    readonly maxAttempts: number;
    /** `external`: a crashed run may have had side effects that the toolkit can neither detect nor undo. */
    readonly effects: 'internal' | 'external';
    /** The worker's local time. Used for display and for a record's first revision. */
    readonly seenAtMs: number;
    /** The id of a run whose claim timed out and that never started. Its key can be taken. */
    readonly forsaken?: string;
    readonly scope?: ClaimScope;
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
  /** The record has an unsupported format, which `found` describes. */
  | { readonly kind: 'unreadable'; readonly found: string };

/**
 * Decides whether this delivery runs (protocol 1.2): `decideClaim(await store.get(id), claim).kind === 'run'`.
 * @param current the stored record; `writtenAtMs` and `nowMs` must come from the same read and use the store's clock
 */
export function decideClaim(current: Stored<DedupRecord> | undefined, claim: Claim): ClaimDecision {
  if (!current) return { kind: 'run', write: running(claim, undefined, 1) };
  const { record, version, writtenAtMs, nowMs } = current;
  const found = formatFault(record);
  if (found !== undefined) return { kind: 'unreadable', found };
  // Protection: a record is valid until its TTL expires.
  const isOver = record.state !== 'running' && nowMs >= writtenAtMs + record.ttlMs;
  if (isOver) return { kind: 'run', write: running(claim, leftBy(record), 1) };
  if (isReplaced(record, claim)) return { kind: 'duplicate', record };
  const isUsedUp = claim.maxAttempts > 0 && record.attempts >= claim.maxAttempts;
  if (record.state === 'running') {
    if (record.runId === claim.forsaken) return { kind: 'run', write: running(claim, record, record.attempts) };
    const leaseEndsAtMs = writtenAtMs + record.leaseMs;
    // Protection: a key is held until its lease expires.
    if (nowMs >= leaseEndsAtMs) {
      if (claim.effects === 'external') return { kind: 'abandoned', record };
      // Enforce the limit here, because a crashed process cannot record its own failure.
      // Protection: a crash counts as an attempt.
      if (isUsedUp) return { kind: 'exhausted', record };
      return { kind: 'run', write: running(claim, record, record.attempts + 1) };
    }
    return record.runId === claim.runId ? { kind: 'claimed', record, version } : { kind: 'busy', retryAfterMs: leaseEndsAtMs - nowMs };
  }
  // Protection: a finished key does not run again.
  if (record.state === 'done') return { kind: isSameContent(record, claim) ? 'duplicate' : 'conflict', record };
  if (isUsedUp) return { kind: 'exhausted', record };
  return waitingIn(current) ?? { kind: 'run', write: running(claim, record, record.attempts + 1) };
}

function waitingIn(current: Stored<DedupRecord>): Extract<ClaimDecision, { kind: 'waiting' }> | undefined {
  const { wait, rev } = current.record;
  // Protection: a duplicate waits for the retry of its message.
  const restMs = wait?.rev === rev ? restOfWait(wait, current) : 0;
  return restMs > 0 ? { kind: 'waiting', wait: waitFor(restMs) } : undefined;
}

/** Adds a retry delay to a run's final record and extends the TTL by that delay, so that the attempt count survives. */
export const withWaitRecorded = (record: DedupRecord, wait: Wait | undefined, nowMs: number): DedupRecord =>
  wait ? { ...record, wait: { ...wait, rev: record.rev }, ttlMs: record.ttlMs + Math.ceil(endOfWait(wait, nowMs) - nowMs) } : record;

export type InboxDecision =
  | { readonly kind: 'run'; readonly write: DedupRecord }
  /** This delivery already committed, but the response was lost. */
  | { readonly kind: 'committed' }
  | Extract<ClaimDecision, { kind: 'duplicate' | 'conflict' | 'unreadable' | 'busy' | 'waiting' }>;

/**
 * Decides whether to run, inside the transaction that holds the handler's writes (protocol 2). A failed record does not prevent the run.
 * The lease of a running record is respected, because workers in lease mode may still exist during a migration to the inbox.
 */
export function decideInbox(current: Stored<DedupRecord> | undefined, claim: Claim): InboxDecision {
  if (!current) return { kind: 'run', write: { ...running(claim, undefined, 1), state: 'done' } };
  const { record, writtenAtMs, nowMs } = current;
  const found = formatFault(record);
  if (found !== undefined) return { kind: 'unreadable', found };
  if (nowMs >= writtenAtMs + record.ttlMs) return { kind: 'run', write: { ...running(claim, leftBy(record), 1), state: 'done' } };
  if (isReplaced(record, claim)) return { kind: 'duplicate', record };
  // Protection: a finished key does not run again in a transaction.
  if (record.state !== 'done') {
    const leftMs = record.state === 'running' && record.runId !== claim.runId ? writtenAtMs + record.leaseMs - nowMs : 0;
    if (leftMs > 0) return { kind: 'busy', retryAfterMs: leftMs };
    const write = { ...running(claim, record, Math.max(record.attempts, 1)), state: 'done' } as const;
    // The run that wrote the wait may write it again, after a lost response.
    return (record.runId === claim.runId ? undefined : waitingIn(current)) ?? { kind: 'run', write };
  }
  if (record.runId === claim.runId) return { kind: 'committed' };
  return { kind: isSameContent(record, claim) ? 'duplicate' : 'conflict', record };
}

/** The attempt that begins with this marker. With a limit it has been counted before the run. */
export function inboxAttemptOf(current: Stored<DedupRecord> | undefined, claim: Claim): number {
  if (!current || current.nowMs >= current.writtenAtMs + current.record.ttlMs) return 1;
  const { attempts, runId, state } = current.record;
  return state === 'running' && runId === claim.runId ? attempts : attempts + 1;
}

export type AttemptDecision =
  /** Written before the run, so that a crash also counts as an attempt. */
  | { readonly kind: 'count'; readonly write: DedupRecord }
  | Exclude<InboxDecision, { kind: 'run' }>
  | Extract<ClaimDecision, { kind: 'exhausted' }>;

/**
 * An update to an unfinished inbox run. 1 starts an attempt; copies then wait and do not count as attempts. The other values release the
 * key: a failure, 0 if the message was given up, or -1 if the run should not count.
 */
export type Attempt = 1 | 0 | -1 | NonNullable<DedupRecord['failure']>;

export function decideAttempt(current: Stored<DedupRecord> | undefined, claim: Claim, attempt: Attempt): AttemptDecision {
  const decision = decideInbox(current, claim);
  if (decision.kind !== 'run') return decision;
  const isOver = current !== undefined && current.nowMs >= current.writtenAtMs + current.record.ttlMs;
  const before = isOver ? undefined : current?.record;
  const attempts = before?.attempts ?? 0;
  if (attempt === 1 && before && attempts >= claim.maxAttempts) return { kind: 'exhausted', record: before };
  const why = typeof attempt === 'object' && { failure: attempt };
  // After a lost response, only the record shows whether this attempt was already counted or reverted.
  const isCounted = before?.runId === claim.runId;
  const ended = isCounted && before.state === 'running' ? Number(attempt) : 0;
  const change = why ? Number(claim.maxAttempts === 0 && !isCounted) : attempt === 1 ? 1 : ended;
  const state = attempt === 1 ? 'running' : 'failed';
  return { kind: 'count', write: { ...decision.write, state, attempts: Math.max(attempts + change, 0), ...why } };
}

/**
 * The write that makes a sender the owner of a derived key, or that renews the owner's record (protocol 1.10). That record must outlive the dedup
 * records of all senders, or a duplicate could get another key.
 * @throws RECORD_UNREADABLE
 */
export function decideSender(current: Stored<DedupRecord> | undefined, claim: Claim): DedupRecord | undefined {
  const marginMs = Math.ceil(claim.ttlMs / 8);
  const ttlMs = claim.ttlMs + 2 * marginMs;
  if (!current) return { ...running(claim, undefined, 1), state: 'done', ttlMs };
  const { record, writtenAtMs, nowMs } = current;
  refuseUnreadable(record, 'the owner of a derived key');
  const lastsLongEnough = writtenAtMs + record.ttlMs >= nowMs + claim.ttlMs + marginMs;
  return lastsLongEnough ? undefined : { ...record, rev: record.rev + 1, runId: claim.runId, ttlMs };
}

/** What carries over from an expired record: the revision, and the markers that must be cleared. */
const leftBy = ({ rev, givenUp, retrying }: DedupRecord): Partial<DedupRecord> => ({
  rev,
  ...(givenUp && { givenUp }),
  ...(retrying && { retrying: null }),
});

/** @param before the fields inherited from the key's previous record */
function running(claim: Claim, before: Partial<DedupRecord> | undefined, attempts: number): DedupRecord {
  const { runId, key, seqRef, messageId, originId, leaseMs, ttlMs, seenAtMs } = claim;
  return {
    v: 1,
    // The writer's clock gives the first revision: the store's would cost each key a round trip, or a script of its own.
    // Protection: a fence grows even if the store has lost its record.
    rev: before?.rev === undefined ? firstRev(seenAtMs) : before.rev + 1,
    state: 'running',
    runId,
    attempts,
    leaseMs,
    ttlMs,
    key,
    fingerprint: keptFingerprint(before, claim),
    supersedes: before?.supersedes ?? null,
    seqRef,
    messageId,
    originId,
    firstSeenAtMs: before?.firstSeenAtMs ?? seenAtMs,
    result: null,
    ...(before && carriedOver(before, claim)),
  };
}

const carriedOver = ({ runId, startedAtMs, failure, givenUp, retrying }: Partial<DedupRecord>, claim: Claim): Partial<DedupRecord> => ({
  ...((runId !== claim.runId || startedAtMs !== undefined) && { startedAtMs: claim.seenAtMs }),
  ...(failure && { failure }),
  ...(givenUp && { givenUp: null }),
  ...(retrying !== undefined && { retrying }),
});

/**
 * The handler's idempotency key. It is the dedup key, unless `redrive --as accept-new` let this message replace another. A replacement gets
 * a new key, because other services have already seen the old one.
 */
export const effectKeyOf = ({ key, fingerprint, supersedes }: DedupRecord): string =>
  supersedes === null ? key : checkedKey(`${key}~${hash(fingerprint).slice(0, 16)}`, 'the key');

const states: readonly unknown[] = ['running', 'done', 'failed'];
const wholeFields = ['rev', 'attempts', 'leaseMs', 'ttlMs'] as const;
const textFields = ['runId', 'key', 'fingerprint'] as const;
const unfit = 'format 1 with missing fields';

/** Validates a stored record, which may have been written by another version or another program. */
export function formatFault(record: DedupRecord): string | undefined {
  const fields: { readonly [Name in keyof DedupRecord]?: unknown } = record;
  if (fields.v !== 1) return `format ${typeof fields.v === 'number' ? fields.v : 'unknown'}`;
  for (const name of wholeFields) if (!Number.isInteger(fields[name])) return unfit;
  for (const name of textFields) if (typeof fields[name] !== 'string') return unfit;
  return states.includes(fields.state) ? undefined : unfit;
}

/** Why a delivery is a duplicate: which part of the system made the second copy. */
export type DuplicateKind = 'redelivery' | 'publisher_retry' | 'hop';
type Copy = Pick<DedupRecord, 'messageId' | 'originId'>;

/** A redelivery has the same message id, a forwarded copy has the same origin id, and a publisher's retry has neither. */
export function duplicateKind(first: Copy, second: Copy): DuplicateKind {
  if (first.messageId === second.messageId) return 'redelivery';
  return first.originId === second.originId ? 'hop' : 'publisher_retry';
}

/** Distinguishes different messages that share a key. */
export type Content = Pick<DedupRecord, 'fingerprint'> & {
  /** The message's fingerprints under earlier rules. Computed only if the stored fingerprint differs. */
  readonly formerFingerprints?: (() => readonly string[]) | undefined;
};

/** The fingerprint used when only the key matters. No real content has this digest. */
export const anyContent = '0'.repeat(64);

const isKnownBy = (stored: string, { fingerprint, formerFingerprints }: Content): boolean =>
  stored === fingerprint || formerFingerprints?.().includes(stored) === true;

/** Whether a message matches the stored record, as opposed to being a different message with the same key. */
export const isSameContent = ({ fingerprint: stored }: Pick<DedupRecord, 'fingerprint'>, content: Content): boolean =>
  stored === anyContent || content.fingerprint === anyContent || isKnownBy(stored, content);

/** Whether an operator has replaced this message with another. */
export const isReplaced = ({ supersedes }: Pick<DedupRecord, 'supersedes'>, content: Content): boolean =>
  supersedes !== null && supersedes !== anyContent && isKnownBy(supersedes, content);

/**
 * The fingerprint to store. A matching stored fingerprint is kept, because operator decisions and the idempotency keys of replacement
 * messages refer to it.
 */
export const keptFingerprint = (stored: Partial<DedupRecord> | undefined, content: Content): string =>
  stored?.fingerprint !== undefined && isSameContent({ fingerprint: stored.fingerprint }, content)
    ? stored.fingerprint
    : content.fingerprint;
