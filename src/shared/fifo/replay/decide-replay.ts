import { attribute, type Message, type StreamSource } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import type { Arrival } from '../arrival.ts';
import {
  type Cursor,
  freed,
  freshCursor,
  hasHeadArrived,
  originOf,
  type Rewind,
  type StartAt,
  sourceOf,
} from '../cursor.ts';
import type { Directive, Replay } from '../directives/decide.ts';
import { mayBeForgotten } from '../gaps/decide-missing.ts';
import { isReplayCancelled, longestRedeliveryMs } from './decide-progress.ts';
import { replayedFrom, rewindOf } from './rewind.ts';

// What the replay of a subscription means for one stream (protocol 11.5).

/** What a message shows of its stream's part in the running replay. */
export type Candidate = Pick<Arrival, 'epoch' | 'sequence'> & {
  readonly replay: Replay;
  readonly source: StreamSource;
  /** Whether the message was numbered, or released after a delay, from the replayed time on. */
  readonly isIncluded: boolean;
  /** The highest earlier sequence number that may be included. */
  readonly earlier: number | undefined;
};

/** @returns `undefined` if no replay is running, or the message has no source */
export function candidateOf(
  { attributes, publishTimeMs = 0 }: Message,
  { epoch, sequence, source }: Arrival,
  { replay }: Directive,
): Candidate | undefined {
  if (!replay || !source) return undefined;
  const { stamp, previous = 0, late, dueAtMs } = source;
  const isDelayed = dueAtMs !== undefined || attribute.delayCount in attributes;
  // Protection: a replay includes a delayed message by its publish time.
  const timeMs = Math.max(stampMs(stamp), isDelayed ? publishTimeMs : 0);
  const delayed = late && late.untilMs >= replay.fromMs ? late.seq : undefined;
  const earlier = stampMs(previous) >= replay.fromMs ? sequence - 1 : delayed;
  return { epoch, sequence, source, replay, isIncluded: timeMs >= replay.fromMs, earlier };
}

/**
 * The cursor in which a stream without a cursor records the replay. Without that record, a copy of
 * its first message would rewind it after the copies of later messages had been acked.
 * @returns `undefined` if the stream may start elsewhere
 */
export function firstCursorOf(
  { epoch, sequence, source }: Candidate,
  startAt: StartAt,
  nowMs: number,
): Cursor | undefined {
  if (startAt === 'firstSeen' || sequence < startAt) return undefined;
  if (sequence > startAt && mayBeForgotten(source, nowMs)) return undefined;
  return freshCursor(epoch, startAt);
}

/** Whether a stream is still looking for its first replayed message. */
const isSearching = ({ replay, last }: Cursor): boolean =>
  replay !== undefined && !replay.isFinal && last <= replay.last;

/** A skip ends the search for the first replayed message, so the replay leaves out earlier ones. */
export const skipCutsReplay = (cursor: Cursor): boolean =>
  isSearching(cursor) && rewindOf(cursor) !== undefined;

/** Whether a message must pass `rewoundForReplay` before its stream decides on it. */
export function mayRewind(cursor: Cursor, candidate: Candidate): boolean {
  const { epoch, sequence, source, replay, isIncluded, earlier } = candidate;
  if (epoch !== cursor.epoch || (originOf(cursor) ?? source.origin) !== source.origin) return false;
  const markedMs = cursor.replay?.atMs ?? 0;
  // A worker that was frozen may still act on a replay that a later replay has replaced.
  if (markedMs > replay.atMs || (markedMs === replay.atMs && !isSearching(cursor))) return false;
  // A later message is the duplicate of a new message, and was not redelivered by the seek.
  if (sequence <= cursor.last) return isIncluded && stampMs(source.stamp) <= replay.untilMs;
  // A later message runs only after its predecessor, which has rewound the stream.
  const isFirst = stampMs(source.previous ?? 0) <= replay.untilMs || followsSkip(cursor, candidate);
  return (isIncluded || earlier !== undefined) && isFirst;
}

/** A skipped predecessor has not rewound the stream, although the last handled message is included. */
function followsSkip(cursor: Cursor, { sequence, replay }: Candidate): boolean {
  const handledMs = stampMs(sourceOf(cursor)?.stamp ?? 0);
  const isIncluded = handledMs >= replay.fromMs && handledMs <= replay.untilMs;
  return isIncluded && cursor.skipped.includes(sequence - 1);
}

/**
 * Moves a cursor back for a replayed message. Messages arrive in any order, and each knows only of
 * one earlier message. So the cursor is kept before that message, and nothing runs until the first
 * replayed message has come.
 * @returns `undefined` if the cursor needs no change
 */
