import { textOf } from './errors.ts';
import type { Clock, Log } from './ports.ts';

export type DueWork = {
  /** Who works, for the log: `the relay`. */
  readonly name: string;
  /** One pass over what is due. @returns whether it is worth to look again at once: not where all that was tried failed */
  readonly pass: (signal: AbortSignal) => Promise<boolean>;
  /** Tells, now and at each change, when something is due next, of what is due at `fromMs` or later; returns the end. */
  readonly watch: (fromMs: number, onNext: (dueAtMs: number | undefined) => void, onError: (error: unknown) => void) => () => void;
  /** The longest rest, as it is now. */
  readonly pollMs: () => number;
  /**
   * The longest rest after a pass that failed or had work, and while the watch fails; 10 s by default. It doubles with each idle pass, up to `pollMs`.
   * These passes find what the watch cannot report, such as work that another process began and did not finish.
   */
  readonly recheckMs?: number;
  readonly clock: Clock;
  readonly log: Log;
};

export type RunningWork = {
  /**
   * Begins nothing more, and ends what is in flight. Terminate the Firestore client 50 ms later and not at once: a listen that it is opening then
   * would end as an unhandled rejection.
   */
  stop(): Promise<void>;
};

/** The first rest after a pass that could do nothing for what is due, which another process may be at. */
const firstPauseMs = 100;
/** Something is due from the instant at which its transaction began to be written, and a pass may have looked before the commit. */
const lateCommitMs = 5_000;

/** A watch of the store, with the last due time that it reported. */
type Watch = { stop(): void; dueAtMs: number | undefined; hasFailed: boolean };

/**
 * Makes pass after pass while there is something to do. Then rests until the store tells that something is due, and at most for `pollMs`.
 * While it is idle it keeps one watch open, because opening one costs a read.
 */
export function startDueWork({ name, pass, watch, pollMs, recheckMs = 10_000, clock, log }: DueWork): RunningWork {
  const stopping = new AbortController();
  const { signal } = stopping;
  let longestRestMs = Number.POSITIVE_INFINITY;
  let watching: Watch | undefined;
  /** Set during a rest. */
  let onReport: (() => void) | undefined;

  const openWatch = (fromMs: number): Watch => {
    const opened: Watch = { stop() {}, dueAtMs: undefined, hasFailed: false };
    const onNext = (dueAtMs: number | undefined) => {
      opened.dueAtMs = dueAtMs;
      if (opened === watching) onReport?.();
    };
    const onError = (error: unknown) => {
      log.warn({ reason: textOf(error) }, `${name} is not woken by the store; it looks from time to time`);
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

  /** The instant of what is due next, as the last rest saw it. */
  let seenDueAtMs: number | undefined;
  let pauseMs = 0;

  /**
   * Rests until something is due. If it is the same as at the last rest and was due at the pass, the pass could do nothing for it, and each rest is longer.
   * @returns whether the rest ended with nothing to report
   */
  const rest = (fromMs: number): Promise<boolean> =>
    new Promise((resolve) => {
      const cancels: (() => void)[] = [];
      const wake = (isIdle: boolean) => {
        signal.removeEventListener('abort', onAbort);
        onReport = undefined;
        for (const cancel of cancels.splice(0)) cancel();
        resolve(isIdle);
      };
      const onAbort = () => wake(false);
      // Every rest ends within `pollMs`, and Node fires a timer of 25 days or more at once.
      const wakeAfter = (delayMs: number) => delayMs <= pollMs() && cancels.push(clock.after(Math.max(delayMs, 0), () => wake(false)));
      watching ??= openWatch(fromMs);
      const current = watching;
      const isIdle = () => !current.hasFailed && (current.dueAtMs ?? Number.POSITIVE_INFINITY) > clock.nowMs();
      signal.addEventListener('abort', onAbort);
      cancels.push(clock.after(Math.min(pollMs(), longestRestMs), () => wake(isIdle())));
      onReport = () => {
        const { dueAtMs, hasFailed } = current;
        if (hasFailed) wakeAfter(recheckMs);
        if (dueAtMs === undefined) return;
        pauseMs = dueAtMs === seenDueAtMs && dueAtMs <= fromMs ? Math.min(Math.max(pauseMs * 2, firstPauseMs), pollMs()) : 0;
        seenDueAtMs = dueAtMs;
        wakeAfter(Math.max(dueAtMs - clock.nowMs(), pauseMs));
      };
      onReport();
      if (signal.aborted) onAbort();
    });

  const run = async () => {
    while (!signal.aborted) {
      const fromMs = clock.nowMs();
      const hadWork = await pass(signal).catch((error: unknown) => {
        log.warn({ reason: textOf(error) }, `pass of ${name} failed`);
        longestRestMs = recheckMs;
        return false;
      });
      const isIdle = !hadWork && (await rest(fromMs));
      longestRestMs = isIdle ? longestRestMs * 2 : recheckMs;
      // The next watch begins at the last pass: this one would stay at what cannot be done, and not tell what is next.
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
