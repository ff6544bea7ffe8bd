import type { DeliveryContext } from '../../core/delivery.ts';
import { textOf } from '../../core/errors.ts';
import type { SweepPlaces } from '../../core/ports.ts';
import { refuseUnreadable } from '../../core/records.ts';
import type { SlotSharing } from '../../core/slot-sharing.ts';
import { forEachConcurrently, requestTimeLimit, untilClose } from '../../core/time.ts';
import { cursorKeyOf } from '../cursor.ts';
import { readParked } from '../cursor-access.ts';
import { blockedRetryMs } from '../decide.ts';
import type { Redeliver } from '../restore/misplaced.ts';
import type { StreamEngine } from '../run/drain.ts';
import type { StreamPosition } from '../store.ts';
import type { Listed } from '../stream-item.ts';
import { createStreamSweep, type Sweep, waitsForOperator } from './sweep-stream.ts';

/** How many streams a sweep checks concurrently. */
const streamsAtOnce = 16;
/** The longest that a sweep waits for one stream's handler. */
const streamMs = 60_000;
/** Longer than the interval of the duplicate check. */
const lookAheadMs = 86_400_000;

/**
 * Runs parked messages that were left behind because a process crashed after completing their
 * predecessor (protocol 4.10). Parked messages are acked, so Pub/Sub will not redeliver them, and
 * without a sweep their stream would stall.
 *
 * @returns a function that sweeps one stream, or all streams that are due
 */
export function createSweep(
  layer: StreamEngine,
  redeliver: Redeliver,
): (stream?: string, slots?: SweepPlaces & Pick<DeliveryContext, 'slotSharing'>) => Promise<Sweep> {
  const { consumer, store, clock, log, sweepAfterMs, owns } = layer;
  const sweepStream = createStreamSweep(layer, redeliver);
  /** The stream at which the last sweep was interrupted. The next sweep continues after it. */
  let from: string | undefined;
  /** These options may have been deployed to free streams that an earlier process left blocked. */
  let looksAhead = layer.onPoison === 'retry' || layer.onNewEpoch === 'follow';

  async function* dueStreams(): AsyncIterable<Listed> {
    const nowMs = clock.nowMs();
    for await (const lowest of store.due(consumer, nowMs + (looksAhead ? lookAheadMs : 0), from))
      if (lowest.dueAtMs <= nowMs || (await isPostponedForOperator(lowest))) yield lowest;
  }
  const isPostponedForOperator = async ({ stream, dueAtMs }: Listed): Promise<boolean> =>
    dueAtMs > clock.nowMs() + blockedRetryMs(Number.POSITIVE_INFINITY) &&
    waitsForOperator(await store.get(cursorKeyOf(consumer, stream)));

  const isForeign = async (position: StreamPosition): Promise<boolean> => {
    if (!owns) return false;
    const { parked } = await readParked(layer, position);
    return parked !== undefined && !(await owns(position, parked));
  };

  return async (only, slots) => {
    const counts = { run: 0, removed: 0, gaps: 0, blocked: 0 };
    const { signal, inPlace }: SweepPlaces = slots ?? {
      signal: new AbortController().signal,
      inPlace: async (work) => void (await work()),
    };
    // A sweep of one stream, or without concurrency slots, has the time limit of a request. The
    // stream's timer continues a long backlog.
    const hasTime = slots && only === undefined ? () => true : requestTimeLimit(clock);
    const mayContinue = () => (slots?.mayBegin?.() ?? true) && hasTime() && !signal.aborted;
    const contextOf = (slotSharing: SlotSharing | undefined) =>
      ({ signal, deliverySource: 'stream', slotSharing }) as const;
    if (only !== undefined) {
      const context = contextOf(slots?.slotSharing);
      await sweepStream({ stream: only, counts, context, mayContinue });
      return counts;
    }
    let isLeft = false;
    const sweepListed = async (lowest: Listed, slot?: SlotSharing): Promise<void> => {
      const { stream } = lowest;
      from = stream;
      const hasTurn = requestTimeLimit(clock);
      try {
        // If this version postponed a message in a newer format, the newer version would never find
        // it due.
        refuseUnreadable(lowest, 'the lowest parked message');
        // If this sweep postponed another subscription's stream, that subscription's sweep might
        // never find it due.
        if (await isForeign(lowest)) return;
        // Postpone first, so that a stream that crashes this process cannot keep the next sweep
        // from reaching other streams.
        await store.postpone(lowest, clock.nowMs() + sweepAfterMs);
        await sweepStream({
          stream,
          counts,
          context: contextOf(slot),
          listed: lowest,
          mayContinue: () => mayContinue() && hasTurn(),
        });
        isLeft ||= !hasTurn();
      } catch (error) {
        log.error({ stream, reason: textOf(error) }, 'stream not swept');
      }
    };
    /**
     * Resolves once the sweep can move to another stream. A slower handler keeps its concurrency
     * slot until it ends.
     */
    const sweepInSlot = (lowest: Listed): Promise<void> =>
      new Promise((resolve, reject) => {
        const timed = (slot?: SlotSharing) =>
          sweepListed(lowest, slot).finally(clock.after(streamMs, resolve, untilClose));
        inPlace(timed).then(resolve, reject);
      });
    do {
      // The streams before `from` come in the next round.
      isLeft = from !== undefined;
      await forEachConcurrently(streamsAtOnce, dueStreams(), sweepInSlot, mayContinue);
      if (mayContinue()) from = undefined;
    } while (isLeft && mayContinue());
    looksAhead &&= !mayContinue();
    return counts;
  };
}
