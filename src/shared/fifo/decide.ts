import { exponentialBackOff } from '../core/back-off.ts';
import {
  attribute,
  keyHashOf,
  type Message,
  type SequenceRef,
  type StreamSource,
  streamSourceOf,
} from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { restOfWait } from '../core/wait.ts';
import {
  anyContent,
  type Content,
  type DedupRecord,
  isReplaced,
  isSameContent,
} from '../dedup/decide.ts';
import { isSameNumber } from '../dedup/outcomes.ts';
import {
  crashCounts,
  crashesAfterExpiry,
  crashesOf,
  isSuspectAfter,
  phaseOfRun,
  withPhase,
} from '../execution/decide.ts';
import type { BackOff } from '../execution/retry-plan.ts';
import {
  type Cursor,
  cursorOf,
  freshCursor,
  heldByEpoch,
  inEpoch,
  isCut,
  isDiverted,
  originOf,
  type Recent,
  sourceOf,
  startedStampOf,
  withAttemptStarted,
  withHeadSource,
  withoutWait,
} from './cursor.ts';
import { relationToRestore, rewoundTo, withReplacedHead } from './restore/decide-restore.ts';
import type { CursorProgress, StreamPosition } from './store.ts';

/**
 * One attempt to lease a stream: the run, the lease duration, and the sequence number of its
 * delivery (0 for none).
 */
type LeaseRequest = Pick<Cursor, 'runId' | 'leaseMs' | 'by'> & {
  readonly nowMs?: number;
  readonly backOffMs?: BackOff | undefined;
  /** Set if an executor runs the message, and so can isolate it after a crash. */
  readonly maxAttempts?: number;
  /** Set if a blocked stream retries its head: the attempts after which a message blocks. */
  readonly retriesBlockedAfter?: number | undefined;
};

/**
 * An incoming sequence number, with the fields that distinguish its message from another with the
 * same number.
 */
export type Arrival = Pick<SequenceRef, 'epoch' | 'sequence'> & {
  readonly key: string;
  readonly originMs: number | undefined;
  readonly isTombstone: boolean;
  /** Equal to `key`; set if the message is numbered only once. */
  readonly soleKey?: string;
  readonly source?: StreamSource | undefined;
};

export type FifoDecision =
  | { readonly kind: 'process'; readonly write: Cursor; readonly isRewound?: true }
  | { readonly kind: 'old' }
  /**
   * The cursor has passed the message, but it is not a known duplicate, so it is dead-lettered
   * instead of just acked.
   */
  | {
      readonly kind: 'lost';
      readonly reason: 'skipped' | 'sequenceReused' | 'beforeStart' | 'oldEpoch';
      readonly detail: string;
    }
  | { readonly kind: 'early'; readonly delta: number }
  /** Another delivery's run holds the stream, and will check for parked messages when it ends. */
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  /**
   * A copy of this message is running, or guards a run. This one must not be acked: if that process
   * dies, it is the only copy left.
   */
  | { readonly kind: 'own'; readonly retryAfterMs: number }
  /** The message at the head has failed, and its next attempt is not due yet. */
  | { readonly kind: 'backOff'; readonly retryAfterMs: number }
  /** The head message is parked and waiting for a retry. */
  | { readonly kind: 'waiting'; readonly retryAfterMs: number }
  /** `retryAfterMs` is set if the head will be retried without an operator. */
  | { readonly kind: 'blocked'; readonly retryAfterMs?: number }
  | { readonly kind: 'newEpoch'; readonly cursor: Cursor }
  /** The cursor belongs to another publisher's stream of the same name. */
  | { readonly kind: 'otherOrigin' }
  /**
   * After a restore of its publisher, the message cannot run yet, and another message may need its
   * position among the parked messages.
   */
  | { readonly kind: 'aside' }
  /** The consumer's first message with `startAt: 'firstSeen'`. */
  | { readonly kind: 'unstarted' };

/** Where a consumer starts in a stream that it has not seen. */
export type StartAt = number | 'firstSeen';

