import { setTimeout as pause } from 'node:timers/promises';
import { seconds } from './decide-messages.ts';
import { textOf } from './programs.ts';
import type { Note } from './steps.ts';

export type Attempts = {
  readonly maxCount: number;
  /** The pause before each repeat. */
  readonly pauseMs: number;
  /** Ends a pause, and prevents further attempts. */
  readonly signal: AbortSignal;
  readonly note: Note;
};

/**
 * Repeats the work after any error, and notes each error that led to a repeat.
 * @throws the error of the last attempt, or an AbortError
 */
export async function withAttempts(
  { maxCount, pauseMs, signal, note }: Attempts,
  work: () => Promise<void>,
): Promise<void> {
  for (let count = 1; count < maxCount; count++) {
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      note(`Attempt ${count} of ${maxCount} failed:\n${textOf(error)}`);
      note(`Waiting ${seconds(pauseMs)} before the next attempt.`);
      await pause(pauseMs, undefined, { signal });
    }
  }
  await work();
}
