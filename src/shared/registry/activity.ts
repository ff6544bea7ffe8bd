import type { Activity, Waits } from '../backends/store/services.ts';
import type { Message } from '../core/message.ts';
import type { Clock } from '../core/ports.ts';
import type { Job } from '../execution/job.ts';
import {
  ageMsOf,
  bucketMs,
  hasCounts,
  mergedActivity,
  mergedWaits,
  noActivity,
  waitOf,
} from './decide-activity.ts';

const recentTickMs = 3_600_000;
/** Measuring a wait parses attributes, which a busy worker should not do for every message. */
const sampleEveryMs = 100;

export type WorkerActivity = ReturnType<typeof createWorkerActivity>;

/** What one worker of a subscription has done since it last wrote its registration. */
export function createWorkerActivity(clock: Pick<Clock, 'nowMs'>) {
  let earlier = noActivity;
  let open = { startMs: 0, handled: 0, failed: 0, firstMs: 0, oldestAckedMs: 0 };
  let waits: Waits | undefined;
  const sampledAtMs = { wait: 0, ack: 0 };
  let lastHandledMs = 0;
  let lastTickMs = 0;
  let isPaused = false;
  let onPause = () => {};

  const closeBucket = (nowMs: number): void => {
    const buckets = open.firstMs > 0 ? [{ ...open, ...(waits && { waits }) }] : [];
    earlier = mergedActivity(earlier, { lastHandledMs, lastTickMs, buckets }, nowMs);
    const startMs = Math.floor(nowMs / bucketMs) * bucketMs;
    open = { startMs, handled: 0, failed: 0, firstMs: 0, oldestAckedMs: 0 };
    waits = undefined;
  };

  /** Opens the bucket of the current time. @returns that time */
  const enterBucket = (): number => {
    const nowMs = clock.nowMs();
    if (nowMs < open.startMs || nowMs >= open.startMs + bucketMs) closeBucket(nowMs);
    open.firstMs ||= Math.floor(nowMs);
    return nowMs;
  };

  const isSampled = (kind: keyof typeof sampledAtMs, nowMs: number): boolean => {
    if (Math.abs(nowMs - sampledAtMs[kind]) < sampleEveryMs) return false;
    sampledAtMs[kind] = nowMs;
    return true;
  };

  return {
    count(outcome: 'handled' | 'failed', job: Job): void {
      const nowMs = enterBucket();
      open[outcome] += 1;
      if (outcome === 'failed') return;
      lastHandledMs = Math.floor(nowMs);
      if (isSampled('wait', nowMs)) waits = mergedWaits(waits, waitOf(job, nowMs));
    },
    /** A delivery is acked. That alone causes no write. */
    noteAck(message: Message): void {
      const nowMs = enterBucket();
      if (isSampled('ack', nowMs))
        open.oldestAckedMs = Math.max(open.oldestAckedMs, ageMsOf(message, nowMs));
    },
    /** 0 if this worker has handled no message. */
    lastHandledMs: () => lastHandledMs,
    /** A tick, or a timer that stands in for one, has looked for the receiver's stored work. */
    noteTick(): void {
      lastTickMs = Math.floor(clock.nowMs());
    },
    hasTicked: () => lastTickMs > 0,
    /** A single tick, such as one that an operator has sent, promises no further ones. */
    expectsTicks: () => lastTickMs > 0 && clock.nowMs() - lastTickMs < recentTickMs,
    hasUnreported: () => hasCounts(open) || earlier.buckets.some(hasCounts),
    /** Removes the counts for a write. */
    take(): Activity {
      closeBucket(clock.nowMs());
      const taken = earlier;
      earlier = noActivity;
      return taken;
    },
    /** Takes back the counts of a write that was not applied. */
    restore(taken: Activity): void {
      earlier = mergedActivity(earlier, taken, clock.nowMs());
    },
    /** Whether the program has paused this worker alone. */
    isPaused: () => isPaused,
    setPaused(value: boolean): void {
      if (value === isPaused) return;
      isPaused = value;
      onPause();
    },
    onPauseChange(listener: () => void): void {
      onPause = listener;
    },
  };
}
