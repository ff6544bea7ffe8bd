import { exponentialBackOff } from '../../core/back-off.ts';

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
