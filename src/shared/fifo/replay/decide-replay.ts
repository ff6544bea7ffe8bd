import type { SequenceRef, StreamSource } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import type { Arrival } from '../arrival.ts';
import {
  type Cursor,
  freed,
  freshCursor,
  replayedFrom,
  type StartAt,
  sourceOf,
} from '../cursor.ts';
import { type Replay, rereadMs } from '../directives/decide.ts';
import { mayBeForgotten } from '../gaps/decide-missing.ts';

export type SourcedRef = SequenceRef & { readonly source: StreamSource };

/**
 * Whether a message may be the first of its stream to arrive in a replay. A later message runs only
 * after its predecessor, which has rewound the stream.
 */
export const mayRewind = ({ stamp, previous = 0 }: StreamSource, replay: Replay): boolean =>
  stampMs(stamp) >= replay.fromMs && stampMs(previous) <= replay.untilMs;

/**
 * The cursor in which a stream without a cursor records the replay. Without that record, a copy of
 * its first message would rewind it after the copies of later messages had been acked.
 * @returns `undefined` if the stream may start elsewhere
 */
export function firstCursorOf(
  { epoch, sequence, source }: SourcedRef,
  startAt: StartAt,
  nowMs: number,
): Cursor | undefined {
  if (startAt === 'firstSeen' || sequence < startAt) return undefined;
  if (sequence > startAt && mayBeForgotten(source, nowMs)) return undefined;
  return freshCursor(epoch, startAt);
}

/**
 * Whether a stream has found its first replayed message, or has moved on since it was rewound. A
 * worker that was frozen may still act on a replay that a later replay has replaced.
 */
export function needsNoRewind({ replay, last }: Cursor, { atMs }: Replay): boolean {
  if (!replay || replay.atMs < atMs) return false;
  return replay.atMs > atMs || replay.isFinal || last > replay.last;
}

/**
 * Moves a cursor back for a replayed message. Messages arrive in any order, and each knows only
 * when its predecessor was numbered. So the cursor is kept before the predecessor of every message
 * that has arrived, and nothing runs until the first replayed message has come.
 * @param first the first replayed sequence number, if the publisher's outbox has told it
 */
export function rewoundForReplay(
  cursor: Cursor,
  { sequence, source }: Pick<SourcedRef, 'sequence' | 'source'>,
  replay: Replay,
  writeId: string,
  first?: number,
): Cursor | undefined {
  if (needsNoRewind(cursor, replay)) return undefined;
  // The copy of a new message, which a worker handled before it knew of the replay.
  if (sequence <= cursor.last && stampMs(source.stamp) > replay.untilMs) return undefined;
  const hasEarlier = stampMs(source.previous ?? 0) >= replay.fromMs;
  // Protection: a replayed stream waits for its first replayed message.
  const wanted = first ?? (hasEarlier ? sequence - 1 : sequence);
  const isBegun = cursor.replay?.atMs === replay.atMs;
  const handled = isBegun ? undefined : sourceOf(cursor);
  // Parked messages would move the stream on, as if it had found its first replayed message.
  // An early message rewinds a stream that has handled a replayed one.
  const limit = handled && stampMs(handled.stamp) >= replay.fromMs ? handled.seq : cursor.last + 1;
  const from = Math.min(Math.max(Math.min(wanted, limit), cursor.start), cursor.last + 1);
  const isFinal = first !== undefined || !hasEarlier || from === cursor.start;
  const marked = { replay: { atMs: replay.atMs, last: from - 1, isFinal } };
  // A stream that has handled none of these messages stays as it is, even if it is blocked.
  if (from > cursor.last)
    return isBegun && !isFinal ? undefined : { ...freed(cursor, writeId), ...marked };
  return { ...replayedFrom(cursor, writeId, from), started: 0, ...marked };
}

/** The workers of a renamed subscription never learn of the old subscription's replay. */
const unknownReplayMs = 300_000;

/**
 * What must happen instead of the run of a stream's next message, while the stream is looking for
 * its first replayed message. A parked message was never checked against the replay, and a run
 * would leave earlier messages out of the replay.
 * @param known the latest replay that this worker knows of
 */
export function replayStepBeforeRun(
  { record: cursor, writtenAtMs, nowMs }: Stored<Cursor>,
  { epoch, sequence, source }: Arrival,
  known: Replay | undefined,
  writeId: string,
):
  | { readonly kind: 'rewind'; readonly write: Cursor }
  | { readonly kind: 'waiting'; readonly retryAfterMs: number }
  | undefined {
  const { replay, last } = cursor;
  if (!replay || replay.isFinal || last > replay.last) return undefined;
  if (!source || epoch !== cursor.epoch || sequence !== last + 1) return undefined;
  if (!known || known.atMs < replay.atMs)
    return nowMs - writtenAtMs < unknownReplayMs
      ? { kind: 'waiting', retryAfterMs: rereadMs }
      : undefined;
  // The earlier messages of a replaced replay are acked as duplicates, so they will not come.
  if (known.atMs > replay.atMs || !mayRewind(source, known)) return undefined;
  const write = rewoundForReplay(cursor, { sequence, source }, known, writeId);
  return write && write.last < last ? { kind: 'rewind', write } : undefined;
}

/** A run ends the search for good, even if a command or a new epoch lowers `last` afterwards. */
export const withSearchEnded = ({ replay }: Cursor): Pick<Cursor, 'replay'> | undefined =>
  replay?.isFinal === false ? { replay: { ...replay, isFinal: true } } : undefined;
