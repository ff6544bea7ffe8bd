import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';

/**
 * The global clock of a run. Everything happens in timed events, and all consequences of an event
 * run before the next event.
 */
export type VirtualTime = Clock & {
  /** @returns a function that cancels the event */
  at(atMs: number, run: () => void): () => void;
  pause(ms: number): Promise<undefined>;
  /** Jumps to a time. Events that were due earlier run at that time, in their original order. */
  jumpTo(atMs: number): void;
  /** Runs all events that are due up to `untilMs`. */
  runUntil(untilMs: number): Promise<void>;
};

/**
 * Runs all pending promise callbacks. A turn of the event loop would do the same, but takes three
 * times as long as the rest of a run. Node has no documented API for this.
 */
const settle = (process as unknown as { readonly _tickCallback: () => void })._tickCallback;

/** @param onStep is called before each event and each `runUntil`, and can throw to fail the run */
export function virtualTime(startMs: number, onStep?: () => void): VirtualTime {
  const events = timerHeap<() => void>();
  let nowMs = startMs;
  const run = (untilMs: number) => {
    onStep?.();
    settle();
    for (let event = events.take(untilMs); event; event = events.take(untilMs)) {
      nowMs = Math.max(nowMs, event.dueAtMs);
      onStep?.();
      event.value();
      settle();
    }
    nowMs = untilMs;
  };
  const at: VirtualTime['at'] = (atMs, run) => {
    const event = events.add(Math.max(atMs, nowMs), run);
    return () => events.cancel(event);
  };
  return {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs - startMs,
    at,
    after: (delayMs, run) => at(nowMs + delayMs, run),
    pause: (ms) =>
      new Promise((resolve) => void events.add(nowMs + Math.max(ms, 0), () => resolve(undefined))),
    jumpTo(atMs) {
      nowMs = Math.max(nowMs, atMs);
    },
    // Runs outside any promise callback, because other callbacks cannot be run from inside one.
    runUntil: (untilMs) =>
      new Promise((resolve, reject) =>
        setImmediate(() => {
          try {
            resolve(run(untilMs));
          } catch (error) {
            reject(error);
          }
        }),
      ),
  };
}
