import { rethrowUnless, textOf } from '../core/errors.ts';
import { refuseIgnored } from '../core/ignored-members.ts';
import { logFailure } from '../core/log-failure.ts';
import { hash } from '../core/message.ts';
import { latenessBoundsMs } from '../core/metrics.ts';
import { withGuardedObservers } from '../core/observers.ts';
import { readOptions } from '../core/options.ts';
import type { Log, QueueState, Scheduler, System } from '../core/ports.ts';
import { withStoreTimeouts, withTimeout } from '../core/time.ts';
import type { DelayServices } from './entries.ts';
import type { DelayState } from './ledger.ts';
import { delayOptions } from './options.ts';
import { createTaskChecks, graceMs } from './task-checks.ts';

/**
 * A lateness histogram (**wire**): message counts keyed by the bucket's upper bound in
 * milliseconds, as a string. The overflow bucket is `Infinity`. Empty buckets are omitted.
 */
export type Histogram = Readonly<Record<string, number>>;

/** The lateness that one process's counter recorded in the hour starting at `hourAtMs`. */
export type LatenessHour = {
  readonly counter: string;
  readonly hourAtMs: number;
  readonly counts: Histogram;
};

/**
 * Stores lateness histograms for a week. The counts are informational, so losing some is
 * acceptable.
 */
export interface LatenessStore {
  /**
   * Replaces the counts for this counter and hour.
   * @throws STORE_UNAVAILABLE, in which case the write may still be applied
   */
  put(hour: LatenessHour): Promise<void>;
  /**
   * The histograms of all counters for the hours starting at or after `fromMs`, in any order.
   * @throws STORE_UNAVAILABLE
   */
  since(fromMs: number): Promise<readonly Histogram[]>;
}

/** Returns the histogram with one message added. */
export function addToHistogram(histogram: Histogram, latenessMs: number): Histogram {
  const bound =
    latenessBoundsMs.find((boundMs) => latenessMs <= boundMs) ?? Number.POSITIVE_INFINITY;
  return { ...histogram, [bound]: (histogram[bound] ?? 0) + 1 };
}

/** Sums histograms. */
export function mergeHistograms(histograms: readonly Histogram[]): Histogram {
  const sum: Record<string, number> = {};
  for (const histogram of histograms)
    for (const [bound, count] of Object.entries(histogram)) sum[bound] = (sum[bound] ?? 0) + count;
  return sum;
}

export const histogramTotal = (histogram: Histogram): number =>
  Object.values(histogram).reduce((sum, count) => sum + count, 0);

/**
 * A lateness percentile in milliseconds. It is a bucket's upper bound, so it is never too low and
 * up to three times too high. Returns `Infinity` above a day, and `undefined` for an empty
 * histogram.
 * @param percent an integer from 1 to 100; 100 gives the maximum
 */
export function quantileMs(histogram: Histogram, percent: number): number | undefined {
  const rank = Math.ceil((histogramTotal(histogram) * percent) / 100);
  let reached = 0;
  for (const [bound, count] of Object.entries(histogram).sort(
    ([a], [b]) => Number(a) - Number(b),
  )) {
    reached += count;
    if (reached >= rank) return Number(bound);
  }
  return undefined;
}

export const hourMs = 3_600_000;
export const hourOf = (atMs: number): number => Math.floor(atMs / hourMs) * hourMs;

export type LatenessParts = {
  readonly store: LatenessStore;
  readonly system: System;
  readonly log: Log;
};

export type Lateness = {
  /**
   * Counts and logs one message's lateness. Pass it to `createRelease` as `onPublished`. Never
   * throws or blocks.
   */
  add(latenessMs: number): void;
  /**
   * Flushes unwritten counts, and resolves within a second even if the store hangs. Counts added
   * later need another `close`.
   */
  close(): Promise<void>;
};

/** The minimum interval between writes, and the timeout of each write. */
const writeEveryMs = 10_000;
/** App Engine ends an instance about 3 s after SIGTERM (`docs/internals/facts.md` D). */
const closeMs = 1_000;

/**
 * Records lateness for `pubsub-toolkit delay status`. Counts are buffered in memory and written at
 * most every 10 s. A crash or a store outage loses only counts. A log-based metric covers every
 * message.
 * @param level the level of the log line for each message (default: `info`)
 * @example
 * const lateness = createLateness({ store, system, log });
 * const release = createRelease({ ...parts, onPublished: lateness.add });
 */
export function createLateness(parts: LatenessParts, level: 'info' | 'debug' = 'info'): Lateness {
  refuseIgnored('createLateness', parts);
  parts = withGuardedObservers(parts);
  const { store, system, log } = parts;
  const { clock } = system;
  const counter = system.randomId();
  const hours = new Map<number, Histogram>();
  const unwritten = new Set<number>();
  let cancel: (() => void) | undefined;
  let isClosed = false;
  /** Writes are serialized so that an older count cannot overwrite a newer one. */
  let writing = Promise.resolve();

  const write = async () => {
    for (const hourAtMs of [...unwritten]) {
      const counts = hours.get(hourAtMs) ?? {};
      unwritten.delete(hourAtMs);
      try {
        await withTimeout(clock, writeEveryMs, 'put', store.put({ counter, hourAtMs, counts }));
      } catch (error) {
        unwritten.add(hourAtMs);
        log.warn({ reason: textOf(error) }, 'lateness not written; it will be retried');
      }
    }
    for (const hourAtMs of hours.keys())
      if (hourAtMs < hourOf(clock.nowMs()) && !unwritten.has(hourAtMs)) hours.delete(hourAtMs);
    if (unwritten.size > 0) writeLater();
  };
  const writeNow = () => {
    writing = writing.then(write);
    return writing;
  };
  const writeLater = () => {
    if (isClosed) return;
    cancel ??= clock.after(writeEveryMs, () => {
      cancel = undefined;
      void writeNow();
    });
  };

  return {
    add(latenessMs) {
      log[level]({ latenessMs }, 'delayed message published');
      const hourAtMs = hourOf(clock.nowMs());
      hours.set(hourAtMs, addToHistogram(hours.get(hourAtMs) ?? {}, latenessMs));
      unwritten.add(hourAtMs);
      writeLater();
    },
    async close() {
      isClosed = true;
      cancel?.();
      cancel = undefined;
      await withTimeout(clock, closeMs, 'the last write', writeNow()).catch(
        logFailure(log, 'warn', 'lateness not written before shutdown'),
      );
    },
  };
}

