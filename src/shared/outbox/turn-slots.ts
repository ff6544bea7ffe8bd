import { forEachConcurrently, waitAtMost } from '../core/time.ts';
import { createLimiter } from './limiter.ts';
import { slowMs } from './publishing.ts';
import { entriesAtOnce, streamsAtOnce, type TurnParts } from './relay-turns.ts';
import { sharesCalls } from './store.ts';

const mostTurnsOf = ({ streams }: TurnParts) => (sharesCalls(streams) ? 100 : streamsAtOnce);

/**
 * Limits the concurrent turns of streams. A turn holds a page of entries in memory, so it needs one
 * of `streamsAtOnce` slots. Among more turns than that, a stream whose page is small goes without
 * one, so that many streams share each store call.
 */
export function createTurnSlots(parts: TurnParts, signal: AbortSignal) {
  const { streams, system, storeTimeoutMs } = parts;
  const limited = createLimiter(system.clock, mostTurnsOf(parts), storeTimeoutMs);
  const inSlot = createLimiter(system.clock, streamsAtOnce, storeTimeoutMs);
  let turns = 0;
  const isSmall = (stream: string) => {
    const asking = stream !== '' && !signal.aborted && streams.isPageSmall?.(stream, entriesAtOnce);
    return asking && waitAtMost(system.clock, slowMs, asking);
  };

  return <T>(stream: string, turn: () => Promise<T>): Promise<T> =>
    limited(async () => {
      try {
        return await (++turns > streamsAtOnce && (await isSmall(stream)) ? turn() : inSlot(turn));
      } finally {
        turns -= 1;
      }
    });
}

/**
 * Gives each stream a turn, within the limits of `createTurnSlots`, until the signal aborts.
 * @param turn `isNext` if no earlier stream still waits for its turn
 */
export function forEachStream(
  parts: TurnParts,
  names: AsyncIterable<string> | Iterable<string>,
  turn: (stream: string, isNext: boolean) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const admitted = createTurnSlots(parts, signal);
  const waiting = new Set<string>();
  const start = async (stream: string) => {
    const [next] = waiting;
    waiting.delete(stream);
    if (!signal.aborted) await turn(stream, stream === next);
  };
  const work = (stream: string) => {
    waiting.add(stream);
    return admitted(stream, () => start(stream));
  };
  const most = mostTurnsOf(parts);
  // Turns that start together share their calls, so free places are filled in waves.
  const resumeBelow = Math.max(most / 4, streamsAtOnce);
  return forEachConcurrently(most, names, work, () => !signal.aborted, resumeBelow);
}
