import type { Stored } from '../../core/ports.ts';
import { type Cursor, isBlockedAtHead } from '../cursor.ts';
import { restOfWaitMs, streamLeaseRemainingMs } from '../decide.ts';

// Parking a message acks it, so Pub/Sub sends another. To keep a backlog in Pub/Sub, a delivery
// that is far ahead of an advancing stream stays unacked, and fills the pull's flow control
// (protocol 4.6).

/** What a worker has seen of a stream's progress. Times are monotonic. */
export type StreamPace = {
  readonly last: number;
  readonly advancedAtMs: number;
  /** Messages up to this far ahead of the cursor may be parked. */
  readonly lookahead: number;
  readonly pollMs: number;
};

export const leastLookahead = 100;
const [shortestPollMs, longestPollMs] = [100, 2_000];
/** A stream whose next message is missing or failing counts as stopped after this time. */
const stoppedAfterMs = 5_000;
/** The same for a stream whose next message is running, or waits for a slot. */
const hungAfterMs = 120_000;

export const firstPaceOf = (last: number, nowMs: number): StreamPace => ({
  last,
  advancedAtMs: nowMs,
  lookahead: leastLookahead,
  pollMs: shortestPollMs,
});

/** A fast stream is checked more often and gets more parked messages, so that it does not run dry. */
export function paceAfter(pace: StreamPace, last: number, nowMs: number): StreamPace {
  const advance = last - pace.last;
  const pollMs = advance * 8 < pace.lookahead ? pace.pollMs * 2 : pace.pollMs / 4;
  // A skip can move the cursor by any distance.
  const wanted = Math.min(3 * advance, 2 * pace.lookahead);
  return {
    last,
    advancedAtMs: advance === 0 ? pace.advancedAtMs : nowMs,
    lookahead: Math.max(leastLookahead, wanted, pace.lookahead - Math.max(advance, 0)),
    pollMs: Math.min(Math.max(pollMs, shortestPollMs), longestPollMs),
  };
}

/**
 * Whether a stream's messages must be parked however far ahead they are. They would otherwise hold
 * up other streams, and perhaps their own next message.
 * @param hasHead whether the stream's next message is known to have arrived
 * @param idleMs for how long the cursor has not advanced
 */
export function isStopped(
  cursor: Stored<Cursor> | undefined,
  hasHead: boolean,
  idleMs: number,
): boolean {
  if (cursor && (isBlockedAtHead(cursor.record) || (restOfWaitMs(cursor) ?? 0) > stoppedAfterMs))
    return true;
  const isBusy = streamLeaseRemainingMs(cursor) > 0 || (hasHead && !cursor?.record.attempts);
  if (isBusy) return idleMs >= hungAfterMs;
  return Math.max(idleMs, cursor ? cursor.nowMs - cursor.writtenAtMs : 0) >= stoppedAfterMs;
}
