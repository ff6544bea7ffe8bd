import type { Clock } from '../../core/ports.ts';
import { type CursorAccess, readCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { StreamPosition } from '../store.ts';
import {
  firstPaceOf,
  isFastEnough,
  leastLookahead,
  longestHoldMs,
  noHoldsMs,
  paceAfter,
  paceCheckMs,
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
  /** Set while deliveries are held. */
  let check: { advance: number; cancel(): void } | undefined;
  let noHoldsUntilMs = 0;

  const releaseAll = ({ releases }: Held): void => {
    for (const release of releases.values()) release(false);
  };
  const endHolds = (): void => {
    if (streams.size > 0) noHoldsUntilMs = clock.monotonicMs() + noHoldsMs;
    for (const held of streams.values()) releaseAll(held);
  };
  const checkPaceLater = (): void => {
    const checkPace = () => {
      // Protection: the backlog of a slow stream is parked.
      if (isFastEnough(check?.advance ?? 0)) checkPaceLater();
      else endHolds();
    };
    check = { advance: 0, cancel: clock.after(paceCheckMs, checkPace) };
  };

  const advance = (held: Held, last: number): void => {
    if (check) check.advance += Math.max(last - held.pace.last, 0);
    held.pace = paceAfter(held.pace, last);
    for (const [{ position }, release] of held.releases)
      if (position.seq - last <= held.pace.lookahead) release(true);
  };

  const poll = async (position: StreamPosition, held: Held): Promise<void> => {
    // A run of this process reports its progress itself.
    if (deliveries.isRunning(position)) return;
    const cursor = await readCursor(parts, position.stream);
    if (cursor && cursor.record.epoch !== position.epoch) return releaseAll(held);
    advance(held, cursor?.record.last ?? held.pace.last);
    if (streamLeaseRemainingMs(cursor) === 0) releaseLowest(held);
  };

  const pollLater = (position: StreamPosition, held: Held): void => {
    const pollNow = async () => {
      // Without a read, the holds end by their time limit.
      await poll(position, held).catch(() => {});
      if (held.releases.size > 0) pollLater(position, held);
    };
    held.cancelPoll = clock.after(held.pace.pollMs, () => void pollNow());
  };

  const forget = (id: string, held: Held): void => {
    held.cancelPoll();
    streams.delete(id);
    if (streams.size > 0) return;
    check?.cancel();
    check = undefined;
  };

  return {
    /** The delta of a message in a stream with held deliveries, which saves a read of the cursor. */
    deltaOf(position: StreamPosition): number | undefined {
      const held = streams.size > 0 ? streams.get(idOf(position)) : undefined;
      return held && position.seq - held.pace.last;
    },
    mustHold: (position: StreamPosition, delta: number): boolean =>
      delta > leastLookahead &&
      delta > (streams.get(idOf(position))?.pace.lookahead ?? 0) &&
      clock.monotonicMs() >= noHoldsUntilMs,
    /** @returns true once the stream is near; false if the delivery must be parked, or must end */
    hold(delivery: LocalDelivery, delta: number): Promise<boolean> {
      const { position, context } = delivery;
      const id = idOf(position);
      const held: Held = streams.get(id) ?? {
        releases: new Map(),
        pace: firstPaceOf(position.seq - delta),
        cancelPoll() {},
      };
      if (!streams.has(id)) pollLater(position, held);
      if (!check) checkPaceLater();
      streams.set(id, held);
      return new Promise((resolve) => {
        const end = () => release(false);
        // Protection: a hold ends after a few seconds.
        const cancelTimer = clock.after(longestHoldMs, end);
        const release = (isNear: boolean) => {
          cancelTimer();
          context.signal.removeEventListener('abort', end);
          held.releases.delete(delivery);
          resolve(isNear);
          if (held.releases.size === 0) forget(id, held);
        };
        context.signal.addEventListener('abort', end);
        held.releases.set(delivery, release);
      });
    },
    /** Called by a run after each commit, with the last completed position. */
    onProgress(position: StreamPosition): void {
      const held = streams.size > 0 ? streams.get(idOf(position)) : undefined;
      if (held) advance(held, position.seq);
    },
    /** Lets every held delivery be parked. */
    endHolds,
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
