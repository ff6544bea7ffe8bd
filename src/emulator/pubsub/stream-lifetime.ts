import { seededRandom } from '../core/faults.ts';
import type { Timers } from '../core/time.ts';

const shortestMs = 60_000;
const longestMs = 90_000;
/**
 * grpc-js reports an error status at once, ahead of responses that it has not decoded yet, and
 * Google's client then drops those. So the status follows the last messages after this time.
 */
const readMs = 100;

/** Starts the lifetime of a stream. @returns a function that cancels its end */
export type LimitLifetime = (stream: { stopSending(): void; end(): void }) => () => void;

/** Ends each StreamingPull after 60 to 90 seconds, as the service does (`docs/internals/facts.md` A.4). */
export function createLifetimes(timers: Timers): LimitLifetime {
  const random = seededRandom(1);
  return ({ stopSending, end }) => {
    const sendingMs = shortestMs + Math.floor(random() * (longestMs - shortestMs - readMs));
    let cancel = timers.after(sendingMs, () => {
      stopSending();
      cancel = timers.after(readMs, end);
    });
    return () => cancel();
  };
}