export function arrivalOf(
  { attributes }: Pick<Message, 'attributes'>,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
): Arrival {
  const key = attributes[attribute.key];
  const originMs = Date.parse(attributes[attribute.originTime] ?? '');
  return {
    epoch,
    sequence: seq,
    key: key === undefined ? '' : keyHashOf(key),
    // A message replaced during its release may follow its tombstone, so the tombstone is
    // remembered, with its predecessor's origin time.
    originMs: Number.isNaN(originMs)
      ? attributes[attribute.tombstone] === 'replaced'
        ? 0
        : undefined
      : originMs,
    isTombstone: attributes[attribute.tombstone] !== undefined,
    source: streamSourceOf({ attributes }),
    ...(key !== undefined && attribute.numberedOnce in attributes && { soleKey: keyHashOf(key) }),
  };
}

/**
 * What a cursor remembers about a completed message.
 * @param existedMs a time at which the subscription existed, if it joins running streams
 */
export function recentOf(
  { sequence, key, originMs: stampedMs, isTombstone }: Arrival,
  publishedMs?: number,
  existedMs?: number,
): Recent | undefined {
  // A publisher that numbers its own messages sets no origin time.
  const originMs = stampedMs ?? (isTombstone ? undefined : publishedMs);
  if (key === '' || originMs === undefined) return undefined;
  const mayPredate = publishedMs !== undefined && existedMs !== undefined && originMs <= existedMs;
  return { seq: sequence, key, originMs, ...(mayPredate && { publishedMs }) };
}

/**
 * Whether a message is another subscription's redriven dead letter, and this consumer has passed
 * its former sequence number, possibly without a dedup record (protocol 6.5). A consumer that has a
 * record of every message leaves the decision to dedup.
 */
export function isRedrivenForOther(
  cursor: Cursor,
  { attributes, subscription }: Pick<Message, 'attributes' | 'subscription'>,
): boolean {
  const former = attributes[attribute.formerSequence];
  if (former === undefined || cursor.unrecorded === undefined) return false;
  const [, epoch, seq, source] = /^(\d+) (\d+) (.+)$/.exec(former) ?? [];
  if (source === undefined || source === subscription) return false;
  const sequence = Number(seq);
  if (Number(epoch) !== cursor.epoch)
    return Number(epoch) === cursor.prevEpoch && sequence <= cursor.prevLast;
  return sequence >= cursor.start && sequence <= cursor.last && !cursor.skipped.includes(sequence);
}

/** 1 s, doubled after each failure, 10 min at most: ten attempts take 511 s. */
export const retryBackOffMs: BackOff = (attempts) =>
  exponentialBackOff(attempts - 1, 1_000, 600_000);

/**
 * The rest of the head's back-off, by the store's clock. It counts from the write that freed the
 * stream; after a crash the lease is the back-off.
 */
function backOffLeftMs(
  current: Stored<Cursor> | undefined,
  backOffMs: BackOff | undefined,
): number {
  if (!current || !backOffMs || current.record.runId !== '' || current.record.attempts === 0)
    return 0;
  return current.writtenAtMs + backOffMs(current.record.attempts) - current.nowMs;
}

const hasWait = ({ wait, last }: Cursor): boolean => wait?.seq === last + 1;

/**
 * The remaining wait of the head message, by the store's clock: negative if overdue, `undefined` if
 * there is no wait.
 */
export const restOfWaitMs = (current: Stored<Cursor> | undefined): number | undefined =>
  current?.record.wait && hasWait(current.record)
    ? restOfWait(current.record.wait, current)
    : undefined;

/**
 * A short back-off is spent in redeliveries. For a longer one the message is parked, and a sweep
 * runs it.
 */
export const isShortBackOff = (retryAfterMs: number): boolean => retryAfterMs <= 10_000;

/** The time remaining on a stream's lease, by the store's clock; 0 if the stream is free. */
export const streamLeaseRemainingMs = (current: Stored<CursorProgress> | undefined): number =>
  current?.record.runId
    ? Math.max(current.writtenAtMs + current.record.leaseMs - current.nowMs, 0)
    : 0;

/**
 * Whether another worker holds a stream, or has written its cursor since this worker started. An
 * older write may come from the process that this worker replaced.
 * @param workerId the prefix of this worker's run and write ids, if it has created any
 */
export function isWrittenByPeer(
  cursor: Stored<CursorProgress>,
  workerId: string | undefined,
  uptimeMs: number,
): boolean {
  const [writer] = String(cursor.record.runId || cursor.record.opId).split('.');
  if (writer === workerId) return false;
  return streamLeaseRemainingMs(cursor) > 0 || cursor.nowMs - cursor.writtenAtMs <= uptimeMs;
}

