import type { Stored } from '../../core/ports.ts';
import { type Content, type DedupRecord, isSameContent, reopeningOf } from '../../dedup/decide.ts';
import { decodeRecord } from '../../dedup/record.ts';
import { effectiveWithinMs, type Replay, rereadMs } from '../directives/decide.ts';

/**
 * The seek begins this much earlier, because the publisher's database has its own clock. Without
 * deduplication, messages outside streams run again from the seek's time, and not from `fromMs`.
 */
export const seekMarginMs = 60_000;

/** Covers the messages that were being published while the last worker learnt of a replay. */
const publishMarginMs = { remote: 5_000, embedded: 100 };

/** How long after its request all workers know of a replay, and the seek may follow. */
export function replayWaitsOf(isEmbedded: boolean) {
  return isEmbedded
    ? { knownAfterMs: rereadMs, seekAfterMs: rereadMs + publishMarginMs.embedded }
    : { knownAfterMs: effectiveWithinMs, seekAfterMs: effectiveWithinMs + publishMarginMs.remote };
}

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

/** In an emulator's manual time, a run, a replay and the replayed run can share a millisecond. */
const isWrittenAfter = ({ writtenAtMs, preciseWrittenAtMs }: Stored<unknown>, atMs: number) =>
  preciseWrittenAtMs === undefined ? writtenAtMs >= atMs : preciseWrittenAtMs > atMs;

/** Redis has its own clock, so a record also names the replay that has reopened it. */
const hasRunIn = (current: Stored<DedupRecord>, atMs: number): boolean =>
  isWrittenAfter(current, atMs) || reopeningOf(current.record)?.atMs === atMs;

/**
 * The write that lets a replayed message without a stream run again. The record of that run is
 * newer than the replay, so further copies are duplicates.
 */
export function reopenedForReplay(
  stored: Stored<DedupRecord> | undefined,
  content: Content,
  { atMs, untilMs }: Replay,
  runId: string,
): DedupRecord | undefined {
  const current = stored && decodeRecord(stored);
  if (current && 'found' in current) return undefined;
  // Protection: a replay runs a message once.
  if (!current || hasRunIn(current, atMs)) return undefined;
  const { record } = current;
  const isFinished = record.state === 'done' || (record.state === 'failed' && record.givenUp);
  if (!isFinished || !isSameContent(record, content)) return undefined;
  return {
    ...record,
    rev: record.rev + 1,
    runId,
    state: 'failed',
    attempts: 0,
    result: null,
    replay: { atMs, untilMs, wasDone: record.state === 'done', seenMs: record.firstSeenAtMs },
    ...(record.givenUp && { givenUp: null }),
  };
}
