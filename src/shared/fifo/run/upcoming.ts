import type { Message } from '../../core/message.ts';
import { turnMs } from '../../core/time.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import { arrivalOf } from '../arrival.ts';
import { type Cursor, highestTouchedSequence } from '../cursor.ts';
import { noDirective } from '../directives/decide.ts';
import type { FifoLayer } from '../options.ts';
import { hasParkedCopy } from '../parking/conflicts.ts';
import { isLarge } from '../parking/large-messages.ts';
import { continuesRun } from '../reconcile/decide.ts';
import { interruptsRun } from '../replay/decide-replay.ts';
import { rewindOf } from '../replay/rewind.ts';
import type { StreamPosition } from '../store.ts';
import type { StreamItem, WorkLimit } from '../stream-item.ts';
import { fitsUnit, type Turn, takesBacklogInUnits } from './claim.ts';
import { mayHaveCopy, mayRead } from './commit.ts';
import { createPrefetcher } from './prefetch.ts';

export const after = ({ position }: StreamItem): StreamPosition => ({
  ...position,
  seq: position.seq + 1,
});

export const identified = (
  { dedup }: FifoLayer,
  item: Omit<StreamItem, 'arrival'>,
  arrival = arrivalOf(item.message, item.position),
): StreamItem => ({
  ...item,
  arrival,
  work: validWorkOf(item.message, dedup.rules),
});

/** Whether a message may run after `last` without a turn of its own. */
export function mayFollow(
  layer: FifoLayer,
  held: Cursor,
  last: StreamItem,
  message: Message,
): boolean {
  const arrival = arrivalOf(message, after(last));
  // Protection: a run ends when a replay begins.
  if (interruptsRun(held, message, arrival, layer.directive?.() ?? noDirective)) return false;
  // Protection: a run continues only with a message that names its predecessor.
  return continuesRun(held, last.arrival, arrival);
}

/** The unfinished messages that a run has taken, starting at the head of its stream. */
export function createUpcoming(
  layer: FifoLayer,
  turn: Turn,
  head: Pick<StreamItem, 'delivery' | 'mayBeParked'>,
) {
  const { isBatched } = layer.dedup.executor;
  // A parked message may have a dead letter, which an operator may have discarded: after a replay,
  // or if a skip or run has stored the dead letter and then failed to move the cursor.
  const isTouched =
    turn.isParked && turn.position.seq <= highestTouchedSequence(turn.before?.record ?? {});
  const check = isTouched || rewindOf(turn.lease.record()) ? layer.unlessRemoved : undefined;
  // A run keeps the room of a large message, so it takes no parked messages after it.
  const prefetcher = createPrefetcher(layer, turn.isParked && !isLarge(layer, turn.message), check);
  const items = [identified(layer, { ...turn, ...head }), ...(turn.followers ?? [])];
  const beganMs = layer.clock.monotonicMs();
  let commits = 0;
  let isTurnOver = false;
  let isSurplus = false;
  let hasLeftWork = false;
  const returnsToUnits = () => {
    const last = layer.units && takesBacklogInUnits(layer) ? items.at(-1) : undefined;
    const message = last && layer.deliveries.messageOf(after(last));
    return message !== undefined && !!last && fitsUnit(layer, { position: after(last), message });
  };
  return {
    items,
    /** @returns `undefined` if the first message needs no check for a discard */
    checkHead: (): Promise<void> | undefined =>
      check?.(turn.message).then((message) => {
        items[0] = identified(layer, { ...turn, ...head, message });
      }),
    /** See `Group.checkTurn`. */
    checkTurn({ context }: WorkLimit): void {
      const ranMs = layer.clock.monotonicMs() - beganMs;
      const hasHadTurn = ranMs >= turnMs;
      commits += 1;
      if (hasHadTurn) turn.busy?.join();
      // Protection: surplus streams take breaks without their leases.
      const isCrowded = hasHadTurn && turn.busy?.isSurplus(ranMs / commits) === true;
      if (isCrowded) layer.deliveries.activityOf(turn.position.stream).noteContention();
      // Another worker could not continue with a message that waits in this process.
      isSurplus = isCrowded && !items.at(-1)?.delivery;
      // Protection: a busy stream gives up its slot to other work.
      const isWanted = context.slotSharing?.isWanted() || turn.ticket?.isWanted();
      isTurnOver = (hasHadTurn && (Boolean(isWanted) || isSurplus)) || returnsToUnits();
    },
    /** A group that has begun may fill up. */
    beginGroup(): void {
      isTurnOver = false;
    },
    /** Whether the end of the turn has kept an available message from running. */
    hasLeftWork: () => hasLeftWork,
    /** See `RunEnd.isSurplus`. */
    isSurplus: () => isSurplus && hasLeftWork,
    peek: prefetcher.peek,
    /** See `Group.item`. A run ends, and frees its stream, when this offers no next message. */
    async take(index: number, guard: WorkLimit, isInTransaction = false) {
      const last = items.at(-1);
      if (!last || items.length !== index) return items[index];
      const position = after(last);
      const accepts = (message: Message) => {
        hasLeftWork = isTurnOver;
        return !isTurnOver && mayFollow(layer, turn.lease.record(), last, message);
      };
      const next = await prefetcher.next(position, guard, accepts, mayRead(layer, isInTransaction));
      if (next) items.push(identified(layer, next));
      return items[index];
    },
    prefetchAfter(item: StreamItem): void {
      if (isBatched || mayRead(layer, true)) prefetcher.prefetch(after(item));
    },
    /** See `Group.readAhead`. */
    readAhead(size: number) {
      const last = items.at(-1);
      const readCopy = async (item: StreamItem) => {
        if (item.delivery && mayHaveCopy(layer, item))
          item.isParkedCopy ??= await hasParkedCopy(layer, item);
      };
      return Promise.all([
        last && prefetcher.load(after(last), isBatched ? 1 : size),
        ...items.map(readCopy),
      ]);
    },
  };
}
