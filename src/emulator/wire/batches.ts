import { afterTurns } from '../core/time.ts';

export type Batches = ReturnType<typeof createBatches>;

const minBatchSize = 8;

/**
 * Node needs three turns of the event loop for a response: to send the body, to ask for the
 * trailers, and to send the trailers.
 */
const turnsPerResponse = 3;

/**
 * Handles a burst of calls in batches, and sends each batch's responses before the next batch runs,
 * so that client and emulator work in parallel. If all calls were answered at once, the next calls
 * would arrive as another burst, and each side would be idle half of the time.
 */
export function createBatches() {
  const waiting: (() => void)[] = [];
  let handled = 0;
  /**
   * Runs each handler in its own callback, so that its response is written before the next handler
   * runs.
   */
  const releaseOne = () => afterTurns(1, () => waiting.shift()?.());
  const next = (): void => {
    // With many calls waiting, use larger batches, because each batch costs socket writes and, with
    // a data folder, a SQLite commit.
    handled = Math.min(waiting.length, Math.max(minBatchSize, waiting.length >> 2));
    if (handled > 0) afterTurns(turnsPerResponse, next);
    for (let count = 0; count < handled; count++) releaseOne();
  };
  return {
    /**
     * Runs a call's handler after all earlier handlers. Calls are handled in batches, so the
     * handler runs immediately unless the current batch is full.
     */
    run(handle: () => void) {
      if (handled >= minBatchSize) return void waiting.push(handle);
      if (handled++ === 0) afterTurns(turnsPerResponse - 1, next);
      if (waiting.length === 0) return handle();
      waiting.push(handle);
      releaseOne();
    },
    /** Drops the waiting handlers. */
    close: () => void waiting.splice(0),
  };
}
