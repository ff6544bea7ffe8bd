import { keyHashOf, type Message } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import {
  type Claim,
  type Content,
  type DedupRecord,
  isReplaced,
  isSameContent,
  isWithinTtl,
  leaseLeftMs,
  reopeningOf,
} from '../../dedup/decide.ts';
import { decodeRecord, isGivenUp } from '../../dedup/record.ts';
import { markedGivenUp } from '../../dedup/retrying.ts';
import { arrivalOf } from '../../fifo/arrival.ts';
import { type Cursor, hasHeadArrived } from '../../fifo/cursor.ts';
import type { Directive, Replay } from '../../fifo/directives/decide.ts';
import { reopenedForReplay } from '../../fifo/replay/decide.ts';
import { cancelledRewindOf, candidateOf, mayRewind } from '../../fifo/replay/decide-replay.ts';
import { rewindOf } from '../../fifo/replay/rewind.ts';
import { consumesSequence } from '../redrive/reasons.ts';
import type { DeadLetterRecord } from './store.ts';

// A dead letter's message can run again without a retry: in a replay, as a later copy, or after a
// resume. These rules keep a retry from repeating such a run (protocol 7.4).

export type FailedMessage = Pick<
  DeadLetterRecord,
  'consumer' | 'key' | 'stream' | 'epoch' | 'seq' | 'round' | 'reason' | 'detail' | 'deadAtMs'
>;

/** What a consumer has recorded about the message of a dead letter. */
export interface LaterRuns {
  readonly letter: FailedMessage;
  readonly message: Message;
  /** The key under the consumer's current rules. */
  readonly key: string;
  /** Absent if the consumer's rules reject the message. */
  readonly content: Content | undefined;
  readonly cursor: Cursor | undefined;
  /** The latest round in which the key has a dedup record; at least the dead letter's round. */
  readonly round: number;
  readonly run: Stored<DedupRecord> | undefined;
  /** Whether `run` is the message's own record as an accepted conflict. */
  readonly isAccepted?: boolean;
}

/** Whether the consumer has handled the dead letter's own message, and has not failed on it since. */
export function isHandledMeanwhile(runs: LaterRuns): boolean {
  const { letter, cursor } = runs;
  // The stream needs the message back, whatever its dedup record says.
  const mayBeAwaited = letter.stream !== '' && !consumesSequence(letter.reason);
  if (mayBeAwaited && (!cursor || isAhead(letter, cursor))) return false;
  return isRecordedAsHandled(runs) || isHandledInCompactReplay(runs);
}

const isAhead = ({ epoch, seq }: FailedMessage, cursor: Cursor): boolean =>
  epoch === cursor.epoch && seq > cursor.last;

export function isRecordedAsHandled({ letter, message, content, run }: LaterRuns): boolean {
  if (run?.record.state !== 'done') return false;
  // A command does not know the consumer's `fingerprintOf`, so the message id counts too.
  const isSameCopy = message.messageId !== '' && message.messageId === run.record.messageId;
  if (isSameCopy && letter.reason !== 'conflict') return true;
  // After the record has expired, equal content may be a new message.
  if (!content || !isWithinTtl(run)) return false;
  // A replaced message has been handled, unless its run had crashed.
  const isOfReplaced = letter.reason !== 'abandoned' && isReplaced(run.record, content);
  return isOfReplaced || isSameContent(run.record, content);
}

/**
 * A replayed message of a compact stream may lack a dedup record. It is then known as handled only
 * while it is among the cursor's `recent` messages.
 */
function isHandledInCompactReplay({ letter, cursor, round }: LaterRuns): boolean {
  if (!cursor?.replay || cursor.epoch !== letter.epoch || cursor.round <= round) return false;
  const { replay, unrecorded = 0, recent } = cursor;
  return (
    replay.atMs > letter.deadAtMs &&
    letter.seq > replay.last &&
    letter.seq <= unrecorded &&
    recent.some(({ seq, key }) => seq === letter.seq && key === keyHashOf(letter.key))
  );
}