/** A message that this worker parked at `atMs`, when it was `delta` ahead of a held stream. */
export type Backlog = Pick<StreamPosition, 'epoch' | 'seq'> & {
  readonly delta: number;
  readonly atMs: number;
};

/**
 * The delta of a later message, if the stream was several messages behind within the last second.
 * A wrong guess parks one message needlessly: the read after parking decides what runs.
 */
export function expectedDeltaOf(
  backlog: Backlog | undefined,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
  nowMs: number,
): number | undefined {
  if (backlog?.epoch !== epoch || seq <= backlog.seq) return undefined;
  return backlog.delta > 2 && nowMs - backlog.atMs < 1_000
    ? backlog.delta + seq - backlog.seq
    : undefined;
}

/** The delta of a message that is early in a stream which a run holds; otherwise `undefined`. */
export function deltaBehindRun(
  progress: Stored<CursorProgress>,
  arrival: Arrival,
): number | undefined {
  const current = { ...progress, record: cursorOf(progress.record, 'of the stream') };
  if (current.record.blocked || streamLeaseRemainingMs(current) === 0) return undefined;
  const decision = decideSequence(current, arrival, { runId: '', leaseMs: 0, by: 0 }, 1);
  return decision.kind === 'early' ? decision.delta : undefined;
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

/**
 * Pub/Sub redelivers a nacked message within 600 s. A message whose handler has started counts as
 * missing only long after that.
 */
const longestRetryMs = 1_800_000;

/** Whether the next message has arrived and failed, so a redelivery is expected. */
export const isAwaitingRedelivery = (
  { attempts, started, last }: Cursor,
  waitingMs: number,
): boolean => (attempts > 0 || started > last) && waitingMs < longestRetryMs;

/**
 * Why `resume` cannot run the next message, given that it is not parked.
 * @param hasParked whether other messages of the stream are
 */
export function resumeWarningOf(
  { record: cursor, writtenAtMs, nowMs }: Stored<Cursor>,
  hasParked: boolean,
): string | undefined {
  const next = cursor.last + 1;
  if (isDiverted(cursor)) return undefined;
  if (isAwaitingRedelivery(cursor, nowMs - writtenAtMs))
    return `Sequence number ${next} did not run, because only Pub/Sub has it. Pub/Sub redelivers it within 10 minutes of its failure; its attempts now count from 0.`;
  const isAwaited = isAwaitingRedelivery(cursor, 0) || (hasParked && !cursor.blocked);
  return isAwaited
    ? `Sequence number ${next} did not run, because it is missing. The status of the stream says why.`
    : undefined;
}

/** How long the head message has been running or failing. A stored wait does not count. */
export function triedMs(current: Stored<Cursor>): number {
  const { record, nowMs } = current;
  const restMs = restOfWaitMs(current);
  if (restMs !== undefined) return Math.max(-restMs, 0);
  return record.tried?.seq === record.last + 1 ? Math.max(nowMs - record.tried.sinceMs, 0) : 0;
}

/**
 * Decides what to do with a message by delta = sequence number − last: 1 is the head and is
 * processed, above 1 is early, and below 1 is old (protocol 4.2). A message of another epoch has no
 * delta, because the publisher's counter was recreated.
 *
 * @param current the cursor, with `writtenAtMs` and `nowMs` from a single read of the store's clock
 * @throws RECORD_UNREADABLE
 */
export function decideSequence(
  current: Stored<Cursor> | undefined,
  arrival: Arrival,
  taking: LeaseRequest,
  startAt: StartAt,
): FifoDecision {
  if (!current && startAt === 'firstSeen') return { kind: 'unstarted' };
  const cursor = current
    ? cursorOf(current.record, 'of the stream')
    : freshCursor(arrival.epoch, Number(startAt));
  const { source } = arrival;
  // Protection: a stream is ordered per origin.
  if (source && (originOf(cursor) ?? source.origin) !== source.origin)
    return { kind: 'otherOrigin' };
  const relation =
    source && !continuesFrom(cursor, arrival) && relationToRestore(cursor, { ...arrival, source });
  if (relation === 'rolledBack')
    return arrival.isTombstone
      ? { kind: 'old' }
      : {
          kind: 'lost',
          reason: 'sequenceReused',
          detail: `a restore of the publisher's database rolled number ${arrival.sequence} back`,
        };
  if (relation && source && current) {
    const isBlocked = cursor.blocked?.reason === 'attempts' && !isDiverted(cursor);
    if (relation === 'later' || isBlocked || streamLeaseRemainingMs(current) > 0)
      return { kind: 'aside' };
    const record = rewoundTo(cursor, { ...arrival, source });
    const decision = decideHead({ ...current, record }, record, arrival, taking);
    return decision.kind === 'process' ? { ...decision, isRewound: true } : decision;
  }
  if (arrival.epoch > cursor.epoch) return { kind: 'newEpoch', cursor };
  if (arrival.epoch < cursor.epoch) return decideOldEpoch(cursor, arrival);
  const delta = arrival.sequence - cursor.last;
  // Protection: a message behind the cursor does not run again.
  if (delta < 1) return decideOld(cursor, arrival);
  // A block caused by a new epoch still lets the remaining messages of the old epoch run.
  if (cursor.blocked?.reason === 'attempts' && !isDiverted(cursor))
    return current && delta === 1
      ? decideBlockedHead(current, cursor, arrival, taking)
      : { kind: 'blocked' };
  // Protection: a message waits for the one before it in its stream.
  if (delta > 1) return { kind: 'early', delta };
  return decideHead(current, cursor, arrival, taking);
}

/** A quarter of the time for which the stream has been blocked, from 1 to 10 minutes. */
export const blockedRetryMs = (blockedForMs: number): number =>
  Math.min(Math.max(Math.ceil(blockedForMs / 4), 60_000), 600_000);

/** With `onPoison: 'retry'`, gives the head one more attempt. The stream stays blocked meanwhile. */
function decideBlockedHead(
  current: Stored<Cursor>,
  cursor: Cursor,
  arrival: Arrival,
  taking: LeaseRequest,
): FifoDecision {
  const { retriesBlockedAfter: limit } = taking;
  const { writtenAtMs, nowMs } = current;
  // Only an operator can say which side of a restore is right.
  if (limit === undefined || !cursor.blocked || cursor.blocked.isRestore)
    return { kind: 'blocked' };
  const retryAfterMs = Math.max(
    writtenAtMs + blockedRetryMs(writtenAtMs - cursor.blocked.sinceMs) - nowMs,
    streamLeaseRemainingMs(current),
    restOfWaitMs(current) ?? 0,
  );
  // Protection: a blocked stream retries slowly.
  if (retryAfterMs > 0) return { kind: 'blocked', retryAfterMs };
  const attempts = Math.min(cursor.attempts, Math.max(limit - 1, 0));
  return decideHead(current, { ...cursor, attempts }, arrival, { ...taking, backOffMs: undefined });
}

/** Whether a message names the cursor's last message as its predecessor, as nearly all do. */
function continuesFrom(cursor: Cursor, { epoch, sequence, source }: Arrival): boolean {
  const known = sourceOf(cursor);
  if (!known) return true;
  if (startedStampOf(cursor) !== undefined) return false;
  const isNext = epoch === known.epoch && sequence === known.seq + 1;
  return isNext && source?.previous === known.stamp && !known.restore;
}

/**
 * Whether a run may continue with a message without a new decision: the message has the same
 * origin as the message before it, and names no other predecessor.
 */
export const follows = (before: Arrival, { source }: Arrival): boolean =>
  !source ||
  (before.source?.origin === source.origin &&
    (source.previous ?? before.source.stamp) === before.source.stamp);

/** Decides on the message that the cursor handles next. */
function decideHead(
  current: Stored<Cursor> | undefined,
  cursor: Cursor,
  arrival: Arrival,
  taking: LeaseRequest,
): FifoDecision {
  const retryAfterMs = streamLeaseRemainingMs(current);
  const running = startedStampOf(cursor);
  const isRival = arrival.source && running !== undefined && running !== arrival.source.stamp;
  // The run that holds the stream may park its own message at this position.
  if (retryAfterMs > 0 && isRival && running > (cursor.source?.stamp ?? 0))
    return { kind: 'aside' };
  // Protection: a stream is held until its lease expires.
  if (retryAfterMs > 0) return { kind: cursor.by === taking.by ? 'own' : 'busy', retryAfterMs };
  const { nowMs, backOffMs, maxAttempts, retriesBlockedAfter: _, ...holder } = taking;
  const hasCrashed = cursor.runId !== '' && cursor.started === arrival.sequence;
  const outlived = Number(
    hasCrashed && crashCounts(phaseOfRun(cursor), cursor.attempts + 1, maxAttempts ?? 0),
  );
  const crashes = maxAttempts === undefined ? 0 : crashesOfHead(cursor);
  const restMs = restOfWaitMs(current);
  // Protection: a parked message waits for its retry.
  if (restMs !== undefined && restMs > 0) return { kind: 'waiting', retryAfterMs: restMs };
  const leftMs = restMs === undefined ? backOffLeftMs(current, backOffMs) : 0;
  // Protection: an attempt waits for its back-off.
  if (leftMs > 0) return { kind: 'backOff', retryAfterMs: leftMs };
  const begun =
    nowMs === undefined
      ? { started: arrival.sequence }
      : withAttemptStarted(afterWait(cursor, nowMs), nowMs, arrival.soleKey);
  // Protection: a crash counts as an attempt in a stream.
  const write = {
    ...withHeadSource(isRival ? withReplacedHead(cursor) : cursor, arrival.source),
    rev: cursor.rev + 1,
    ...holder,
    ...begun,
    ...withoutWait(cursor),
    attempts: cursor.attempts + outlived,
  };
  const phase = isSuspectAfter(crashes) ? 'suspect' : undefined;
  return {
    kind: 'process',
    write: { ...write, ...withPhase(cursor, holder.runId, phase, crashes) },
  };
}

/** The crashes of the next message, in a stream that is free or whose lease has expired. */
function crashesOfHead(cursor: Cursor): number {
  if (cursor.started !== cursor.last + 1) return 0;
  return cursor.runId === '' ? crashesOf(cursor) : crashesAfterExpiry(cursor);
}

/**
 * After a wait, the attempt time restarts. It never decreases, because fencing tokens derive from
 * it.
 */
const afterWait = (cursor: Cursor, nowMs: number): Cursor =>
  cursor.tried && hasWait(cursor)
    ? { ...cursor, tried: { ...cursor.tried, sinceMs: Math.max(cursor.tried.sinceMs, nowMs) } }
    : cursor;

/**
 * Decides whether a message behind the cursor is a duplicate or was never handled (protocol 4.2,
 * 4.8).
 */
function decideOld(
  cursor: Cursor,
  { sequence, key, originMs, isTombstone, source }: Arrival,
): FifoDecision {
  const { start, skipped, recent } = cursor;
  if (isTombstone) return { kind: 'old' };
  const lost = (
    reason: 'skipped' | 'sequenceReused' | 'beforeStart',
    detail: string,
  ): FifoDecision => ({ kind: 'lost', reason, detail });
  if (sequence < start)
    return lost('beforeStart', `number ${sequence} is below ${start}, where this consumer started`);
  // Protection: a skipped message that arrives later is not a duplicate.
  if (skipped.includes(sequence))
    return lost('skipped', `number ${sequence} was passed over without its message`);
  const done = recent.find(({ seq }) => seq === sequence);
  if (!done && source && isCut(cursor, source.stamp))
    return lost(
      'sequenceReused',
      `after a restore, the stream passed number ${sequence} without this message`,
    );
  const [oldest] = recent;
  if (key === '' || !oldest || done?.key === key) return { kind: 'old' };
  if (!done && (originMs === undefined || originMs <= oldest.originMs)) return { kind: 'old' };
  return lost('sequenceReused', `number ${sequence} is done, and not by this message`);
}

function decideOldEpoch({ epoch, prevEpoch, prevLast }: Cursor, arrival: Arrival): FifoDecision {
  const isDone =
    arrival.isTombstone || (arrival.epoch === prevEpoch && arrival.sequence <= prevLast);
  if (isDone) return { kind: 'old' };
  return {
    kind: 'lost',
    reason: 'oldEpoch',
    detail: `number ${arrival.sequence} is of epoch ${arrival.epoch}, and epoch ${epoch} has begun`,
  };
}

/**
 * Decides whether a message of a newer epoch blocks the stream for an operator, or moves the cursor
 * to that epoch.
 * @returns `undefined` if the stream is held or already blocked; the message is then parked
 */
export function decideNewEpoch(
  current: Stored<Cursor>,
  { epoch, sequence }: Pick<Arrival, 'epoch' | 'sequence'>,
  rules: {
    readonly writeId: string;
    readonly follows: boolean;
    readonly startAt: StartAt;
    readonly nowMs: number;
    /** Set if the stream will continue in the newer epoch by itself. */
    readonly untilMs?: number | undefined;
  },
): Cursor | undefined {
  const cursor = cursorOf(current.record, 'of the stream');
  if (streamLeaseRemainingMs(current) > 0 || cursor.blocked) return undefined;
  if (rules.follows)
    return inEpoch(cursor, rules.writeId, epoch, rules.startAt === 'firstSeen' ? sequence : 1);
  const { writeId, nowMs: sinceMs, untilMs } = rules;
  return heldByEpoch(cursor, writeId, {
    epoch,
    seq: sequence,
    sinceMs,
    ...(untilMs && { untilMs }),
  });
}

/**
 * Whether a waiting sequence number was assigned to two messages. A tombstone does not count as a
 * second message.
 */
export const isReused = (waiting: Arrival, { key, isTombstone }: Arrival): boolean =>
  !isTombstone && waiting.key !== '' && key !== '' && waiting.key !== key;

/** Whether two messages with one position come from two origins, or from both sides of a restore. */
export const haveOtherSources = ({ source: one }: Arrival, { source: other }: Arrival): boolean =>
  one !== undefined &&
  other !== undefined &&
  (one.origin !== other.origin || one.stamp !== other.stamp);

/** The part of a fingerprint that a cursor keeps (**wire**). */
export const shortFingerprintOf = (fingerprint: string): string => fingerprint.slice(0, 12);

/**
 * Compares a message behind the cursor with the message that the cursor remembers for its sequence
 * number.
 */
export function compareWithRecent(
  { epoch, recent }: Cursor,
  position: Pick<StreamPosition, 'epoch' | 'seq'>,
  content: Content,
): 'same' | 'different' | 'unknown' {
  if (content.fingerprint === anyContent) return 'same';
  const known =
    position.epoch === epoch ? recent.find(({ seq }) => seq === position.seq)?.content : undefined;
  if (known === undefined) return 'unknown';
  const isKnown = (fingerprint: string) => fingerprint.startsWith(known);
  return isKnown(content.fingerprint) ||
    isKnown(anyContent) ||
    content.formerFingerprints?.().some(isKnown)
    ? 'same'
    : 'different';
}

/**
 * Whether a message behind the cursor reuses its sequence number and key for other data. A message
 * that an operator has accepted does not.
 */
export function isConflictBehind(
  byCursor: 'different' | 'unknown',
  record: DedupRecord | undefined,
  message: Content & Partial<Pick<DedupRecord, 'seqRef'>>,
): boolean {
  if (!record) return byCursor === 'different';
  if (isSameContent(record, message) || isReplaced(record, message)) return false;
  return byCursor === 'different' || isSameNumber(record.seqRef, message.seqRef ?? null);
}

/**
 * The retry delay for a nacked early message. It grows with the distance from the head, up to one
 * second.
 */
export const earlyRetryMs = (delta: number): number => Math.min(100 * (delta - 1), 1_000);

type GapTimes = { readonly gapTimeoutMs: number; readonly sweepAfterMs: number };

/** The latest of the instants `first`, 2 × `first`, 4 × `first`, … that a gap has reached. */
function doubledMs(waitingMs: number, { gapTimeoutMs, sweepAfterMs }: GapTimes): number {
  const firstMs = Math.max(gapTimeoutMs, sweepAfterMs);
  return exponentialBackOff(Math.floor(Math.log2(Math.max(waitingMs, 1) / firstMs)), firstMs);
}

/**
 * Whether to republish a missing message now. The intervals double, because the message may be
 * behind a backlog that a copy every minute to all subscriptions would make worse. Each window
 * covers two sweeps, in case the first fails.
 */
export const isDueAgain = (waitingMs: number, times: GapTimes): boolean =>
  waitingMs - doubledMs(waitingMs, times) < 2 * times.sweepAfterMs;

/** Sweeps check a waiting stream at least this often. */
export const longestGapBackOffMs = 900_000;

/** When a sweep next checks a gap: at the instants of `isDueAgain`. */
export function gapBackOffMs(waitingMs: number, times: GapTimes): number {
  if (isDueAgain(waitingMs + times.sweepAfterMs, times)) return times.sweepAfterMs;
  return Math.min(2 * doubledMs(waitingMs, times) - waitingMs, longestGapBackOffMs);
}
