export type Rate = { readonly perSecond: number; readonly burst: number };
export type Bucket = { readonly tokens: number; readonly filledAtMs: number };

/**
 * A token counts as available if at most this fraction is missing, to allow for floating-point
 * rounding. At 500 tokens per second, a much smaller fraction would refill in less than the
 * resolution of timestamps (0.25 µs), so a wait for it would end without the clock having moved.
 */
const roundingError = 2e-4;

export function refill(bucket: Bucket, { perSecond, burst }: Rate, nowMs: number): Bucket {
  const gained = (Math.max(nowMs - bucket.filledAtMs, 0) * perSecond) / 1000;
  return { tokens: Math.min(bucket.tokens + gained, burst), filledAtMs: nowMs };
}

/**
 * Takes a token from a bucket that was just refilled, or returns when the next token is available.
 */
export function takeToken(
  bucket: Bucket,
  rate: Rate,
): { kind: 'taken'; bucket: Bucket } | { kind: 'wait'; untilMs: number } {
  if (bucket.tokens < 1 - roundingError) {
    return {
      kind: 'wait',
      untilMs: bucket.filledAtMs + ((1 - bucket.tokens) * 1000) / rate.perSecond,
    };
  }
  return { kind: 'taken', bucket: { ...bucket, tokens: Math.max(bucket.tokens - 1, 0) } };
}
