import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Timer, timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';

export const startMs = Date.UTC(2026, 0, 1);
const maxEvents = 60_000;

export type Timeline = ReturnType<typeof createTimeline>;
export type Process = ReturnType<Timeline['newProcess']>;

/**
 * A scheduler on a manual clock, which runs timers and requests strictly one after another. A
 * request to a real server takes no time on that clock, and the next event waits for its response,
 * so machine load cannot change the order.
 *
 * A "turn" is one event and all of its microtasks. Whatever a turn starts is sorted by label, so
 * the number of `await`s in the code cannot change the order either. Equal labels keep their order.
 */
export function createTimeline() {
  const events = timerHeap<() => unknown>();
  let nowMs = startMs;
  let count = 0;
  const started: { readonly label: string; run(): void }[] = [];
  const atEndOfTurn = (label: string, run: () => void) => void started.push({ label, run });

  async function endTurn(): Promise<void> {
    await nextTurn();
    started.sort((a, b) => Number(a.label > b.label) - Number(a.label < b.label));
    for (const { run } of started.splice(0)) run();
  }

  function after(delayMs: number, run: () => unknown, label = '') {
    let isCancelled = false;
    let event: Timer<() => unknown> | undefined;
    atEndOfTurn(label, () => {
      if (!isCancelled) event = events.add(nowMs + Math.max(delayMs, 0), run);
    });
    return () => {
      isCancelled = true;
      if (event) events.cancel(event);
    };
  }

  return {
    nowMs: () => nowMs,
    after,
    atEndOfTurn,
    pause: (ms: number) => new Promise<void>((resolve) => void after(ms, resolve)),
    async advance(ms: number): Promise<void> {
      const untilMs = nowMs + ms;
      await endTurn();
      for (let event = events.take(untilMs); event; event = events.take(untilMs)) {
        if (++count > maxEvents) throw new Error(`the scenario has over ${maxEvents} events`);
        nowMs = event.dueAtMs;
        await event.value();
        await endTurn();
      }
      nowMs = untilMs;
    },
    /** After `kill`, the timers and requests of a process never run. */
    newProcess() {
      let isAlive = true;
      const clock: Clock = {
        nowMs: () => nowMs,
        monotonicMs: () => nowMs - startMs,
        after: (delayMs, run) => after(delayMs, () => void (isAlive && run())),
        afterTurn: (run) => void clock.after(0, run),
      };
      return {
        clock,
        /**
         * Resolves as a separate event of the scheduler, so that no other waiting code resumes with
         * it.
         */
        ownTurn: (label: string) =>
          new Promise<void>((resolve) => void after(0, () => isAlive && resolve(), label)),
        request: <T>(send: () => T | PromiseLike<T>) =>
          new Promise<T>((resolve, reject) => {
            after(
              0,
              () => isAlive && Promise.resolve().then(send).then(resolve, reject),
              'request',
            );
          }),
        kill() {
          isAlive = false;
        },
      };
    },
  };
}
