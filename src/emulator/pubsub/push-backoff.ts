/**
 * Pub/Sub's push back-off (`docs/internals/facts.md` A.9): a pause between any two pushes of a
 * subscription, which grows with the share of nacks. Google documents only the range and two
 * examples, so the emulator interpolates between them.
 */
export type Backoff = {
  /** A moving average of the responses, in which a nack is 1 and an ack is 0. */
  readonly nackShare: number;
  /** When the pause between pushes began: at the last push or nack. */
  readonly sinceMs: number;
};

export const noBackoff: Backoff = { nackShare: 0, sinceMs: 0 };

/** The weight of the latest response in `nackShare`. */
const weight = 0.05;
/** The half-life of the average share of nacks, from the end of a pause until the next push. */
const halfLifeMs = 10_000;

type Point = { readonly nackShare: number; readonly pauseMs: number };

/**
 * Three points on the curve from the share of nacks to the pause between pushes. The pause grows
 * exponentially from each point to the next.
 */
const start: Point = { nackShare: 0.1, pauseMs: 100 };
const oneInFive: Point = { nackShare: 0.2, pauseMs: 500 };
const all: Point = { nackShare: 1, pauseMs: 60_000 };

export function pauseMs({ nackShare }: Backoff): number {
  if (nackShare < start.nackShare) return 0;
  const [from, to] = nackShare < oneInFive.nackShare ? [start, oneInFive] : [oneInFive, all];
  const progress = (nackShare - from.nackShare) / (to.nackShare - from.nackShare);
  return Math.round(from.pauseMs * (to.pauseMs / from.pauseMs) ** progress);
}

export const resumesAtMs = (backoff: Backoff): number => backoff.sinceMs + pauseMs(backoff);

export function afterPush(backoff: Backoff, nowMs: number): Backoff {
  const quietMs = Math.max(nowMs - resumesAtMs(backoff), 0);
  return { nackShare: backoff.nackShare * 0.5 ** (quietMs / halfLifeMs), sinceMs: nowMs };
}

export const afterAck = ({ nackShare, sinceMs }: Backoff): Backoff => ({
  nackShare: nackShare * (1 - weight),
  sinceMs,
});

export const afterNack = ({ nackShare }: Backoff, nowMs: number): Backoff => ({
  nackShare: nackShare * (1 - weight) + weight,
  sinceMs: nowMs,
});
