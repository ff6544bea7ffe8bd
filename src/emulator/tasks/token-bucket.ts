export type Rate = { readonly perSecond: number; readonly burst: number };
export type Bucket = { readonly tokens: number; readonly filledAtMs: number };

/**
 * The fraction of a token that may be missing because of floating-point rounding. Even at 500
 * tokens per second, this fraction takes longer to refill than the resolution of current timestamps
 * (0.25 µs). A shorter wait would end at the instant at which it began.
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
