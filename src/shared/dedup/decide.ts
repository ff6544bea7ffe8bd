import type { Failure } from '../core/errors.ts';
import { checkedKey, hash, type SequenceRef } from '../core/message.ts';
import type { PayloadRef, Stored, Version } from '../core/ports.ts';
import { firstRev } from '../core/records.ts';
import { endOfWait, restOfWait, type Wait, waitFor } from '../core/wait.ts';

/** What the store holds about one message for one consumer (**wire**; instants end in `Ms` here and are the store's own there). */
export type DedupRecord = {
  /** Format. */
  readonly v: 1;
  readonly rev: number;
  readonly state: 'running' | 'done' | 'failed';
  readonly runId: string;
  readonly attempts: number;
  readonly leaseMs: number;
  /** How long after its last write a record that has ended still counts. */
  readonly ttlMs: number;
  readonly key: string;
  readonly fingerprint: string;
  /** Fingerprint of what an operator let this message replace; a copy of that one is a duplicate still. */
  readonly supersedes: string | null;
  readonly seqRef: SequenceRef | null;
  /** Of the delivery that ran last; empty where the work came with no message. */
  readonly messageId: string;
  /**
   * Of the message's first publication; its own id where it made no hop. With `messageId` it tells what made a duplicate: the broker, the publisher
   * or a hop.
   */
  readonly originId: string;
  readonly firstSeenAtMs: number;
  /** What the run returned, as `results.ts` writes it; null where it is not kept. */
  readonly result: string | null;
  /** Why a run of this key last failed; one from before `firstSeenAtMs` is of an earlier life of the key. */
  readonly failure?: Failure & { readonly failedAtMs: number };
  /** The key must not run before this is over. It counts only while the record has the revision `rev`, so any later write ends it. */
  readonly wait?: Wait & { readonly rev: number };
  /** Its message became a dead letter; the next run clears this. See `isGivenUp`. A write to Firestore keeps absent fields, so `null` stands for absent. */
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
  /** By then it has run again, unless its service is down or Pub/Sub has dropped it. */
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

/** One delivery that asks for a key. */
export type Claim = Pick<DedupRecord, 'runId' | 'key' | 'seqRef' | 'messageId' | 'originId' | 'leaseMs' | 'ttlMs'> &
  Content & {
    /** 0: no limit. */
    readonly maxAttempts: number;
    /** `external`: a run that died may have had its effect, and nothing here can undo or see it. */
    readonly effects: 'internal' | 'external';
    /** By the worker's clock: for people to read, and for the first revision of a record. */
    readonly seenAtMs: number;
    /** A run whose claim was given up with its outcome open, and that never began: its key is free. */
    readonly forsaken?: string;
    readonly scope?: ClaimScope;
  };

export type ClaimDecision =
  | { readonly kind: 'run'; readonly write: DedupRecord }
  /** The claim was written by this very delivery, though its answer was lost. */
  | { readonly kind: 'claimed'; readonly record: DedupRecord; readonly version: Version }
  | { readonly kind: 'duplicate'; readonly record: DedupRecord }
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  /** Its retry is not due yet; `wait` is the rest. */
  | { readonly kind: 'waiting'; readonly wait: Wait }
  | { readonly kind: 'conflict'; readonly record: DedupRecord }
  | { readonly kind: 'exhausted'; readonly record: DedupRecord }
  /** A run with effects outside died: whether it had them is to be found out. */
  | { readonly kind: 'abandoned'; readonly record: DedupRecord }
  /** Of a format that this version does not read; `found` says which. */
  | { readonly kind: 'unreadable'; readonly found: string };

/**
 * Decides whether this delivery runs (protocol 1.2): `decideClaim(await store.get(id), claim).kind === 'run'`.
 *
 * @param current what the store holds, with the store's own clock: `writtenAtMs` and `nowMs`, both of one read
 */
export function decideClaim(current: Stored<DedupRecord> | undefined, claim: Claim): ClaimDecision {
  if (!current) return { kind: 'run', write: running(claim, undefined, 1) };
  const { record, version, writtenAtMs, nowMs } = current;
  const found = formatFault(record);
  if (found !== undefined) return { kind: 'unreadable', found };
  const isOver = record.state !== 'running' && nowMs >= writtenAtMs + record.ttlMs;
  if (isOver) return { kind: 'run', write: running(claim, leftBy(record), 1) };
  if (isReplaced(record, claim)) return { kind: 'duplicate', record };
  const isUsedUp = claim.maxAttempts > 0 && record.attempts >= claim.maxAttempts;
  if (record.state === 'running') {
    if (record.runId === claim.forsaken) return { kind: 'run', write: running(claim, record, record.attempts) };
    const leaseEndsAtMs = writtenAtMs + record.leaseMs;
    if (nowMs >= leaseEndsAtMs) {
      if (claim.effects === 'external') return { kind: 'abandoned', record };
      // A message that takes its process down leaves no process to count the failure.
      if (isUsedUp) return { kind: 'exhausted', record };
      return { kind: 'run', write: running(claim, record, record.attempts + 1) };
    }
    return record.runId === claim.runId ? { kind: 'claimed', record, version } : { kind: 'busy', retryAfterMs: leaseEndsAtMs - nowMs };
  }
  if (record.state === 'done') return { kind: isSameContent(record, claim) ? 'duplicate' : 'conflict', record };
  if (isUsedUp) return { kind: 'exhausted', record };
  return waitingIn(current) ?? { kind: 'run', write: running(claim, record, record.attempts + 1) };
}

function waitingIn(current: Stored<DedupRecord>): Extract<ClaimDecision, { kind: 'waiting' }> | undefined {
  const { wait, rev } = current.record;
  const restMs = wait?.rev === rev ? restOfWait(wait, current) : 0;
  return restMs > 0 ? { kind: 'waiting', wait: waitFor(restMs) } : undefined;
}

/** The last record of a run that is to be retried after a wait. It is kept for that much longer, so that its attempts still count then. */
export const withWaitRecorded = (record: DedupRecord, wait: Wait | undefined, nowMs: number): DedupRecord =>
  wait ? { ...record, wait: { ...wait, rev: record.rev }, ttlMs: record.ttlMs + Math.ceil(endOfWait(wait, nowMs) - nowMs) } : record;

export type InboxDecision =
  | { readonly kind: 'run'; readonly write: DedupRecord }
  /** Committed by this very delivery, though its answer was lost. */
  | { readonly kind: 'committed' }
  | Extract<ClaimDecision, { kind: 'duplicate' | 'conflict' | 'unreadable' | 'busy' | 'waiting' }>;

/**
 * Decides inside the transaction that will also hold the effect (protocol 2). A failed record is no obstacle there; a running one is of a worker in
 * lease mode, as there may be while a deployment goes over to an inbox, and its lease counts.
 */
export function decideInbox(current: Stored<DedupRecord> | undefined, claim: Claim): InboxDecision {
  if (!current) return { kind: 'run', write: { ...running(claim, undefined, 1), state: 'done' } };
  const { record, writtenAtMs, nowMs } = current;
  const found = formatFault(record);
  if (found !== undefined) return { kind: 'unreadable', found };
  if (nowMs >= writtenAtMs + record.ttlMs) return { kind: 'run', write: { ...running(claim, leftBy(record), 1), state: 'done' } };
  if (isReplaced(record, claim)) return { kind: 'duplicate', record };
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
  /** Written before the run, so that one which takes its process down is counted too. */
  | { readonly kind: 'count'; readonly write: DedupRecord }
  | Exclude<InboxDecision, { kind: 'run' }>
  | Extract<ClaimDecision, { kind: 'exhausted' }>;

/**
 * What is written of a run of an inbox that is not done: 1 as it begins, since its copies wait for it then and are no attempts. At its end, which frees the
 * key: why it failed, 0 where its message was given up, -1 where it was no run.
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
  // Whether this very delivery was counted, or taken back, is not known where the answer was lost.
  const isCounted = before?.runId === claim.runId;
  const ended = isCounted && before.state === 'running' ? Number(attempt) : 0;
  const change = why ? Number(claim.maxAttempts === 0 && !isCounted) : attempt === 1 ? 1 : ended;
  const state = attempt === 1 ? 'running' : 'failed';
  return { kind: 'count', write: { ...decision.write, state, attempts: Math.max(attempts + change, 0), ...why } };
}

/** Of a life that is over: the revision, and the marks that are to be cleared. */
const leftBy = ({ rev, givenUp, retrying }: DedupRecord): Partial<DedupRecord> => ({
  rev,
  ...(givenUp && { givenUp }),
  ...(retrying && { retrying: null }),
});

/** @param before what the key's life so far leaves to this run */
function running(claim: Claim, before: Partial<DedupRecord> | undefined, attempts: number): DedupRecord {
  const { runId, key, seqRef, messageId, originId, leaseMs, ttlMs, seenAtMs } = claim;
  return {
    v: 1,
    // The writer's clock gives the first revision: the store's would cost each key a round trip, or a script of its own.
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
 * The idempotency key for the handler: the dedup key; or a new one where `redrive --as accept-new` let this message run in place of another, since other
 * services have seen the old key already.
 */
export const effectKeyOf = ({ key, fingerprint, supersedes }: DedupRecord): string =>
  supersedes === null ? key : checkedKey(`${key}~${hash(fingerprint).slice(0, 16)}`, 'the key');

const states: readonly unknown[] = ['running', 'done', 'failed'];
const wholeFields = ['rev', 'attempts', 'leaseMs', 'ttlMs'] as const;
const textFields = ['runId', 'key', 'fingerprint'] as const;
const unfit = 'format 1 with missing fields';

/** What is stored may have been written by another version, or by something else altogether. */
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

/** The broker gives the same id again, a hop keeps the id of the first publication, and a publisher that tries again gets a new one. */
export function duplicateKind(first: Copy, second: Copy): DuplicateKind {
  if (first.messageId === second.messageId) return 'redelivery';
  return first.originId === second.originId ? 'hop' : 'publisher_retry';
}

/** What tells two messages of one key apart. */
export type Content = Pick<DedupRecord, 'fingerprint'> & {
  /** The fingerprints by which records know it that were written under earlier rules. Computed only where a record has another fingerprint. */
  readonly formerFingerprints?: (() => readonly string[]) | undefined;
};

/** The fingerprint of every message where the key alone decides. No text has this digest. */
export const anyContent = '0'.repeat(64);

const isKnownBy = (stored: string, { fingerprint, formerFingerprints }: Content): boolean =>
  stored === fingerprint || formerFingerprints?.().includes(stored) === true;

/** Whether a message is the one that stands under its key, or another one that was given the same key. */
export const isSameContent = ({ fingerprint: stored }: Pick<DedupRecord, 'fingerprint'>, content: Content): boolean =>
  stored === anyContent || content.fingerprint === anyContent || isKnownBy(stored, content);

/** Whether a message is one that an operator let another one replace. */
export const isReplaced = ({ supersedes }: Pick<DedupRecord, 'supersedes'>, content: Content): boolean =>
  supersedes !== null && supersedes !== anyContent && isKnownBy(supersedes, content);

/**
 * What a message is known by from here on: as its record knows it already, where it does. A decision of an operator names that fingerprint, and so
 * do the effects of a message that runs in place of another one.
 */
export const keptFingerprint = (stored: Partial<DedupRecord> | undefined, content: Content): string =>
  stored?.fingerprint !== undefined && isSameContent({ fingerprint: stored.fingerprint }, content)
    ? stored.fingerprint
    : content.fingerprint;