/** Whether a replay has moved the stream back, and has not reached the message yet. */
function isAheadInReplay({ letter, cursor }: LaterRuns, directive: Directive): boolean {
  if (!cursor || !isAhead(letter, cursor) || cancelledRewindOf(cursor, directive)) return false;
  // An interrupted skip leaves the dead letter of a message that the stream has never passed.
  return rewindOf(cursor) !== undefined;
}

/**
 * The round whose dedup record a retry claims. That is the stream's current round, in which a
 * replayed or redriven copy of the message runs, so that the later of the two is a duplicate.
 */
export function retryRoundOf(
  { letter, cursor, round, run, isAccepted }: LaterRuns,
  effects: Claim['effects'] = 'internal',
): number {
  // The external effects of a crashed run must be reconciled, which needs the record of that run.
  if (effects === 'external' && run?.record.state === 'running') return round;
  // Only that record knows which message the key belongs to, and which has been accepted beside it.
  const needsRecord =
    letter.reason === 'conflict' ||
    isAccepted ||
    run?.record.state === 'done' ||
    Boolean(run?.record.supersedes);
  return needsRecord ? round : Math.max(cursor?.round ?? 0, round);
}

export type EarlierRoundDecision =
  | { readonly kind: 'keep' }
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'write'; readonly write: DedupRecord };

/**
 * Decides what a retry does with its key's record from an earlier replay round. The retry marks only
 * its own record as given up, and only after that record's lease has ended. Its own record has the
 * id of the retried message, and no sequence number.
 */
export function decideEarlierRound(
  run: Stored<DedupRecord>,
  messageId: string,
): EarlierRoundDecision {
  const { record } = run;
  const isOwn = !record.seqRef && record.messageId === messageId;
  if (!isOwn || 'found' in decodeRecord(run)) return { kind: 'keep' };
  const ms = Math.ceil(leaseLeftMs(run));
  if (ms > 0) return { kind: 'wait', ms };
  const write = markedGivenUp(run);
  return write ? { kind: 'write', write } : { kind: 'keep' };
}

/** Within this time after the end of a replay, a sweep runs the replayed messages that are parked. */
const passOmittedMs = 300_000;

/**
 * Whether a replay is going to run the message in its order, so that a retry waits. A retry that ran
 * first would make the replayed copy a duplicate, and older messages would then run last.
 */
export function isDueInReplay(runs: LaterRuns, directive: Directive, nowMs: number): boolean {
  const { letter, message, cursor } = runs;
  const { replay, endedReplay } = directive;
  if (letter.reason === 'conflict' || isHandledMeanwhile(runs)) return false;
  if (!cursor) return replay !== undefined && isKeyDueInReplay(runs, replay);
  const candidate = candidateOf(message, arrivalOf(message, letter), directive);
  if (candidate?.isIncluded && mayRewind(cursor, candidate)) return true;
  // After the end of a subscription's replay, a stream passes the messages that have not arrived.
  const mayBeParked = endedReplay !== undefined && nowMs - endedReplay.endedMs < passOmittedMs;
  const staysRewound =
    replay !== undefined || mayBeParked || hasHeadArrived(cursor) || !rewindOf(cursor)?.replayMs;
  return staysRewound && isAheadInReplay(runs, directive);
}

function isKeyDueInReplay({ message, content, run }: LaterRuns, replay: Replay): boolean {
  const { publishTimeMs = 0 } = message;
  if (!run || !content || publishTimeMs < replay.fromMs || publishTimeMs > replay.untilMs)
    return false;
  return reopeningOf(run.record)?.atMs === replay.atMs
    ? run.record.state !== 'done' && !isGivenUp(run.record)
    : reopenedForReplay(run, content, replay, '') !== undefined;
}
