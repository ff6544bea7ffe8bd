import { performance as loop } from 'node:perf_hooks';
import {
  clearTimeout as clearRealTimer,
  setImmediate as nextTurn,
  setTimeout as setRealTimer,
} from 'node:timers';
import type { Clock } from '../../shared/core/ports.ts';
import { stepMsOf, timerMsOf } from './time-values.ts';
import { timerHeap } from './timer-heap.ts';

/**
 * The one clock of an emulator: all three services use it for the current time and for timers.
 *
 * `track` registers work that a timer started, such as an HTTP dispatch. A manual advance waits for
 * tracked work before it continues, so that timers set by the response still run at their due time.
 */
export type Time = Clock & {
  /**
   * Runs once when `nowMs() >= dueAtMs`; an instant in the past runs as soon as possible. Returns a
   * function that cancels the timer.
   */
  at(dueAtMs: number, run: () => void): () => void;
  track<T>(work: Promise<T>): Promise<T>;
  /** Resolves when nothing is due now: every due timer has run, and tracked work has ended. */
  settled(): Promise<void>;
  /** Cancels every timer. */
  close(): void;
};

export type ManualTime = Time & {
  /**
   * Moves time forward, running the timers on the way in order, each at its due time. It waits for
   * the handlers of `connect` that they start.
   * @throws Error unless `ms` is a number from 0
   */
  advance(ms: number): Promise<void>;
  /**
   * Makes each advance wait for work outside the emulator: at its start, after the timers of each
   * instant, and at its end.
   * @param begin called once for each advance
   * @returns a function that removes the wait
   */
  waitFor(begin: () => (step: AdvanceStep) => Promise<void>): () => void;
};

type AdvanceStep = 'start' | 'timers' | 'end';

export const isManual = (time: Time): time is ManualTime => 'advance' in time;

/**
 * Node fires a timer of more than 2^31-1 ms at once, so a longer wait is split into several timers.
 */
const maxTimerMs = 2 ** 31 - 1;

function trackedWork() {
  const inFlight = new Set<Promise<unknown>>();
  return {
    inFlight,
    track<T>(work: Promise<T>): Promise<T> {
      const ended: Promise<unknown> = work.then(
        () => inFlight.delete(ended),
        () => inFlight.delete(ended),
      );
      inFlight.add(ended);
      return work;
    },
  };
}

/** Two turns of the event loop let data that has already reached a socket be read. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
}

/** Runs after `count` turns of the event loop, even if a test has faked the global timers. */
export function afterTurns(count: number, run: () => void): void {
  if (count === 0) run();
  else nextTurn(afterTurns, count - 1, run);
}

export type Timers = Pick<Clock, 'after'>;

/** Real timers that do not keep the process alive, and that a test's fake timers do not fire. */
export const backgroundTimers: Timers = {
  after(delayMs, run) {
    const timer = setRealTimer(run, delayMs).unref();
    return () => clearRealTimer(timer);
  },
};

/** A real monotonic clock, even under manual time, for measuring what real processes do. */
export const realMonotonicMs = (): number => performance.now();

/**
 * The system clock. All timers share one Node timer, because thousands of leases start and end each
 * second and few expire.
 */
export function realTime(): Time {
  const timers = timerHeap<() => void>();
  const { inFlight, track } = trackedWork();
  const nowMs = () => Date.now();
  let armed: { readonly timer: NodeJS.Timeout; readonly dueAtMs: number } | undefined;

  const disarm = () => {
    clearTimeout(armed?.timer);
    armed = undefined;
  };
  const arm = () => {
    const dueAtMs = timers.nextAtMs();
    if (dueAtMs === undefined) return disarm();
    if (armed && armed.dueAtMs <= dueAtMs) return;
    disarm();
    armed = {
      dueAtMs,
      timer: setTimeout(fire, Math.min(Math.max(dueAtMs - nowMs(), 0), maxTimerMs)),
    };
  };
  const fire = () => {
    armed = undefined;
    try {
      for (let due = timers.take(nowMs()); due; due = timers.take(nowMs())) due.value();
    } finally {
      arm();
    }
  };
  const at = (dueAtMs: number, run: () => void) => {
    const timer = timers.add(dueAtMs, run);
    arm();
    return () => timers.cancel(timer);
  };
  return {
    nowMs,
    monotonicMs: realMonotonicMs,
    at,
    after: (delayMs, run) => at(nowMs() + delayMs, run),
    track,
    async settled() {
      for (;;) {
        await turns();
        if (inFlight.size > 0) await Promise.all(inFlight);
        else if ((timers.nextAtMs() ?? Number.POSITIVE_INFINITY) > nowMs()) return;
      }
    },
    close() {
      timers.clear();
      disarm();
    },
  };
}

