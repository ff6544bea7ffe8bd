import { setImmediate as nextTurn } from 'node:timers/promises';
import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import { system } from '../../../src/shared/core/time.ts';

/**
 * The manual time of one process. The driver moves it in step with the emulator's time, and only
 * while the process is idle (see `Stage.tick`). So no lease and no timeout expires because the
 * machine is slow.
 */
export type ProcessTime = {
  readonly system: System;
  /** The process is not idle until this work has ended. */
  track<T>(work: Promise<T>): Promise<T>;
  /** Tracks every call of a port. */
  tracked<Port extends object>(port: Port): Port;
  /**
   * Resolves when new work may start: at once, unless `rest` was called since the last `advanceTo`.
   */
  open(): Promise<void>;
  /** Holds back new work, and resolves when the process is idle. */
  rest(): Promise<void>;
  /** Sets the clock and runs no timer, which is what a thawed process sees first. */
  skipTo(atMs: number): void;
  /** Sets the clock, runs the timers that are due, and lets new work start. */
  advanceTo(atMs: number): void;
  /** Resolves at the next `advanceTo`. */
  nextTick(): Promise<void>;
};

/**
 * The library's pauses between retries are short and jittered. They take no time here, so that a
 * retry needs no tick. Its polling intervals are whole numbers and must wait for a tick, or the
 * process would never be idle.
 */
const isRetryPause = (delayMs: number): boolean => delayMs < 2_000 && !Number.isInteger(delayMs);

export function createProcessTime(startMs: number): ProcessTime {
  const timers = timerHeap<() => void>();
  const underWay = new Set<Promise<unknown>>();
  let nowMs = startMs;
  let tick = Promise.withResolvers<void>();
  let isResting = false;

  const track: ProcessTime['track'] = (work) => {
    const forget = () => underWay.delete(ended);
    const ended: Promise<unknown> = work.then(forget, forget);
    underWay.add(ended);
    return work;
  };
  async function* trackedItems(items: AsyncIterable<unknown>) {
    const iterator = items[Symbol.asyncIterator]();
    for (let next = await track(iterator.next()); !next.done; next = await track(iterator.next()))
      yield next.value;
  }
  const tracked: ProcessTime['tracked'] = (port) =>
    new Proxy(port, {
      get(target, property) {
        const call: unknown = Reflect.get(target, property);
        if (typeof call !== 'function') return call;
        return (...args: unknown[]) => {
          const answer = Reflect.apply(call, target, args);
          if (answer instanceof Promise) return track(answer);
          if (Symbol.asyncIterator in Object(answer)) return trackedItems(answer);
          return property === 'beside' ? tracked(answer) : answer;
        };
      },
    });
  const after = (delayMs: number, run: () => void) => {
    if (delayMs > 0 && !isRetryPause(delayMs)) {
      const timer = timers.add(nowMs + delayMs, run);
      return () => timers.cancel(timer);
    }
    let isCancelled = false;
    void track(nextTurn()).then(() => isCancelled || run());
    return () => {
      isCancelled = true;
    };
  };

  return {
    system: { ...system, clock: { nowMs: () => nowMs, monotonicMs: () => nowMs, after } },
    track,
    tracked,
    open: async () => (isResting ? tick.promise : undefined),
    async rest() {
      isResting = true;
      do {
        await Promise.all(underWay);
        // Whoever got an answer makes its next call before the next turn of the event loop.
        await nextTurn();
      } while (underWay.size > 0);
    },
    skipTo(atMs) {
      nowMs = atMs;
    },
    advanceTo(atMs) {
      nowMs = atMs;
      for (let due = timers.take(nowMs); due; due = timers.take(nowMs)) due.value();
      isResting = false;
      tick.resolve();
      tick = Promise.withResolvers();
    },
    nextTick: () => tick.promise,
  };
}