export function rewoundForReplay(
  cursor: Cursor,
  { sequence, earlier, replay: { atMs, fromMs } }: Candidate,
  writeId: string,
): Cursor | undefined {
  // Protection: a replayed stream waits for its first replayed message.
  const wanted = earlier ?? sequence;
  const isBegun = cursor.replay?.atMs === atMs;
  const handled = isBegun ? undefined : sourceOf(cursor);
  // If the last handled message lies within the replay, the cursor goes back at least before it.
  const limit = handled && stampMs(handled.stamp) >= fromMs ? handled.seq : cursor.last + 1;
  const from = Math.min(Math.max(Math.min(wanted, limit), cursor.start), cursor.last + 1);
  const isFinal = earlier === undefined || from === cursor.start;
  const replay = { atMs, last: from - 1, isFinal };
  if (from <= cursor.last)
    return { ...replayedFrom(cursor, writeId, from, atMs), started: 0, replay };
  // A stream that has handled none of these messages stays as it is, even if it is blocked.
  return isBegun && !isFinal ? undefined : { ...freed(cursor, writeId), replay };
}

/** The rewind that a cursor must undo, because an operator has cancelled its replay. */
export function cancelledRewindOf(cursor: Cursor, directive: Directive): Rewind | undefined {
  const rewind = rewindOf(cursor);
  // Protection: a cancelled replay runs no further message.
  return rewind?.replayMs && isReplayCancelled(directive, rewind.replayMs) ? rewind : undefined;
}

/** Whether a run must end before a message, so that a replay can move the cursor. */
export function interruptsRun(
  held: Cursor,
  message: Message,
  arrival: Arrival,
  directive: Directive,
): boolean {
  const candidate = candidateOf(message, arrival, directive);
  return (
    cancelledRewindOf(held, directive) !== undefined ||
    (candidate !== undefined && mayRewind(held, candidate))
  );
}

/** Whether the next message of a stream is expected from the running replay, and so is not missing. */
export const awaitsReplay = (cursor: Cursor, { replay }: Directive): boolean =>
  replay !== undefined && rewindOf(cursor)?.replayMs !== undefined && !hasHeadArrived(cursor);

const latestReplayMs = ({ replay, endedReplay }: Directive): number =>
  (replay ?? endedReplay)?.atMs ?? 0;

/**
 * The highest sequence number that a rewound stream may pass without running its message again:
 * because the replay does not include that message, or has ended without it.
 */
export function lastOmittedOf(
  cursor: Cursor,
  rewind: Rewind,
  { epoch, sequence }: Arrival,
  candidate: Candidate | undefined,
  directive: Directive,
): number | undefined {
  if (!rewind.replayMs || epoch !== cursor.epoch || hasHeadArrived(cursor)) return undefined;
  const isOver = !directive.replay && latestReplayMs(directive) >= rewind.replayMs;
  const isNextIncluded =
    candidate?.replay.atMs === rewind.replayMs &&
    candidate.source.previous !== undefined &&
    (candidate.earlier ?? 0) <= cursor.last;
  if (!isOver && !isNextIncluded) return undefined;
  // A later message announced this message as delayed, but it was published before the replayed time.
  const isTooOld = candidate?.isIncluded === false && rewind.undo !== undefined;
  // Protection: a replay passes only messages that were handled before.
  const last = Math.min(
    isTooOld && sequence === cursor.last + 1 ? sequence : sequence - 1,
    rewind.last,
  );
  return last > cursor.last ? last : undefined;
}

/**
 * With `early: 'nack'`, nothing records which messages of an ended replay have arrived. So a stream
 * passes a sequence number only once its message has had time to return. A message that lacks only
 * its predecessor goes first, because a later message would pass both.
 */
export function awaitsNacked(
  { record, writtenAtMs, nowMs }: Stored<Cursor>,
  { sequence }: Arrival,
  { replay, endedReplay }: Directive,
): boolean {
  if (replay || !endedReplay) return false;
  return sequence - record.last === 2
    ? nowMs - writtenAtMs < longestRedeliveryMs
    : nowMs - Math.max(writtenAtMs + longestRedeliveryMs, endedReplay.endedMs) <
        longestRedeliveryMs;
}

/** The workers of a renamed subscription never learn of the old subscription's replay. */
const unknownReplayMs = 300_000;

/** Whether a run could leave earlier messages out of a replay that its worker does not know yet. */
export const awaitsDirective = (
  { record, writtenAtMs, nowMs }: Stored<Cursor>,
  directive: Directive,
): boolean =>
  isSearching(record) &&
  latestReplayMs(directive) < (record.replay?.atMs ?? 0) &&
  nowMs - writtenAtMs < unknownReplayMs;