/**
 * If the event loop is never idle, `afterIdle` gives up after this multiple of the requested idle
 * time.
 */
const busyFactor = 40;

/**
 * Runs once the event loop has been idle for `idleMs` in total, and returns a cancel function. Time
 * spent computing or waiting for a core does not count, so a busy machine does not cut short a wait
 * for work in this process.
 */
function afterIdle(idleMs: number, run: () => void): () => void {
  const start = loop.eventLoopUtilization();
  const check = () => {
    const { idle, active } = loop.eventLoopUtilization(start);
    if (idle >= idleMs || idle + active >= idleMs * busyFactor) run();
    else timer = setTimeout(check, Math.ceil(idleMs - idle));
  };
  let timer = setTimeout(check, idleMs);
  return () => clearTimeout(timer);
}

/**
 * How long a manual clock waits for work that its timers started, such as an HTTP request, before
 * it advances further. Measured in real ms of event loop idle time. The wait is limited because
 * that work may itself be waiting for the clock to advance.
 */
const maxIdleWaitMs = 250;

/** Sets the date and time of a manual clock back. Each timer keeps its remaining wait. */
type SetBack = (toMs: number) => void;

/** A registered symbol, because a test runner may load the package twice. */
const setBackKey = Symbol.for('pubsub-toolkit.time.setBack');

/** The function that sets a clock back; `undefined` unless the clock comes from `manualTime`. */
export const setBackOf = (time: Time | undefined): SetBack | undefined => Object(time)[setBackKey];

/**
 * Creates a clock that moves only when it is advanced. The public `manualTime` parses its start
 * time, and then calls this function.
 */
export function manualTime(startAtMs = Date.UTC(2026, 0, 1)): ManualTime {
  // Timers follow this time, which never goes back. `nowMs` returns this time minus `setBackMs`.
  let steadyMs = startAtMs;
  let setBackMs = 0;
  const timers = timerHeap<() => void>();
  const { inFlight, track } = trackedWork();

  const waitForWork = async () => {
    await turns();
    if (inFlight.size === 0) return;
    const timedOut = Promise.withResolvers<void>();
    const cancel = afterIdle(maxIdleWaitMs, timedOut.resolve);
    await Promise.race([Promise.all(inFlight), timedOut.promise]);
    cancel();
  };
  const runDue = async () => {
    for (let due = timers.take(steadyMs); due; due = timers.take(steadyMs)) {
      due.value();
      await waitForWork();
    }
  };
  const outside = new Set<Parameters<ManualTime['waitFor']>[0]>();
  const advance = async (ms: number) => {
    const untilMs = steadyMs + stepMsOf(ms);
    const waits = [...outside].map((begin) => begin());
    const waitForOutside = async (step: AdvanceStep) => {
      for (const wait of waits) await wait(step);
    };
    const runTimers = async () => {
      for (
        let atMs = timers.nextAtMs();
        atMs !== undefined && atMs <= Math.min(untilMs, Number.MAX_VALUE);
        atMs = timers.nextAtMs()
      ) {
        steadyMs = Math.max(steadyMs, atMs);
        await runDue();
        await waitForOutside('timers');
      }
    };
    await waitForWork();
    await waitForOutside('start');
    await runTimers();
    if (Number.isFinite(untilMs)) steadyMs = Math.max(steadyMs, untilMs);
    await waitForOutside('end');
    await runTimers();
  };
  const at = (dueAtMs: number, run: () => void) => {
    const timer = timers.add(dueAtMs, run);
    return () => timers.cancel(timer);
  };
  const time: ManualTime = {
    nowMs: () => steadyMs - setBackMs,
    monotonicMs: () => steadyMs,
    at: (dueAtMs, run) => at(timerMsOf('at', dueAtMs) + setBackMs, run),
    after: (delayMs, run) => at(steadyMs + timerMsOf('after', delayMs), run),
    track,
    advance,
    waitFor(begin) {
      outside.add(begin);
      return () => void outside.delete(begin);
    },
    settled: () => waitForWork().then(runDue),
    close: timers.clear,
  };
  const setBack: SetBack = (toMs) => {
    setBackMs = steadyMs - toMs;
  };
  return Object.assign(time, { [setBackKey]: setBack });
}
