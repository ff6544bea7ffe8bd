import type { CounterRow, RunningRow } from '../../shared/backends/store/inspection.ts';
import { type Diagnosis, stateOfCause } from '../../shared/core/diagnosis.ts';
import { dueOf } from '../../shared/core/due.ts';
import { attempted } from '../../shared/core/errors.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { QueueState, Stored } from '../../shared/core/ports.ts';
import { type DedupRecord, reopeningOf } from '../../shared/dedup/decide.ts';
import { isGivenUp, lastFailureOf } from '../../shared/dedup/record.ts';
import { redeliveryMs, retryAtOf } from '../../shared/dedup/retrying.ts';
import { becameDeadLetter, isActive } from '../../shared/delay/decide.ts';
import { hasTask } from '../../shared/delay/ledger.ts';
import { retryNowRefusalOf } from '../../shared/failures/retries/decide-now.ts';
import {
  type Blocked,
  type Cursor,
  failedPublishOf,
  originOf,
  triedOf,
} from '../../shared/fifo/cursor.ts';
import { restOfWaitMs, streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import { isAwaitingRedelivery, streamRetryAtMs, triedMs } from '../../shared/fifo/decide-state.ts';
import { lateUntilMs } from '../../shared/fifo/gaps/decide-missing.ts';
import { missingMs } from '../../shared/fifo/gaps/gaps.ts';
import type { Parked } from '../../shared/fifo/store.ts';
import { isCounterOf, relayBackoffMs } from '../../shared/outbox/decide.ts';
import { withBacklog } from './decide-backlog.ts';
import { divertedOf } from './decide-diversion.ts';
import { isPublishedAgain, ofEnded } from './decide-ended.ts';
import { withPauses } from './decide-paused.ts';
import { predatedOf } from './decide-predated.ts';
import { withReplay } from './decide-replaying.ts';
import { withUnhandled } from './decide-stream-letters.ts';
import { described, type Finding, lettersUnread, parkedUnread } from './describe.ts';
import type {
  DelayFacts,
  EntryFacts,
  Facts,
  LetterFacts,
  Limits,
  MessageFacts,
  OrderingQueueFacts,
  ParkedFacts,
  StreamFacts,
} from './facts.ts';

/** How long a message may be past its due time, or a lease expired, before that is a problem. */
export const graceMs = 60_000;
/** A sweep runs every minute. */
const sweepLateMs = 120_000;
/** Without a stream a run holds up no other message, so it may take longer than the gap timeout. */
const longRunMs = 600_000;
/**
 * A missing message is given up for lost after this many gap timeouts: by default, longer than any
 * back-off of Pub/Sub.
 */
const gapTimeoutsUntilLost = 3;

/**
 * Says why a message, a stream or a queue is waiting, and which action is safe. Every tool takes
 * its judgement from here.
 */
export function diagnose(facts: Facts): Diagnosis {
  if (facts.of === 'queue') return described(ofQueue(facts.queue, facts.state));
  const corrected = (finding: Finding, limits: Limits | undefined) =>
    withBacklog(withPauses(finding, facts), facts.backlog ?? [], limits);
  if (facts.of === 'message') return described(corrected(ofMessage(facts), facts.stream?.limits));
  const unread = [facts.isParkedUnread && parkedUnread, facts.areLettersUnread && lettersUnread];
  const notChecked = unread.flatMap((one) => one || []);
  const finding = {
    ...ofStream(facts),
    furtherOrigins: facts.furtherOrigins,
    areLettersUnread: facts.areLettersUnread,
    notChecked: notChecked.length > 0 ? notChecked : undefined,
  };
  return described({ ...withUnhandled(corrected(finding, facts.limits), facts), key: facts.key });
}

/**
 * The sequence number that a consumer handles next. A consumer that starts at the first message
 * that it sees has no cursor until it has waited for more.
 */
export function nextOf({
  cursor,
  counter,
  lowest,
  limits,
}: StreamFacts): Pick<Parked, 'epoch' | 'seq'> {
  if (cursor) return { epoch: cursor.record.epoch, seq: cursor.record.last + 1 };
  if (lowest?.reason === 'start') return { epoch: lowest.epoch, seq: lowest.seq };
  return {
    epoch: lowest?.epoch ?? counter?.epoch ?? 0,
    seq: Math.min(limits.startAt, lowest?.seq ?? Number.POSITIVE_INFINITY),
  };
}

/**
 * Whether this database numbers the messages that the consumer waits for. Only then are its outbox
 * and its delayed messages the publisher's.
 */
export function seesPublisher(facts: StreamFacts): boolean {
  const { cursor, counter, lowest } = facts;
  const { epoch } = nextOf(facts);
  const origin =
    (cursor && originOf(cursor.record)) ??
    (lowest?.epoch === epoch ? lowest.source?.origin : undefined);
  return counter !== undefined && isCounterRowOf(counter, epoch, origin);
}

/** `isCounterOf` for a counter as the inspection returns it. */
export const isCounterRowOf = (
  counter: Pick<CounterRow, 'epoch' | 'origin'>,
  epoch: number,
  origin: string | undefined,
): boolean => {
  const source = counter.origin && { origin: counter.origin, next: 0, stamp: 0 };
  return isCounterOf({ epoch: counter.epoch, ...(source && { source }) }, epoch, origin);
};

/** Whether a consumer has passed a sequence number, and how. */
export function passedBy(
  cursor: Cursor,
  place: Omit<SequenceRef, 'stream'>,
): 'done' | 'skipped' | undefined {
  const { epoch, last, start, skipped, prevEpoch, prevLast } = cursor;
  if (place.epoch === prevEpoch && place.epoch < epoch)
    return place.sequence <= prevLast ? 'done' : 'skipped';
  if (place.epoch !== epoch || place.sequence > last) return undefined;
  return place.sequence < start || skipped.includes(place.sequence) ? 'skipped' : 'done';
}

const unseen = { isPublisherUnseen: true } as const;

const levelIf = (isProblem: boolean): Finding['level'] => (isProblem ? 'problem' : 'waiting');

/**
 * A crash records no error, and each takeover starts a fresh lease, so no single attempt of a crash
 * loop looks overdue.
 */
const isCrashLoop = ({ cursor, limits }: StreamFacts, { cause }: Finding): boolean =>
  (cause === 'running' || cause === 'process-died') &&
  cursor !== undefined &&
  cursor.record.attempts > 1 &&
  triedMs(cursor) >= limits.gapTimeoutMs;

function ofStream(facts: StreamFacts): Finding {
  const { cursor, counter, lowest, aside, letter, nowMs } = facts;
  if (aside) return ofAside(facts, aside);
  const { epoch, seq } = nextOf(facts);
  const head = lowest?.epoch === epoch && lowest.seq === seq ? lowest : undefined;
  const begun = cursor && withPublishFailure(ofCursor(facts, cursor, head), cursor);
  if (begun && isCrashLoop(facts, begun))
    return { sequence: seq, epoch, ...begun, level: 'problem' };
  if (begun) return { sequence: seq, epoch, ...begun };
  const hasHandledNone = !cursor || cursor.record.last < cursor.record.start;
  const mayBeRenamed = hasHandledNone && head?.reason === 'epoch' && head.source?.retentionDays;
  if (mayBeRenamed && !isUnswept(head, nowMs))
    return {
      sequence: seq,
      epoch,
      cause: 'epoch-ending',
      level: 'waiting',
      sinceMs: head.parkedAtMs,
    };
  if (head) return { sequence: seq, epoch, ...ofParkedHead(head, nowMs) };
  const isSeen = seesPublisher(facts);
  const isAssigned = lowest !== undefined || (isSeen && (counter?.next ?? 0) > seq);
  if (cursor && !isAssigned)
    return { cause: 'done', level: 'ok', isStream: true, ...(!isSeen && unseen) };
  // A later message with a number that the counter has not reached shows that it was restored.
  const isRolledBack = lowest !== undefined && !facts.entry && (counter?.next ?? 0) <= seq;

  const absent =
    letter && letter.state !== 'closed'
      ? ofLetter(letter, nowMs)
      : isSeen && !isRolledBack
        ? ofAbsentHead(facts)
        : ofUnseenHead(facts, epoch, seq);
  if (!absent) return { cause: 'unknown', level: 'ok', isStream: true };
  const hasNewerEpoch = cursor?.record.blocked?.untilMs !== undefined;
  const wasTried =
    cursor !== undefined && hasBegun(cursor.record) && triedOf(cursor.record) !== undefined;
  return withReplay({ sequence: seq, epoch, ...absent, hasNewerEpoch, wasTried }, facts);
}

/**
 * The next message has been delivered, or the stream is stopped. A run that holds the stream counts
 * first.
 */
function ofCursor(
  facts: StreamFacts,
  cursor: Stored<Cursor>,
  head: StreamFacts['lowest'],
): Finding | undefined {
  const { run, limits, nowMs } = facts;
  const { blocked, attempts, last, runId, leaseMs, started } = cursor.record;
  const tried = triedOf(cursor.record);
  const failure = tried?.failure ?? (run && lastFailureOf(run.record));
  // Protection: a diagnosis detects a run that holds its stream.
  if (streamLeaseRemainingMs(cursor) > 0) {
    // A stored cursor may lack the time at which a later attempt began.
    const sinceMs =
      (started > last && (tried?.attemptAtMs ?? (attempts === 0 && tried?.sinceMs))) ||
      cursor.writtenAtMs;
    return ofLiveRun(
      {
        sinceMs,
        attempts: attempts + 1,
        failure: attempts > 0 ? failure : undefined,
        process: run?.record.process,
      },
      nowMs - sinceMs >= limits.gapTimeoutMs,
    );
  }
  if (blocked?.lane !== undefined) {
    const { seq: sequence, sinceMs, lane, failure } = blocked;
    return {
      cause: 'diverted',
      level: 'problem',
      action: 'retry',
      sequence,
      sinceMs,
      lane,
      failure,
    };
  }
  if (blocked?.isRestore)
    return {
      cause: 'publisher-restored',
      level: 'problem',
      action: 'confirm-restore',
      otherActions: ['retry'],
      sinceMs: blocked.sinceMs,
    };
  if (blocked?.reason === 'attempts')
    return {
      cause: 'attempts-exhausted',
      level: 'problem',
      action: 'retry',
      otherActions: ['skip'],
      sinceMs: blocked.sinceMs,
      attempts,
      failure: blocked.failure ?? failure,
    };
  const restMs = restOfWaitMs(cursor);
  const isRetried =
    restMs !== undefined ||
    isAwaitingRedelivery(cursor.record, head ? 0 : nowMs - cursor.writtenAtMs);
  if (blocked && !head && !isRetried) return ofNewEpoch(facts, cursor, blocked);
  // Only a parked message can be run by a command; any other is still with Pub/Sub.
  const action = head && 'retry';
  if (runId !== '' && started > last && isRetried)
    return { ...ofDeadRun(cursor.writtenAtMs + leaseMs, nowMs), attempts: attempts + 1, action };
  const dueAtMs = streamRetryAtMs(cursor);
  if (!isRetried || dueAtMs === undefined) return undefined;
  const isStalled =
    nowMs - Math.max(dueAtMs, head?.dueAtMs ?? 0) >= (head ? sweepLateMs : redeliveryMs);
  // A last attempt is not counted if its dead letter could not be published.
  const failures = Math.max(attempts, tried?.failure ? 1 : 0);
  const sinceMs = tried?.sinceMs ?? cursor.writtenAtMs;
  return ofRetry(
    { attempts: failures, failure, dueAtMs, isStalled, action, sinceMs },
    failures > 0,
  );
}

/** Names the toolkit's own failed publish, where the cursor alone would point to the handler. */
function withPublishFailure(
  finding: Finding | undefined,
  cursor: Stored<Cursor>,
): Finding | undefined {
  const failed = failedPublishOf(cursor.record);
  if (!failed) return finding;
  const unpublished = { ...failed, seq: cursor.record.last + 1 };
  if (finding?.cause === 'diverted') return { ...finding, unpublished };
  const explains = !finding || ['running', 'retrying'].includes(stateOfCause[finding.cause]);
  if (!explains) return finding;
  return {
    cause: 'publish-failed',
    level: 'problem',
    sinceMs: failed.sinceMs,
    dueAtMs: finding?.dueAtMs,
    failure: failed.failure,
    unpublished,
  };
}

/** @returns `undefined` if the stream will follow by itself, and its old epoch holds it up */
function ofNewEpoch(
  { counter, lowest, limits, nowMs }: StreamFacts,
  { record, writtenAtMs }: Stored<Cursor>,
  { seq: sequence, epoch, sinceMs, untilMs }: Blocked,
): Finding | undefined {
  const about = { sequence, epoch, sinceMs };
  if (untilMs === undefined)
    return {
      ...about,
      cause: 'new-epoch',
      level: 'problem',
      action: 'reset',
      mayBeOtherOrigin: counter?.epoch !== epoch,
    };
  if (lowest?.epoch === record.epoch || hasBegun(record)) return undefined;
  if (lowest && isUnswept(lowest, nowMs)) return { ...about, ...ofUnswept(lowest) };
  const isStalled = nowMs - Math.max(untilMs, writtenAtMs) >= limits.gapTimeoutMs + sweepLateMs;
  // A reset would make the rest of the old epoch dead letters.
  return {
    ...about,
    cause: 'epoch-ending',
    level: levelIf(isStalled),
    dueAtMs: untilMs,
    isStalled,
  };
}

/** Whether the next message has been delivered before. */
const hasBegun = ({ attempts, started, last }: Cursor): boolean => attempts > 0 || started > last;

const isUnswept = ({ dueAtMs }: ParkedFacts, nowMs: number): boolean =>
  nowMs - dueAtMs >= sweepLateMs;

const ofUnswept = ({ dueAtMs }: ParkedFacts): Finding => ({
  cause: 'not-swept',
  level: 'problem',
  dueAtMs,
});

/** These messages have no position until the first message after the restore runs. */
function ofAside(
  { limits, nowMs }: StreamFacts,
  aside: NonNullable<StreamFacts['aside']>,
): Finding {
  const sinceMs = aside.parkedAtMs;
  const isStalled = isUnswept(aside, nowMs);
  const lateMs = aside.source?.late?.untilMs ?? 0;
  const level = levelIf(isStalled || nowMs - Math.max(sinceMs, lateMs) >= limits.gapTimeoutMs);
  const dueAtMs = lateMs > nowMs ? lateMs : undefined;
  return { cause: 'set-aside', level, sinceMs, dueAtMs, isStalled, aside };
}

/** A message that has failed stays a problem while its next attempt runs. */
const ofLiveRun = ({ process: processName, ...run }: Partial<Finding>, isHung: boolean): Finding =>
  isHung
    ? { ...run, process: processName, cause: 'handler-hung', level: 'problem', action: 'restart' }
    : { ...run, cause: 'running', level: run.failure ? 'problem' : 'ok' };

const ofDeadRun = (leaseEndedAtMs: number, nowMs: number): Finding => ({
  cause: 'process-died',
  level: levelIf(nowMs - leaseEndedAtMs >= graceMs),
  sinceMs: leaseEndedAtMs,
});

const ofRetry = (retry: Partial<Finding>, hasFailed: boolean): Finding =>
  hasFailed
    ? { ...retry, cause: 'handler-failed', level: 'problem' }
    : {
        ...retry,
        cause: 'retry-requested',
        level: levelIf(retry.isStalled === true),
        failure: undefined,
      };

function ofParkedHead({ parkedAtMs: sinceMs, dueAtMs }: ParkedFacts, nowMs: number): Finding {
  const isSwept = nowMs - dueAtMs < sweepLateMs;
  return {
    cause: isSwept ? 'parked' : 'not-swept',
    level: levelIf(!isSwept),
    action: 'retry',
    sinceMs,
    dueAtMs,
  };
}

/**
 * The next message has a sequence number, and has not been delivered.
 * @returns `undefined` if the stream may be another consumer's
 */
function ofAbsentHead(facts: StreamFacts): Finding | undefined {
  const { cursor, lowest, entry, delay, resentAtMs = 0, limits, nowMs } = facts;
  const skip = { action: 'skip' } as const;
  const early = ofPublisher(facts);
  if (early?.cause === 'refused-by-topic') return { ...early, ...((cursor || lowest) && skip) };
  if (early && early.cause !== 'cancelled' && early.cause !== 'dead-letter') return early;
  if (!cursor && !lowest) return undefined;
  const sentAtMs = Math.max(
    entry?.writtenAtMs ?? 0,
    delay?.writtenAtMs ?? 0,
    (!delay && entry && delayEndOf(entry)) || 0,
    resentAtMs,
    facts.resumedAtMs ?? 0,
  );
  // Only the arrival of a later message distinguishes a lost message from a backlog.
  if (!lowest)
    return {
      cause: 'undelivered',
      level: 'waiting',
      sinceMs: Math.max(sentAtMs, cursor?.writtenAtMs ?? 0),
    };
  const waitedMs = Math.min(missingMs(cursor, nowMs - lowest.parkedAtMs), nowMs - sentAtMs);
  const sinceMs = nowMs - waitedMs;
  // While the consumer does not run, its messages wait in Pub/Sub.
  if (isUnswept(lowest, nowMs)) return { ...ofUnswept(lowest), sinceMs };
  if (waitedMs < limits.gapTimeoutMs) return { cause: 'undelivered', level: 'waiting', sinceMs };
  if (early) return { ...early, level: 'problem', sinceMs, ...skip };
  const wasDelivered = cursor !== undefined && hasBegun(cursor.record);
  const isRepublished = entry?.keepBody === true;
  const mayBeDelayed = facts.isDelayUnknown || isForwarded(facts);
  // Protection: skip is not offered for a late message.
  const isLost =
    !isRepublished && !mayBeDelayed && waitedMs >= gapTimeoutsUntilLost * limits.gapTimeoutMs;
  const cause = entry || wasDelivered ? 'not-delivered' : 'never-published';
  // A message that is a dead letter can still be retried.
  const maySkip = isLost && !facts.areLettersUnread;
  return { cause, level: 'problem', sinceMs, isRepublished, mayBeDelayed, ...(maySkip && skip) };
}

/**
 * The next message has not been delivered, and only later messages tell anything about it. Nothing
 * here can prove that it is lost, so skip is never offered.
 * @returns `undefined` if no message of the stream has arrived
 */
function ofUnseenHead(facts: StreamFacts, epoch: number, seq: number): Finding | undefined {
  const { cursor, lowest, filter, resentAtMs = 0, limits, nowMs } = facts;
  if (!lowest) return undefined;
  const wasDelivered = cursor !== undefined && hasBegun(cursor.record);
  const lateMs = lowest.epoch === epoch && !wasDelivered ? lateUntilMs(lowest.source, seq) : 0;
  if (lateMs > nowMs)
    return { ...unseen, cause: 'announced-delay', level: 'waiting', dueAtMs: lateMs };
  const waitedMs = Math.min(
    missingMs(cursor, nowMs - lowest.parkedAtMs),
    nowMs - Math.max(lateMs, resentAtMs, facts.resumedAtMs ?? 0),
  );
  const about = { ...unseen, sinceMs: nowMs - waitedMs };
  if (isUnswept(lowest, nowMs)) return { ...about, ...ofUnswept(lowest) };
  if (waitedMs < limits.gapTimeoutMs) return { ...about, cause: 'undelivered', level: 'waiting' };
  if (wasDelivered) return { ...about, cause: 'not-delivered', level: 'problem' };
  return filter
    ? { ...about, cause: 'filtered', level: 'problem', filter }
    : { ...about, cause: 'publisher-unseen', level: 'problem' };
}

/**
 * Whether the next message was published to another topic than its consumer's. A delay function
 * between the two may hold it without a trace.
 */
function isForwarded({ entry, counter, consumerTopics = [] }: StreamFacts): boolean {
  const topic = entry?.topic ?? counter?.topic;
  if (!topic || consumerTopics.length === 0) return false;
  return consumerTopics.every((own) => own !== '' && shortName(own) !== shortName(topic));
}

/** Whether the message of an open dead letter is under way again: in its retry, as a copy, or in a replay. */
function runsAgain(letter: LetterFacts, run: Stored<DedupRecord> | undefined): boolean {
  if (!run || isGivenUp(run.record)) return false;
  const { record, writtenAtMs, nowMs } = run;
  if (letter.state === 'retrying') return record.state === 'running';
  if (letter.reason === 'conflict' || record.state === 'done') return false;
  if (record.state === 'running' && writtenAtMs + record.leaseMs > nowMs) return true;
  // The message was handled after its failure, and a replay has reopened its key since.
  const reopening = reopeningOf(record);
  return Boolean(reopening?.wasDone) && letter.deadAtMs < (reopening?.atMs ?? 0);
}

const ofEndedOrAgain: typeof ofEnded = (facts, passed) =>
  (isPublishedAgain(facts) && ofPublisher(facts)) || ofEnded(facts, passed);

/** The consumer's records take precedence over the publisher's. */
function ofMessage(facts: MessageFacts): Finding {
  const { place, cursor, run, letter, parked, stream, coveringReplay: replay, nowMs } = facts;
  const passed = place && cursor && passedBy(cursor.record, place);
  const next = stream && nextOf(stream);
  const isNext = next !== undefined && next.epoch === place?.epoch && next.seq === place.sequence;
  const isDead = run !== undefined && isGivenUp(run.record);
  const isRunning = run?.record.state === 'running' && !isDead;
  const isOpen = letter !== undefined && letter.state !== 'closed';
  if (facts.isLetterOutdated) return { cause: 'done', level: 'ok', hasOutdatedLetter: true };
  if (isOpen && !runsAgain(letter, run)) return ofLetter(letter, nowMs);
  if (run?.record.state === 'done') return { cause: 'done', level: 'ok' };
  const diverted = ofDiverted(facts);
  if (diverted) return diverted;
  if (stream && isNext) {
    const finding = ofStream(stream);
    if (finding.sequence === next.seq && finding.epoch === next.epoch) return finding;
  }
  if (run && isRunning && (!passed || isOpen || run.writtenAtMs + run.record.leaseMs > run.nowMs))
    return ofRun(run);
  const ended = ofEndedOrAgain(facts, passed);
  if (ended) return ended;
  if (run && (passed === 'done' ? isDead || run.record.state === 'failed' : isDead && !parked))
    return {
      cause: 'dead-letter',
      level: 'problem',
      attempts: run.record.attempts,
      failure: lastFailureOf(run.record),
      outOfOrder: passed || run.record.orderingKey ? { ...(replay && { replay }) } : undefined,
    };
  if (passed) {
    // A tombstone has taken the sequence number of a message that could not be published.
    const unsent = ofPublisher(facts);
    if (unsent?.cause === 'dead-letter' || unsent?.cause === 'refused-by-topic') return unsent;
    const isUncertain = passed === 'done' && facts.entry?.dueAtMs !== undefined && !facts.delay;
    return { cause: passed, level: 'ok', isUncertain };
  }
  const behind = stream && !isNext ? diagnose(stream) : undefined;
  if (parked)
    return {
      cause: 'parked',
      level: levelIf(behind?.level === 'problem'),
      sinceMs: parked.parkedAtMs,
      behind,
    };
  if (facts.orderingQueue) return ofOrderingQueue(facts, facts.orderingQueue);
  if (run) return ofRun(run);
  if (facts.overdue) {
    const { failures: attempts, dueAtMs } = facts.overdue;
    return ofRetry({ attempts, dueAtMs, sinceMs: dueAtMs, isStalled: true }, attempts > 0);
  }
  return (
    ofPublisher(facts) ?? {
      cause: 'undelivered',
      level: 'waiting',
      sinceMs: (facts.delay ?? facts.entry)?.writtenAtMs ?? nowMs,
      predates: predatedOf(facts),
    }
  );
}

/** Resuming the stream would leave the message on the diversion topic, so no action is offered. */
function ofDiverted({ place, cursor }: MessageFacts): Finding | undefined {
  if (!place || place.epoch !== cursor?.record.epoch) return undefined;
  const diverted = divertedOf(cursor.record);
  if (!diverted || place.sequence < diverted.from || place.sequence > diverted.to) return undefined;
  return {
    cause: 'diverted',
    level: 'problem',
    sequence: diverted.from,
    sinceMs: cursor.record.blocked?.sinceMs,
    failure: cursor.record.blocked?.failure,
    diversionTopic: diverted.topic,
  };
}

/** A queued message has no attempt of its own that could be late, so the first message decides. */
function ofOrderingQueue(
  { run, pause, resumedAtMs, backlog, nowMs }: MessageFacts,
  { retry, first }: OrderingQueueFacts,
): Finding {
  const sinceMs = run?.record.firstSeenAtMs;
  if (first) {
    const behind = diagnose({
      of: 'message',
      run: first.run,
      orderingQueue: { retry: first.retry },
      pause,
      resumedAtMs,
      backlog,
      nowMs,
    });
    return {
      cause: 'retry-requested',
      level: levelIf(behind.level === 'problem'),
      sinceMs,
      attempts: run?.record.attempts,
      behind,
      queuedBehind: { key: first.key, messageId: first.messageId },
    };
  }
  if (run && (lastFailureOf(run.record) || retryAtOf(run) !== undefined)) return ofRun(run);
  const { failures: attempts, waitsUntilMs, dueAtMs } = retry;
  const isStalled = nowMs - Math.max(dueAtMs, waitsUntilMs) >= redeliveryMs;
  return ofRetry(
    { attempts, sinceMs, dueAtMs: waitsUntilMs || undefined, isStalled },
    attempts > 0,
  );
}

/** Whether a run that `longRuns` lists has hung, or has lost its process. It needs no other record. */
export function isHungRun(
  { record, writtenAtMs, nowMs }: RunningRow,
  gapTimeoutMs: number,
): boolean {
  const leaseEndMs = writtenAtMs + record.leaseMs;
  if (leaseEndMs <= nowMs) return nowMs - leaseEndMs >= graceMs;
  return nowMs - record.startedAtMs >= (record.stream === undefined ? longRunMs : gapTimeoutMs);
}

function ofRun(run: Stored<DedupRecord>): Finding {
  const { record, writtenAtMs, nowMs } = run;
  const { state, attempts, leaseMs, firstSeenAtMs, startedAtMs: sinceMs = firstSeenAtMs } = record;
  const failure = lastFailureOf(record);
  if (state === 'running') {
    if (writtenAtMs + leaseMs <= nowMs)
      return { ...ofDeadRun(writtenAtMs + leaseMs, nowMs), attempts };
    // A stored record may lack the time at which a later attempt began.
    const isDated = attempts <= 1 || record.startedAtMs !== undefined;
    return ofLiveRun(
      { sinceMs, attempts, failure, process: record.process },
      nowMs - sinceMs >= (isDated ? 1 : attempts) * longRunMs,
    );
  }
  const dueAtMs = retryAtOf(run);
  const isStalled = nowMs - (dueAtMs ?? writtenAtMs) >= redeliveryMs;
  const action = retryNowRefusalOf(run) ? undefined : 'retry';
  return ofRetry(
    { attempts, failure, dueAtMs, isStalled, sinceMs: firstSeenAtMs, action },
    failure !== undefined,
  );
}

function ofLetter(
  { id, state, reason, attempts, failure, deadAtMs, dueAtMs, outOfOrder }: LetterFacts,
  nowMs: number,
): Finding {
  const about = {
    deadLetter: { id, reason },
    attempts,
    failure: failure ?? undefined,
    sinceMs: deadAtMs,
  };
  if (state === 'retrying') {
    // A push service may run it only with its next tick.
    const isStalled = dueAtMs !== undefined && nowMs - dueAtMs >= sweepLateMs;
    return {
      ...about,
      cause: 'retry-requested',
      level: levelIf(isStalled),
      isStalled,
      ...(isStalled && { dueAtMs }),
    };
  }
  // A retry runs the second of two messages with one key. Whether that is right is for a person to
  // judge.
  return {
    ...about,
    cause: 'dead-letter',
    level: 'problem',
    action: reason === 'conflict' ? undefined : 'retry',
    outOfOrder,
  };
}

/** @returns `undefined` once the message has been published to its topic */
function ofPublisher({ entry, delay, nowMs }: MessageFacts | StreamFacts): Finding | undefined {
  if (delay?.state === 'cancelled')
    return { cause: 'cancelled', level: 'ok', ...(delay.target === '' && { isUnmatched: true }) };
  if (delay && becameDeadLetter(delay))
    return { cause: 'dead-letter', level: 'problem', sinceMs: delay.writtenAtMs };
  if (delay && isActive(delay)) return ofDelay(delay, nowMs);
  return entry && ofEntry(entry, delay !== undefined, nowMs);
}

function ofEntry(entry: EntryFacts, isReleased: boolean, nowMs: number): Finding | undefined {
  const { state, nextAttemptAtMs: dueAtMs = nowMs, writtenAtMs: sinceMs } = entry;
  if (state === 'dead')
    return {
      cause: 'refused-by-topic',
      level: 'problem',
      sinceMs,
      ...(entry.hasBody && { action: 'relay' }),
    };
  if (state === 'pending') {
    // A relay counts its attempt when it claims an entry, and postpones it for longer than a back-off.
    const isClaimed = dueAtMs > Math.max(nowMs, sinceMs + relayBackoffMs(entry.attempts) + 1_000);
    // Protection: a publish that is in flight has not failed.
    const attempts = Math.max(entry.attempts - Number(isClaimed), 0);
    const level = levelIf(attempts > 0 || nowMs - dueAtMs >= graceMs);
    return {
      cause: 'unpublished',
      level,
      sinceMs,
      dueAtMs,
      attempts,
      action: dueAtMs <= nowMs ? 'relay' : undefined,
    };
  }
  // The message has no delay id, a delay service keeps its ledger elsewhere, or the index that
  // finds the message is missing.
  const delayEndMs = isReleased ? undefined : delayEndOf(entry);
  return delayEndMs !== undefined && delayEndMs > nowMs
    ? { cause: 'not-due', level: 'waiting', dueAtMs: delayEndMs }
    : undefined;
}

/**
 * The due time that a published message was given: by its publisher, or in its attributes for the
 * delay function.
 */
function delayEndOf({ dueAtMs, attributes = {}, writtenAtMs }: EntryFacts): number | undefined {
  // The delay function makes a message with an invalid due time a dead letter.
  return attempted(
    () => dueAtMs ?? dueOf({ attributes, publishTimeMs: Math.floor(writtenAtMs) })?.dueAtMs,
  );
}

function ofDelay(delay: DelayFacts, nowMs: number): Finding {
  const { id, generation, state, dueAtMs, queue, queueState = 'running', failure } = delay;
  const about = { dueAtMs, queue, delay: { id, generation } };
  if (queueState !== 'running') return { ...about, ...ofQueue(queue, queueState) };
  if (delay.isTaskMissing)
    return { ...about, cause: 'queue-purged', level: 'problem', action: 'repair' };
  const late = {
    ...about,
    level: 'problem',
    sinceMs: dueAtMs,
    action: !hasTask({ queue }) ? 'relay' : undefined,
  } as const;
  if (failure && dueAtMs <= nowMs) return { ...late, cause: 'release-failed', failure };
  if (nowMs - dueAtMs >= graceMs) return { ...late, cause: 'overdue' };
  // The ledger is updated after the publish, so the message may already be in its topic.
  if (dueAtMs <= nowMs || (state === 'releasing' && !failure))
    return { ...about, cause: 'releasing', level: 'waiting' };
  // Publishing early is a decision, and not a remedy.
  return {
    ...about,
    cause: 'not-due',
    level: 'waiting',
    otherActions: state === 'pending' ? ['release'] : [],
  };
}

const ofQueue = (queue: string, queueState: QueueState): Finding =>
  queueState === 'running'
    ? { cause: 'running', level: 'ok', queue, queueState }
    : { cause: 'queue-stopped', level: 'problem', action: 'resume-queue', queue, queueState };
