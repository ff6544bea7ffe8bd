/**
 * The wait after `earlierWaits` others, without jitter. It starts at `first` and grows by `factor`
 * up to `max`.
 */
export const exponentialBackOff = (
  earlierWaits: number,
  first: number,
  max = Number.POSITIVE_INFINITY,
  factor = 2,
): number => Math.min(first * factor ** earlierWaits, max);
