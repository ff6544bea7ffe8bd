import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';

/**
 * The one true time of a run. Everything that happens is an event at an instant; between two events
 * all that follows from the first has happened.
 */
export type VirtualTime = {
  nowMs(): number;
  /** @returns cancels it */
  at(atMs: number, run: () => void): () => void;
  pause(ms: number): Promise<undefined>;
  /** Moves to an instant at once. Events that were due earlier happen then, in their order. */
  jumpTo(atMs: number): void;
  /** Lets everything happen that is due until then. */
  runUntil(untilMs: number): Promise<void>;
};

/**
 * Has all promises go on that can. A turn of the event loop does that too, and takes three times as
 * long as all else in a run. Node has no documented name for it.
 */
const settle = (process as unknown as { readonly _tickCallback: () => void })._tickCallback;

/** @param onStep is called before each event and each `runUntil`, which it fails by throwing */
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
  return {
    nowMs: () => nowMs,
    at(atMs, run) {
      const event = events.add(Math.max(atMs, nowMs), run);
      return () => events.cancel(event);
    },
    pause: (ms) =>
      new Promise((resolve) => void events.add(nowMs + Math.max(ms, 0), () => resolve(undefined))),
    jumpTo(atMs) {
      nowMs = Math.max(nowMs, atMs);
    },
    // Outside of promises: within one, no other goes on.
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
