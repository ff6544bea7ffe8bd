import type { Stored } from '../core/ports.ts';
import type { Cursor } from './cursor.ts';
import { restOfWaitMs, retryBackOffMs, streamLeaseRemainingMs } from './decide.ts';
import type { StreamPosition } from './store.ts';

export type StreamState = 'idle' | 'held' | 'blocked' | 'diverted' | 'waiting';

/**
 * When the next message of a stream is retried, by the store's clock; `undefined` if it has neither
 * failed nor asked for a delay. Without the option `retry`, the back-off is not stored but follows
 * from the attempts, and the subscription's retry policy may lengthen it.
 */
export function streamRetryAtMs(current: Stored<Cursor>): number | undefined {
  const restMs = restOfWaitMs(current);
  if (restMs !== undefined) return Math.ceil(current.nowMs + restMs);
  const { attempts, blocked } = current.record;
  const isBackingOff =
    attempts > 0 && blocked?.reason !== 'attempts' && streamLeaseRemainingMs(current) === 0;
  return isBackingOff ? Math.ceil(current.writtenAtMs + retryBackOffMs(attempts)) : undefined;
}

/**
 * The state of a stream, for the API, the CLI and the console.
 * @param lowest the first parked message, if the caller has looked for one
 */
export function streamState(
  current: Stored<Cursor>,
  lowest?: Pick<StreamPosition, 'epoch' | 'seq'>,
): StreamState {
  const { blocked, epoch, last } = current.record;
  if (blocked) return blocked.lane === undefined ? 'blocked' : 'diverted';
  if (streamLeaseRemainingMs(current) > 0) return 'held';
  const hasGap = lowest !== undefined && (lowest.epoch !== epoch || lowest.seq > last + 1);
  return hasGap || streamRetryAtMs(current) !== undefined ? 'waiting' : 'idle';
}
