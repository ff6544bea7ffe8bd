// Parking a message acks it, so Pub/Sub sends another. To keep the backlog of fast streams in Pub/Sub,
// a delivery that is far ahead of its stream stays unacked, and fills the pull's flow control. Other
// messages wait behind that backlog, so it stays only while it moves about as fast as it could be
// parked (protocol 4.6).

/** What a worker has seen of a stream's progress. */
export interface StreamPace {
  readonly last: number;
  /** Messages up to this far ahead of the cursor may be parked. */
  readonly lookahead: number;
  readonly pollMs: number;
}

export const leastLookahead = 100;
const [shortestPollMs, longestPollMs] = [100, 2_000];
/** A delivery that its stream has not reached within this time is parked. */
export const longestHoldMs = 5_000;
/** The interval at which a worker checks that the streams of its held deliveries are fast. */
export const paceCheckMs = 3_000;
/** After a failed check, a worker holds no delivery for this long. */
export const noHoldsMs = 30_000;

/** @param advance by how many messages those streams together have advanced since the last check */
export const isFastEnough = (advance: number): boolean => advance >= (200 * paceCheckMs) / 1_000;

export const firstPaceOf = (last: number): StreamPace => ({
  last,
  lookahead: leastLookahead,
  pollMs: shortestPollMs,
});

/** A fast stream is checked more often and gets more parked messages, so that it does not run dry. */
export function paceAfter(pace: StreamPace, last: number): StreamPace {
  const advance = last - pace.last;
  const pollMs = advance * 8 < pace.lookahead ? pace.pollMs * 2 : pace.pollMs / 4;
  // A skip can move the cursor by any distance.
  const wanted = Math.min(3 * advance, 2 * pace.lookahead);
  return {
    last,
    lookahead: Math.max(leastLookahead, wanted, pace.lookahead - Math.max(advance, 0)),
    pollMs: Math.min(Math.max(pollMs, shortestPollMs), longestPollMs),
  };
}
