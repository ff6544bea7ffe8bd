import type { Activity, ActivityBucket } from '../backends/store/services.ts';

export const bucketMs = 300_000;
/** The last hour, and the bucket that is being filled. */
const keptBuckets = 13;

export const noActivity: Activity = { lastHandledMs: 0, buckets: [] };

/** Adds the counts of a worker to those of the others, and drops the buckets that are too old. */
export function mergedActivity(one: Activity, other: Activity, nowMs: number): Activity {
  const sums = new Map<number, ActivityBucket>();
  for (const { startMs, handled, failed } of [...one.buckets, ...other.buckets]) {
    if (Math.abs(nowMs - startMs) >= keptBuckets * bucketMs) continue;
    const sum = sums.get(startMs);
    sums.set(startMs, {
      startMs,
      handled: handled + (sum?.handled ?? 0),
      failed: failed + (sum?.failed ?? 0),
    });
  }
  const lastTickMs = Math.max(one.lastTickMs ?? 0, other.lastTickMs ?? 0);
  return {
    lastHandledMs: Math.max(one.lastHandledMs, other.lastHandledMs),
    ...(lastTickMs > 0 && { lastTickMs }),
    buckets: [...sums.values()].sort((a, b) => a.startMs - b.startMs),
  };
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0;

/** The valid part of the activity in a stored registration. */
export function activityIn(record: unknown): Activity {
  const { lastHandledMs, lastTickMs, buckets } = Object(Object(record).activity);
  return {
    lastHandledMs: isCount(lastHandledMs) ? lastHandledMs : 0,
    ...(isCount(lastTickMs) && { lastTickMs }),
    buckets: (Array.isArray(buckets) ? buckets : [])
      .map(Object)
      .filter(({ startMs, handled, failed }) => [startMs, handled, failed].every(isCount))
      .map(({ startMs, handled, failed }) => ({ startMs, handled, failed })),
  };
}

/**
 * What the last writer of a registration reported about itself; `undefined` if that was an earlier
 * version, whose write on Firestore keeps the field of the writer before.
 */
export function writerStateIn(record: unknown): { readonly isPaused: boolean } | undefined {
  const { rev, activity } = Object(record);
  return activity && activity.rev === rev ? { isPaused: activity.isPaused === true } : undefined;
}
