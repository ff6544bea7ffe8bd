import type { Activity, ActivityBucket, Waits } from '../backends/store/services.ts';
import { dueOf } from '../core/due.ts';
import { attempted } from '../core/errors.ts';
import { type Message, streamSourceOf } from '../core/message.ts';
import type { Job } from '../execution/job.ts';

export const bucketMs = 300_000;
/** The last hour, and the bucket that is being filled. */
const keptBuckets = 13;

export const noActivity: Activity = { lastHandledMs: 0, buckets: [] };

/** The publish time, or the end of a delay: the message's own, or that of an earlier one of its stream. */
const readyAtMsOf = (message: Message, nowMs: number): number =>
  Math.max(
    message.publishTimeMs ?? nowMs,
    attempted(() => dueOf(message)?.dueAtMs) ?? 0,
    streamSourceOf(message)?.late?.untilMs ?? 0,
  );

const elapsedMs = (fromMs: number, untilMs: number) => Math.max(Math.round(untilMs - fromMs), 0);

/** How long a message could have run by now. */
export const ageMsOf = (message: Message, nowMs: number): number =>
  elapsedMs(readyAtMsOf(message, nowMs), nowMs);

/**
 * The wait of a message that was just handled, as one sample.
 * @returns `undefined` if the message has failed before
 */
export function waitOf({ message, context, startedAtMs }: Job, nowMs: number): Waits | undefined {
  const { attempt = 1, deliverySource, waitedUntilMs = 0 } = context;
  if (attempt > 1 || deliverySource === 'deadLetter' || startedAtMs === undefined) return undefined;
  const readyAtMs = Math.max(readyAtMsOf(message, nowMs), waitedUntilMs);
  return {
    samples: 1,
    meanMs: elapsedMs(readyAtMs, startedAtMs),
    atMs: Math.round(startedAtMs),
    oldestMs: elapsedMs(readyAtMs, nowMs),
  };
}

export const hasCounts = ({ handled, failed }: ActivityBucket): boolean => handled + failed > 0;

export function mergedWaits(one: Waits | undefined, other: Waits | undefined): Waits | undefined {
  if (!one || !other) return one ?? other;
  const samples = one.samples + other.samples;
  const meanOf = (name: 'meanMs' | 'atMs') =>
    one[name] + ((other[name] - one[name]) * other.samples) / samples;
  return {
    samples,
    meanMs: meanOf('meanMs'),
    atMs: meanOf('atMs'),
    oldestMs: Math.max(one.oldestMs, other.oldestMs),
  };
}

function mergedBuckets(one: ActivityBucket, other: ActivityBucket): ActivityBucket {
  const { startMs } = one;
  const waits = mergedWaits(one.waits, other.waits);
  return {
    startMs,
    handled: one.handled + other.handled,
    failed: one.failed + other.failed,
    firstMs: Math.min(one.firstMs ?? startMs, other.firstMs ?? startMs),
    ...(waits && { waits }),
    oldestAckedMs: Math.max(one.oldestAckedMs ?? 0, other.oldestAckedMs ?? 0),
  };
}

/** Adds the counts of a worker to those of the others, and drops the buckets that are too old. */
export function mergedActivity(one: Activity, other: Activity, nowMs: number): Activity {
  const sums = new Map<number, ActivityBucket>();
  for (const bucket of [...one.buckets, ...other.buckets]) {
    if (Math.abs(nowMs - bucket.startMs) >= keptBuckets * bucketMs) continue;
    const sum = sums.get(bucket.startMs);
    sums.set(bucket.startMs, sum ? mergedBuckets(sum, bucket) : bucket);
  }
  const lastTickMs = Math.max(one.lastTickMs ?? 0, other.lastTickMs ?? 0);
  return {
    lastHandledMs: Math.max(one.lastHandledMs, other.lastHandledMs),
    ...(lastTickMs > 0 && { lastTickMs }),
    buckets: [...sums.values()].sort((a, b) => a.startMs - b.startMs),
  };
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0;

function waitsIn(stored: unknown): { readonly waits: Waits } | undefined {
  const { samples, meanMs, atMs, oldestMs } = Object(stored);
  const waits = { samples, meanMs, atMs, oldestMs };
  const isValid = Object.values(waits).every((value) => Number.isFinite(value) && value >= 0);
  return isValid && samples > 0 ? { waits } : undefined;
}

/** The valid part of the activity in a stored registration. */
export function activityIn(record: unknown): Activity {
  const { lastHandledMs, lastTickMs, buckets } = Object(Object(record).activity);
  return {
    lastHandledMs: isCount(lastHandledMs) ? lastHandledMs : 0,
    ...(isCount(lastTickMs) && { lastTickMs }),
    buckets: (Array.isArray(buckets) ? buckets : [])
      .map(Object)
      .filter(({ startMs, handled, failed }) => [startMs, handled, failed].every(isCount))
      .map(({ startMs, handled, failed, firstMs, waits, oldestAckedMs }) => ({
        startMs,
        handled,
        failed,
        ...(isCount(firstMs) && { firstMs }),
        ...waitsIn(waits),
        ...(isCount(oldestAckedMs) && { oldestAckedMs }),
      })),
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