export type DelayStatusParts = Pick<DelayServices, 'ledger' | 'queues' | 'system' | 'options'> & {
  readonly lateness: LatenessStore;
  /** If `exists` is provided, the status also reports missing tasks. */
  readonly scheduler: Pick<Scheduler, 'stateOf'> & Partial<Pick<Scheduler, 'exists'>>;
};

export type DelayStatus = {
  readonly queues: readonly { readonly queue: string; readonly state: QueueState }[];
  /**
   * Entries by state; `overdue`: those that are pending or releasing though they were due more than
   * a minute ago.
   */
  readonly ledger: Readonly<Record<DelayState | 'overdue', number>>;
  /**
   * A sample of pending entries across all due times: how many were checked, and how many have no
   * task, for example after a queue purge. Those messages are not published until you run a repair.
   * Entries written in the last minute count as `tooNew` instead of `missing`, because their task
   * may still be created.
   */
  readonly tasks?: {
    readonly lookedFor: number;
    readonly missing: number;
    readonly tooNew?: number;
  };
  /**
   * The lateness of the messages published since `fromMs`, as bucket upper bounds: `Infinity` above
   * a day, or `null` if there were none.
   */
  readonly lateness: Readonly<
    { fromMs: number; count: number } & Record<'p50Ms' | 'p99Ms' | 'highestMs', number | null>
  >;
};

const sampleSize = 10;

const nothingIfDown = (error: unknown): undefined => {
  rethrowUnless(error, 'SERVICE_UNAVAILABLE');
};

/**
 * Reports whether delayed messages are being published, and how late. Read-only.
 * @returns a function that takes the hours of lateness history to include, extended back to the
 * start of an hour. It may throw STORE_UNAVAILABLE or SERVICE_UNAVAILABLE
 * @example
 * const status = createDelayStatus({ ledger, lateness, scheduler, queues: [queue], system });
 * const { ledger: { overdue } } = await status(24);
 */
export function createDelayStatus(
  parts: DelayStatusParts,
): (hours: number) => Promise<DelayStatus> {
  refuseIgnored('createDelayStatus', parts);
  const { scheduler, queues, system } = parts;
  const { storeTimeoutMs } = readOptions(delayOptions, parts.options);
  const ledger = withStoreTimeouts(parts.ledger, system.clock, storeTimeoutMs);
  const lateness = withStoreTimeouts(parts.lateness, system.clock, storeTimeoutMs);
  const exists = scheduler.exists?.bind(scheduler);

  return async (hours) => {
    // Use the store's clock, because the local clock may be off by more than the grace period.
    const { nowMs } = await ledger.look(hash('status'));
    const fromMs = hourOf(nowMs - hours * hourMs);
    const [
      states,
      pending,
      releasing,
      fired,
      cancelled,
      latePending,
      lateReleasing,
      histograms,
      tasks,
    ] = await Promise.all([
      Promise.all(queues.map(async (queue) => ({ queue, state: await scheduler.stateOf(queue) }))),
      ledger.count('pending'),
      ledger.count('releasing'),
      ledger.count('fired'),
      ledger.count('cancelled'),
      ledger.count('pending', nowMs - graceMs),
      ledger.count('releasing', nowMs - graceMs),
      lateness.since(fromMs),
      // An account may have permission to view a queue but not its tasks. The rest of the status is
      // still reported.
      exists && createTaskChecks(ledger, exists).sample(nowMs, sampleSize).catch(nothingIfDown),
    ]);
    const all = mergeHistograms(histograms);
    const highest = (percent: number) => quantileMs(all, percent) ?? null;
    return {
      queues: states,
      ledger: { pending, releasing, fired, cancelled, overdue: latePending + lateReleasing },
      ...(tasks && {
        tasks: {
          lookedFor: tasks.lookedFor,
          missing: tasks.missing.length,
          ...(tasks.tooNew > 0 && { tooNew: tasks.tooNew }),
        },
      }),
      lateness: {
        fromMs,
        count: histogramTotal(all),
        p50Ms: highest(50),
        p99Ms: highest(99),
        highestMs: highest(100),
      },
    };
  };
}

/** Whether every queue dispatches, nothing is overdue, and no task is missing. */
export const isOnTime = ({ queues, ledger, tasks }: DelayStatus): boolean =>
  queues.every(({ state }) => state === 'running') && ledger.overdue === 0 && !tasks?.missing;

/**
 * How long hourly lateness counts are kept. `pubsub-toolkit delay status` looks back a week at
 * most.
 */
export const latenessKeepMs = 8 * 86_400_000;

/**
 * Parses a stored histogram and drops invalid counts, so that one manually edited document cannot
 * corrupt the totals.
 */
export function readHistogram(stored: unknown): Histogram {
  const isCount = ([bound, count]: [string, unknown]) =>
    Number(bound) > 0 && Number.isSafeInteger(count) && Number(count) > 0;
  return Object.fromEntries(Object.entries(Object(stored)).filter(isCount)) as Histogram;
}
