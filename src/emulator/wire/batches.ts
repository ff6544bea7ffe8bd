import { afterTurns } from '../core/time.ts';

export type Batches = {
  /** Runs it after all earlier ones: at once, unless the present batch is full. */
  run(handle: () => void): void;
  /** Drops what waits. */
  close(): void;
};

const leastBatch = 8;

/**
 * Node sends the body of an answer, asks for its trailers and sends those in a turn of the event
 * loop each.
 */
const turnsToLeave = 3;

/**
 * Lets the first answers to a burst of calls leave before the rest is handled, so that client and
 * emulator work at the same time. Answered all at once, the calls come back as one burst, and each
 * side idles half of the time.
 */
export function createBatches(): Batches {
  const waiting: (() => void)[] = [];
  let handled = 0;
  /**
   * Each in a callback of its own, so that its answer is written before the next one is handled.
   */
  const releaseOne = () => afterTurns(1, () => waiting.shift()?.());
  const next = (): void => {
    // A long queue goes in large batches: each costs writes to the socket, and a commit to a data
    // folder.
    handled = Math.min(waiting.length, Math.max(leastBatch, waiting.length >> 2));
    if (handled > 0) afterTurns(turnsToLeave, next);
    for (let count = 0; count < handled; count++) releaseOne();
  };
  return {
    run(handle) {
      if (handled >= leastBatch) return void waiting.push(handle);
      if (handled++ === 0) afterTurns(turnsToLeave - 1, next);
      if (waiting.length === 0) return handle();
      waiting.push(handle);
      releaseOne();
    },
    close: () => void waiting.splice(0),
  };
}
