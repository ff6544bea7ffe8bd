import { exponentialBackOff } from '../../core/back-off.ts';
import { textOf } from '../../core/errors.ts';
import type { Clock, Log } from '../../core/ports.ts';

export type DueWork = {
  /** The worker's name in log messages, such as `the relay`. */
  readonly name: string;
  /**
   * Processes due work once.
   * @returns whether to run another pass immediately; false if every attempt failed
   */
  readonly pass: (signal: AbortSignal) => Promise<boolean>;
  /**
   * Reports the earliest due time at or after `fromMs`, initially and on every change. Returns a
   * function that stops the watch.
   */
  readonly watch: (
    fromMs: number,
    onNext: (dueAtMs: number | undefined) => void,
    onError: (error: unknown) => void,
  ) => () => void;
  /** Whether each report replaces the previous one, so that work that has gone causes no pass. */
  readonly isWatchExact?: boolean | undefined;
  /** Whether the watch finds lost reports itself. It then replaces the passes at `pollMs`. */
  readonly isWatchPolled?: boolean | undefined;
  /** The current maximum interval between passes. */
  readonly pollMs: () => number;
  /**
   * The maximum interval after a pass that failed or found work, and while the watch is failing.
   * Defaults to 10 s and doubles with each idle pass, up to `pollMs`. These passes find what the
   * watch cannot report, such as work that another process left unfinished.
   */
  readonly recheckMs?: number;
  /** The delay before the first pass. By default it starts synchronously. */
  readonly firstPassMs?: number;
  readonly clock: Clock;
  readonly log: Log;
};

export type RunningWork = {
  /**
   * Stops starting new work and waits for work in flight. Wait 50 ms before you terminate the
   * Firestore client; otherwise a listener that is still opening causes an unhandled rejection.
   */
  stop(): Promise<void>;
};

/**
 * The initial back-off after a pass that made no progress, perhaps because another process holds
 * the work.
 */
const firstPauseMs = 100;
/**
 * Due times are assigned before their transaction commits, so a pass can miss work that commits
 * late.
 */
const lateCommitMs = 5_000;

/** A watch of the store, with the last due time that it reported. */
type Watch = {
  stop(): void;
  dueAtMs: number | undefined;
  hasReported: boolean;
  hasFailed: boolean;
};

/**
 * Runs passes while there is work, then sleeps until the store reports due work or `pollMs`
 * elapses. One watch stays open while idle, because opening a watch costs a read. Without `watch`
 * it only polls.
 */
export function startDueWork(work: Omit<DueWork, 'watch'> & Partial<DueWork>): RunningWork {
  const { name, pass, pollMs, recheckMs = 10_000, firstPassMs, clock, log } = work;
  const { watch = () => () => {}, isWatchExact, isWatchPolled } = work;
  const stopping = new AbortController();
  const { signal } = stopping;
  let idlePasses = Number.POSITIVE_INFINITY;
  let watching: Watch | undefined;
  /** Set while sleeping. */
  let onReport: (() => void) | undefined;

  const openWatch = (fromMs: number): Watch => {
    const opened: Watch = { stop() {}, dueAtMs: undefined, hasReported: false, hasFailed: false };
    const onNext = (dueAtMs: number | undefined) => {
      opened.dueAtMs = dueAtMs;
      opened.hasReported = true;
      if (opened === watching) onReport?.();
    };
    const onError = (error: unknown) => {
      log.warn(
        { reason: textOf(error) },
        `${name} cannot watch the store; falling back to polling`,
      );
      opened.hasFailed = true;
      onNext(undefined);
    };
    opened.stop = watch(fromMs - lateCommitMs, onNext, onError);
    return opened;
  };

  const closeWatch = () => {
    watching?.stop();
    watching = undefined;
  };

  /** The next due time, as seen during the last sleep. */
  let seenDueAtMs: number | undefined;
  let stuckPasses = 0;

  /**
   * Sleeps until work is due. If the due time is unchanged and was already reached at the last
   * pass, that pass made no progress, so the back-off grows.
   * @returns whether the sleep ended with nothing to report
   */
  const rest = (fromMs: number, longestMs: number): Promise<boolean> =>
    new Promise((resolve) => {
      const cancels: (() => void)[] = [];
      const wake = (isIdle: boolean) => {
        signal.removeEventListener('abort', onAbort);
        onReport = undefined;
        for (const cancel of cancels.splice(0)) cancel();
        resolve(isIdle);
      };
      const onAbort = () => wake(false);
      // Every sleep ends within `pollMs` anyway, and Node fires timers of 25 days or more
      // immediately.
      const wakeAfter = (delayMs: number) =>
        delayMs <= pollMs() && cancels.push(clock.after(Math.max(delayMs, 0), () => wake(false)));
      watching ??= openWatch(fromMs);
      const current = watching;
      const isIdle = () =>
        !current.hasFailed && (current.dueAtMs ?? Number.POSITIVE_INFINITY) > clock.nowMs();
      signal.addEventListener('abort', onAbort);
      cancels.push(clock.after(longestMs, () => wake(isIdle())));
      onReport = () => {
        const { dueAtMs, hasFailed } = current;
        // The first timer is the poll.
        if (isWatchExact && !hasFailed) for (const cancel of cancels.splice(1)) cancel();
        if (hasFailed) wakeAfter(recheckMs);
        if (dueAtMs === undefined) return;
        stuckPasses = dueAtMs === seenDueAtMs && dueAtMs <= fromMs ? stuckPasses + 1 : 0;
        const pauseMs = stuckPasses && exponentialBackOff(stuckPasses - 1, firstPauseMs, pollMs());
        seenDueAtMs = dueAtMs;
        wakeAfter(Math.max(dueAtMs - clock.nowMs(), pauseMs));
      };
      onReport();
      if (signal.aborted) onAbort();
    });

  const run = async () => {
    if (firstPassMs !== undefined) await rest(clock.nowMs(), firstPassMs);
    while (!signal.aborted) {
      const beganMs = clock.nowMs();
      const hadWork = await pass(signal).catch((error: unknown) => {
        log.warn({ reason: textOf(error) }, `pass of ${name} failed`);
        idlePasses = 0;
        return false;
      });
      // The pass's reads may have corrected a clock that was ahead of the store's.
      const fromMs = Math.min(beganMs, clock.nowMs());
      let isIdle =
        !hadWork && (await rest(fromMs, exponentialBackOff(idlePasses, recheckMs, pollMs())));
      // The rechecks after activity stay, because the watch polls rarely.
      const isAtRest = isWatchPolled && exponentialBackOff(idlePasses, recheckMs) >= pollMs();
      while (isIdle && isAtRest && watching?.hasReported) isIdle = await rest(fromMs, pollMs());
      idlePasses = isIdle ? idlePasses + 1 : 0;
      // Restart the watch from the last pass. Otherwise it would keep reporting stuck work and hide
      // the next due time.
      if (!isIdle) closeWatch();
    }
    closeWatch();
  };
  const running = run();
  return {
    stop() {
      stopping.abort();
      return running;
    },
  };
}
