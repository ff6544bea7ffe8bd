import { ack, type Context, nack, type Verdict } from '../../core/delivery.ts';
import type { Message } from '../../core/message.ts';
import { waitFor } from '../../core/wait.ts';
import { readCursor, readParked, writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import { failsToPark } from '../parking/park.ts';
import type { StreamPosition } from '../store.ts';
import type { WorkLimit } from '../stream-item.ts';
import { asideNameOf } from '../stream-names.ts';
import { firstAsideCheckMs } from './decide-restore.ts';
import { keepWaiting, otherNameOf } from './origins.ts';

// Some messages are parked where no run will take them: set aside after a restore, or under the
// name of another origin's cursor. A sweep delivers such a message again, and the parked copy
// stands in for Pub/Sub's until that delivery is settled (protocol 4.14, 4.15).

/** A sweep leaves the rest of the messages under one name after this many could not move. */
const maxUnmoved = 20;

/** Parks a message beside its stream, whose own position for it may be needed. */
export async function setAside(
  layer: FifoLayer,
  own: StreamPosition,
  message: Message,
): Promise<Verdict> {
  const position = { ...own, stream: asideNameOf(own.stream) };
  if (layer.early !== 'park' || (await failsToPark(layer, { position, message }, 'early')))
    return nack('early', firstAsideCheckMs);
  layer.telemetry.count('ptk.fifo.parked', { reason: 'restore' });
  // Without the timer, the next periodic sweep finds the message.
  await layer.wake?.(position.stream, waitFor(firstAsideCheckMs));
  return ack('parked');
}

/** Logs the first message after a restore, and wakes the messages that were set aside for it. */
export async function announceRestore(
  { log, wake }: FifoLayer,
  { stream, epoch, seq }: StreamPosition,
  last?: number,
) {
  log.warn(
    { stream, epoch, seq, last },
    "the publisher's database was restored; the stream continues with the first message after the restore",
  );
  await wake?.(asideNameOf(stream), waitFor(0));
}

/** Delivers a parked message again, under the given name or else its stream's own. */
export type Redeliver = (message: Message, context: Context, name?: string) => Promise<Verdict>;

export function createMisplaced(layer: FifoLayer, redeliver: Redeliver) {
  const { consumer, store, owns } = layer;

  /** @returns whether the position is free now */
  const move = async (position: StreamPosition, to: (message: Message) => Promise<Verdict>) => {
    const { parked, parkedVersion } = await readParked(layer, position);
    if (!parked) return true;
    if (owns && !(await owns(position, parked))) return false;
    const verdict = await to(parked);
    if (verdict.kind === 'nack') return false;
    if (verdict.kind === 'deadLetter') await layer.deadLetters.publish(parked, verdict);
    // Protection: a misplaced message is removed only once it is stored elsewhere or done.
    await store.unpark(position, parkedVersion);
    return true;
  };

  /** A stored cursor may be blocked for the epoch of another origin. */
  const unblock = async ({ stream, epoch }: StreamPosition) => {
    const current = await readCursor(layer, stream);
    if (current?.record.blocked?.epoch !== epoch || streamLeaseRemainingMs(current) > 0) return;
    const cursor = current.record;
    const write = { ...cursor, rev: cursor.rev + 1, opId: layer.peers.newId(), blocked: null };
    await writeCursor(layer, stream, write, current);
  };

  /** Moves a message that belongs to another origin. @returns whether the position is free now */
  const toOtherName = async (
    position: StreamPosition,
    { context }: WorkLimit,
  ): Promise<boolean> => {
    await unblock(position);
    return move(position, async (message) => {
      const { cursor } = await readParked(layer, position);
      const name = await otherNameOf(layer, position, message, cursor?.record);
      if (name === undefined) return nack('early');
      await keepWaiting(layer, { ...position, stream: name }, message);
      return redeliver(message, context, name);
    });
  };

  return {
    toOtherName,
    toAside: (position: StreamPosition): Promise<boolean> =>
      move(position, (message) => setAside(layer, position, message)),

    /**
     * Moves the messages of other origins that are parked in later epochs than a message at which
     * the stream waits.
     */
    async fromLaterEpochs(waiting: StreamPosition, limit: WorkLimit): Promise<void> {
      let position = await store.lowestFrom({ ...waiting, epoch: waiting.epoch + 1, seq: 0 });
      while (position && limit.mayContinue()) {
        const { cursor, parked } = await readParked(layer, position);
        const name = parked && (await otherNameOf(layer, position, parked, cursor?.record));
        const isMoved = name !== undefined && (await toOtherName(position, limit));
        position = await store.lowestFrom(
          isMoved ? position : { ...position, epoch: position.epoch + 1, seq: 0 },
        );
      }
    },

    /** Delivers the messages that were set aside. @returns how many are gone, and how many wait */
    async fromAside(name: string, { context, mayContinue }: WorkLimit) {
      const counts = { moved: 0, unmoved: 0 };
      let position: StreamPosition | undefined = await store.lowest(consumer, name);
      while (position && counts.unmoved < maxUnmoved && mayContinue()) {
        const isMoved = await move(position, (message) => redeliver(message, context));
        counts[isMoved ? 'moved' : 'unmoved'] += 1;
        position = await store.lowestFrom({ ...position, seq: position.seq + 1 });
      }
      return counts;
    },
  };
}
