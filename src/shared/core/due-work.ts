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

/** Makes pass after pass while there is something to do. Then rests until the store tells that something is due, and at most for `pollMs`. */
export function startDueWork({ name, pass, watch, pollMs, clock, log }: DueWork): RunningWork {
  const stopping = new AbortController();
  const { signal } = stopping;

  const passed = () =>
    pass(signal).catch((error: unknown) => {
      log.warn({ reason: textOf(error) }, `pass of ${name} failed`);
      return false;
    });

  /** The instant of what is due next, as the last rest saw it. */
  let seenDueAtMs: number | undefined;
  let pauseMs = 0;

  /** Rests until something is due. If it is the same as at the last rest, the pass could do nothing for it, and each rest is longer. */
  const rest = (fromMs: number): Promise<void> =>
    new Promise((resolve) => {
      const cancels: (() => void)[] = [];
      const wake = () => {
        signal.removeEventListener('abort', wake);
        for (const cancel of cancels.splice(0)) cancel();
        resolve();
      };
      const wakeAfter = (delayMs: number) => cancels.push(clock.after(Math.max(delayMs, 0), wake));
      signal.addEventListener('abort', wake);
      wakeAfter(pollMs());
      const onNext = (dueAtMs: number | undefined) => {
        if (dueAtMs === undefined) return;
        pauseMs = dueAtMs === seenDueAtMs ? Math.min(Math.max(pauseMs * 2, firstPauseMs), pollMs()) : 0;
        seenDueAtMs = dueAtMs;
        wakeAfter(Math.max(dueAtMs - clock.nowMs(), pauseMs));
      };
      const onError = (error: unknown) =>
        log.warn({ reason: textOf(error) }, `${name} is not woken by the store; it looks from time to time`);
      // Each rest has a watch of its own, from the last pass on: one over everything would stay at what cannot be done, and not tell what is next.
      cancels.push(watch(fromMs - lateCommitMs, onNext, onError));
      if (signal.aborted) wake();
    });

  const run = async () => {
    while (!signal.aborted) {
      const fromMs = clock.nowMs();
      if (!(await passed())) await rest(fromMs);
    }
  };
  const running = run();
  return {
    stop() {
      stopping.abort();
      return running;
    },
  };
}
