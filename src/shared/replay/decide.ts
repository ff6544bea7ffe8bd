import type { SequenceRef, StreamSource } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { type Content, type DedupRecord, formatFault, isSameContent } from '../dedup/decide.ts';
import type { Replay } from '../directives/decide.ts';
import { type Cursor, freshCursor, replayedFrom, sourceOf } from '../fifo/cursor.ts';
import type { StartAt } from '../fifo/decide.ts';
import { mayBeForgotten } from '../fifo/decide-missing.ts';
import { stampMs } from '../outbox/decide-source.ts';

/** The seek begins this much earlier, because the publisher's database has its own clock. */
export const seekMarginMs = 60_000;

type Retention = {
  readonly retainAcked: boolean;
  readonly retentionSeconds: number;
  readonly topicRetentionSeconds: number | undefined;
};

/** @returns why a subscription cannot be replayed from this time, if so */
export function replayRefusalOf(
  { retainAcked, retentionSeconds, topicRetentionSeconds = 0 }: Retention,
  fromMs: number,
  nowMs: number,
): string | undefined {
  const keptMs = Math.max(retainAcked ? retentionSeconds : 0, topicRetentionSeconds) * 1_000;
  if (keptMs === 0)
    return 'Pub/Sub deletes its messages once they are acked; to replay later ones, give the topic a message retention, or make the subscription retain acked messages';
  const oldestMs = nowMs - keptMs + seekMarginMs;
  return fromMs < oldestMs
    ? `Pub/Sub keeps its messages only from ${new Date(oldestMs).toISOString()} on; choose a later time`
    : undefined;
}

/**
 * The write that lets a replayed message without a stream run again. The record of that run is newer
 * than the replay, so further copies are duplicates.
 */
export function reopenedForReplay(
  current: Stored<DedupRecord> | undefined,
  content: Content,
  { atMs }: Replay,
  runId: string,
): DedupRecord | undefined {
  // Protection: a replay runs a message once.
  if (!current || current.writtenAtMs >= atMs) return undefined;
  const { record } = current;
  const isFinished = record.state === 'done' || (record.state === 'failed' && record.givenUp);
  if (!isFinished || formatFault(record) !== undefined || !isSameContent(record, content))
    return undefined;
  return {
    ...record,
    rev: record.rev + 1,
    runId,
    state: 'failed',
    attempts: 0,
    result: null,
    ...(record.givenUp && { givenUp: null }),
  };
}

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
  { epoch, sequence, source }: SequenceRef & { readonly source: StreamSource },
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
export function isRewound({ replay, last }: Cursor, { atMs }: Replay): boolean {
  if (!replay || replay.atMs < atMs) return false;
  return replay.atMs > atMs || replay.isFinal || last > replay.last;
}

/**
 * Moves a cursor back for a replayed message. Messages arrive in any order, and each knows only when
 * its predecessor was numbered. So the cursor is kept before the predecessor of every message that
 * has arrived, and nothing runs until the first replayed message has come.
 * @param first the first replayed sequence number, if the publisher's outbox has told it
 */
export function rewoundForReplay(
  cursor: Cursor,
  { sequence, source }: { readonly sequence: number; readonly source: StreamSource },
  replay: Replay,
  writeId: string,
  first?: number,
): Cursor | undefined {
  if (isRewound(cursor, replay)) return undefined;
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
    return isBegun && !isFinal
      ? undefined
      : { ...cursor, rev: cursor.rev + 1, opId: writeId, runId: '', by: 0, ...marked };
  return { ...replayedFrom(cursor, writeId, from), started: 0, ...marked };
}
