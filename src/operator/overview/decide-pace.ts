import type { Waits } from '../../shared/backends/store/services.ts';
import { bucketMs } from '../../shared/registry/decide-activity.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { reportWithinMs } from '../diagnosis/decide-backlog.ts';

/** How fast a subscription works, and how far behind it is. Reports are up to six minutes late. */
export type Pace = {
  /** Messages handled per second, over the last ten to fifteen minutes. */
  readonly perSecond: number;
  /** The mean wait of the messages in the latest five minutes; absent if the workers are idle. */
  readonly waitMs?: number;
  /** Absent until two periods of five minutes can be compared. */
  readonly trend?: 'rising' | 'falling' | 'steady';
  /** When a falling wait reaches zero, if it keeps falling as fast. That may be past. */
  readonly caughtUpAtMs?: number;
};

/** A shorter wait, or a smaller change, is noise. */
const leastMs = 5_000;
/** A few messages at once are no rate. */
const shortestSpanMs = 60_000;
const idleAfterMs = 120_000;

/** @returns `undefined` if no worker has reported its activity */
export function paceOf(
  registered: RegisteredSubscription | undefined,
  nowMs: number,
): Pace | undefined {
  if (!registered?.activity) return undefined;
  // Workers that have not reported in time have stopped.
  const untilMs = Math.max(registered.lastSeenAtMs, nowMs - reportWithinMs);
  const { buckets, lastHandledAtMs = 0 } = registered.activity;
  const fromMs = (Math.floor(nowMs / bucketMs) - 2) * bucketMs;
  const recent = buckets.filter(({ startMs }) => startMs >= fromMs);
  const wasActive = buckets.some(({ startMs }) => startMs === fromMs - bucketMs);
  const beganMs = wasActive ? fromMs : (recent[0]?.firstMs ?? recent[0]?.startMs ?? fromMs);
  const handled = recent.reduce((sum, one) => sum + one.handled, 0);
  const perSecond = (1_000 * handled) / Math.max(untilMs - beganMs, shortestSpanMs);
  // The last waits of a backlog that has gone say nothing about the next message.
  const isIdle = untilMs - lastHandledAtMs > idleAfterMs;
  const [latest, earlier] = isIdle ? [] : recent.flatMap(({ waits }) => waits ?? []).reverse();
  return {
    perSecond: Number(perSecond.toPrecision(3)),
    ...(latest && { waitMs: Math.round(latest.meanMs) }),
    ...(latest && earlier && trendOf(earlier, latest)),
  };
}

function trendOf(earlier: Waits, latest: Waits): Pick<Pace, 'trend' | 'caughtUpAtMs'> {
  const [changeMs, elapsedMs] = [latest.meanMs - earlier.meanMs, latest.atMs - earlier.atMs];
  if (latest.meanMs < leastMs || Math.abs(changeMs) < leastMs) return { trend: 'steady' };
  if (changeMs > 0) return { trend: 'rising' };
  const leftMs = (latest.meanMs * Math.max(elapsedMs, 0)) / -changeMs;
  return { trend: 'falling', caughtUpAtMs: Math.round(latest.atMs + leftMs) };
}

/** A rate in the shortest unit in which it is at least 1, such as `12/s` or `3.5/min`. */
export function rateText({ perSecond }: Pace): string {
  if (perSecond === 0) return '0';
  const [seconds, unit] =
    perSecond >= 1 ? [1, 's'] : perSecond * 60 >= 1 ? [60, 'min'] : [3_600, 'h'];
  const rate = perSecond * seconds;
  return `${rate < 10 ? Number(rate.toFixed(1)) : Math.round(rate)}/${unit}`;
}

/**
 * The trend in words, such as `falling, ends in about 12m`; empty if it is unknown.
 * @param lengthOf writes a duration
 */
export function trendText(
  { trend, caughtUpAtMs }: Pace,
  nowMs: number,
  lengthOf: (ms: number) => string,
): string {
  if (caughtUpAtMs === undefined) return trend ?? '';
  const leftMs = caughtUpAtMs - nowMs;
  return `falling, ends ${leftMs < 60_000 ? 'about now' : `in about ${lengthOf(leftMs)}`}`;
}
