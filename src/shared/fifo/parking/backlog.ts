import { BoundedCache } from '../../core/bounded-cache.ts';
import type { Clock } from '../../core/ports.ts';
import { type CursorAccess, readCursor, readParked } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { StreamPosition } from '../store.ts';
import {
  firstPaceOf,
  isStopped,
  leastLookahead,
  paceAfter,
  type StreamPace,
} from './decide-backlog.ts';
import type { LocalDeliveries, LocalDelivery } from './local-deliveries.ts';

/** The held deliveries of one stream, each with the function that ends its hold. */
type Held = {
  readonly releases: Map<LocalDelivery, (isNear: boolean) => void>;
  pace: StreamPace;
  cancelPoll(): void;
};

type BacklogParts = CursorAccess & { readonly clock: Clock; readonly deliveries: LocalDeliveries };

export type HeldBacklog = ReturnType<typeof createBacklog>;

const idOf = ({ stream, epoch }: StreamPosition): string => `${epoch} ${stream}`;

/** Holds the deliveries that are far ahead of their streams. `decide-backlog.ts` has the rules. */
export function createBacklog(parts: BacklogParts) {
  const { clock, deliveries } = parts;
  const streams = new Map<string, Held>();
  /** The cursor positions at which streams were found stopped. */
  const stoppedAt = new BoundedCache<string, number>(2_000);

  const advance = (held: Held, last: number): void => {
    held.pace = paceAfter(held.pace, last, clock.monotonicMs());
    for (const [{ position }, release] of held.releases)
      if (position.seq - last <= held.pace.lookahead) release(true);
  };
  const stop = (id: string, { pace, releases }: Held): void => {
    stoppedAt.set(id, pace.last);
    for (const release of releases.values()) release(false);
  };

  const poll = async (position: StreamPosition, held: Held): Promise<void> => {
    const idleMs = () => clock.monotonicMs() - held.pace.advancedAtMs;
    // A run of this process reports its progress itself.
    if (deliveries.isRunning(position))
      return isStopped(undefined, true, idleMs()) ? stop(idOf(position), held) : undefined;
    const cursor = await readCursor(parts, position.stream);
    if (cursor && cursor.record.epoch !== position.epoch) return stop(idOf(position), held);
    advance(held, cursor?.record.last ?? held.pace.last);
    if (streamLeaseRemainingMs(cursor) === 0) releaseLowest(held);
    if (!isStopped(cursor, false, idleMs())) return;
    const head = { ...position, seq: held.pace.last + 1 };
    const message = deliveries.messageOf(head) ?? (await readParked(parts, head)).parked;
    if (isStopped(cursor, message !== undefined, idleMs())) stop(idOf(position), held);
  };

  const pollLater = (position: StreamPosition, held: Held): void => {
    const pollNow = async () => {
      // While the store is unavailable, nothing can be parked either.
      await poll(position, held).catch(() => {});
      for (const [delivery, release] of held.releases) if (delivery.leftMs() <= 0) release(false);
      if (held.releases.size > 0) pollLater(position, held);
    };
    held.cancelPoll = clock.after(held.pace.pollMs, () => void pollNow());
  };

  return {
    /** The delta of a message in a stream with held deliveries, which saves a read of the cursor. */
    deltaOf(position: StreamPosition): number | undefined {
      const held = streams.size > 0 ? streams.get(idOf(position)) : undefined;
      return held && position.seq - held.pace.last;
    },
    isFarAhead: (position: StreamPosition, delta: number): boolean =>
      delta > leastLookahead &&
      delta > (streams.get(idOf(position))?.pace.lookahead ?? 0) &&
      stoppedAt.get(idOf(position)) !== position.seq - delta,
    /** @returns true once the stream is near; false if it has stopped, or the delivery must end */
    hold(delivery: LocalDelivery, delta: number): Promise<boolean> {
      const { position, context } = delivery;
      const id = idOf(position);
      const held: Held = streams.get(id) ?? {
        releases: new Map(),
        pace: firstPaceOf(position.seq - delta, clock.monotonicMs()),
        cancelPoll() {},
      };
      if (!streams.has(id)) pollLater(position, held);
      streams.set(id, held);
      return new Promise((resolve) => {
        const onAbort = () => release(false);
        const release = (isNear: boolean) => {
          context.signal.removeEventListener('abort', onAbort);
          held.releases.delete(delivery);
          resolve(isNear);
          if (held.releases.size > 0) return;
          held.cancelPoll();
          streams.delete(id);
        };
        context.signal.addEventListener('abort', onAbort);
        held.releases.set(delivery, release);
      });
    },
    /** Called by a run after each commit, with the last completed position. */
    onProgress(position: StreamPosition): void {
      const held = streams.size > 0 ? streams.get(idOf(position)) : undefined;
      if (held) advance(held, position.seq);
    },
    /** Lets every held delivery be parked. */
    endHolds(): void {
      for (const [id, held] of streams) stop(id, held);
    },
  };
}

/**
 * A free stream may need a delivery to continue: to skip what a filter excludes, or to run a parked
 * message whose worker has died.
 */
function releaseLowest({ releases }: Held): void {
  const [[, release] = []] = [...releases].sort(([a], [b]) => a.position.seq - b.position.seq);
  release?.(false);
}
