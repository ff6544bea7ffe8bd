import { textOf } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { attribute } from '../../shared/core/message.ts';
import type { RecordStore, Stored } from '../../shared/core/ports.ts';
import { settledPut, versionOrAbsent } from '../../shared/core/records.ts';
import {
  type Cursor,
  commandedAt,
  cursorKeyOf,
  freshCursor,
  skippedNext,
  withLeaseReleased,
} from '../../shared/fifo/cursor.ts';
import { readCursor, readParked, sweepSoon } from '../../shared/fifo/cursor-access.ts';
import { streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import type { StreamPosition } from '../../shared/fifo/store.ts';
import { cursorNameOf, isAsideName } from '../../shared/fifo/stream-names.ts';
import type { CommandContext } from './context.ts';

/** How long a stream stays leased if a command crashes. */
export const commandLeaseMs = 10_000;
/** How often a forced command competes with the worker for a stream. */
const forcedTries = 5;

/**
 * Computes the cursor that a command writes once it has claimed the stream. Positions added to
 * `unpark` are unparked in the same commit.
 */
type CursorChange = (
  claimed: Cursor,
  writeId: string,
  unpark: StreamPosition[],
) => Cursor | Promise<Cursor>;

/** Checks a command against the stream's cursor. @returns the change, or why it is refused */
export type CommandPlan = (cursor: Cursor | undefined) => CursorChange | string;

const isAtSamePosition = (one: Cursor, other: Cursor | undefined): boolean =>
  one.epoch === other?.epoch && one.round === other.round && one.last === other.last;

/**
 * Runs or redelivers the messages that can run now. Otherwise the next sweep, in any process,
 * picks them up.
 */
export async function wakeStream(context: CommandContext, stream: string): Promise<void> {
  const { consumer, store, system, log, parts } = context;
  if (parts.sweep) return void (await parts.sweep(stream));
  const lowest = await store.lowest(consumer, stream);
  if (!lowest) return;
  await store.postpone(lowest, system.clock.nowMs());
  const { cursor, parked } = await readParked(context, lowest);
  const isNext =
    !cursor || (cursor.record.epoch === lowest.epoch && cursor.record.last + 1 === lowest.seq);
  if (parked && isNext)
    await parts
      .bring?.(parked)
      .catch(logFailure(log, 'warn', 'left to the next sweep', { stream }));
}

/** Whether messages are set aside under this name, unless a publisher has chosen it itself. */
export async function holdsAsideMessages(context: CommandContext, stream: string) {
  if (!isAsideName(stream)) return false;
  const lowest = await context.store.lowest(context.consumer, stream);
  return (
    !lowest || (await readParked(context, lowest)).parked?.attributes[attribute.stream] !== stream
  );
}

/**
 * Claims the stream at this version of its cursor, writes the change, and wakes the stream.
 * @returns why the command is refused, if so
 */
export async function changeCursor(
  context: CommandContext,
  stream: string,
  current: Stored<Cursor> | undefined,
  plan: CommandPlan,
  force = false,
  tries = 1,
): Promise<string | undefined> {
  const { consumer, store, system, log } = context;
  const key = cursorKeyOf(consumer, stream);
  if (!current && (await holdsAsideMessages(context, stream)))
    return `${stream} holds messages that were set aside after a restore, and has no cursor; they run by themselves in stream ${cursorNameOf(stream)}`;
  const before = current?.record;
  const heldMs = streamLeaseRemainingMs(current);
  // Protection: a command does not change a stream that is held.
  if (heldMs > 0 && !force)
    return `stream ${stream} is held for up to ${heldMs} ms more; wait, or use force to take it over`;
  const next = plan(before);
  if (typeof next === 'string') return next;
  const obstacle = heldMs > 0 ? await store.endTransaction?.(key) : undefined;
  if (obstacle) return `stream ${stream} is held by a transaction: ${obstacle}`;
  const writeId = system.randomId();
  const changed = `stream ${stream} was changed by another process; try again`;
  let expected = versionOrAbsent(current);
  const put = (cursor: Cursor, into: RecordStore<Cursor> = store) =>
    settledPut({ ...context, store: into }, key, cursor, expected, 'forever');
  let held = freshCursor(0, 1);
  if (current && before) {
    held = {
      ...before,
      rev: before.rev + 1,
      runId: writeId,
      by: 0,
      started: 0,
      ...commandedAt(before, current.nowMs, heldMs),
      leaseMs: commandLeaseMs,
    };
    const claimed = await put(held);
    if (claimed.kind === 'outdated') {
      // A worker whose transaction this command has ended records that failure in the cursor.
      const hasEnded = heldMs > 0 && store.endTransaction !== undefined;
      const isRepeated = hasEnded && isAtSamePosition(before, claimed.current?.record);
      return isRepeated && tries < forcedTries
        ? changeCursor(context, stream, await readCursor(context, stream), plan, force, tries + 1)
        : changed;
    }
    expected = claimed.version;
  }
  /** The messages that the write unparks. */
  const unpark: StreamPosition[] = [];
  const rev = held.rev + 1;
  let write: Cursor;
  try {
    // Protection: a stream that a command unblocks is swept even if the command dies.
    if (held.blocked) await sweepSoon(context, stream);
    write = { ...(await next(held, writeId, unpark)), rev };
  } catch (error) {
    // Messages may have been parked while the stream was held, so wake the stream as after a
    // successful command.
    const freed = put({ ...withLeaseReleased(held), rev }).then(() => wakeStream(context, stream));
    await freed.catch((reason: unknown) =>
      log.warn(
        { stream, reason: textOf(reason) },
        'could not release or wake the stream after a failed command',
      ),
    );
    throw error;
  }
  const written = await put(write, store.beside({ unpark }));
  // If no response arrived and other processes have written since, it is unknown whether this
  // write was applied.
  if (written.kind === 'outdated' && (written.current?.record.rev ?? 0) > rev)
    return `stream ${stream} was changed by another process, and this command may have taken effect before; check its status first`;
  if (written.kind === 'outdated') return changed;
  log.info(
    { consumer, stream, last: write.last, epoch: write.epoch, round: write.round },
    'stream changed by an operator',
  );
  await wakeStream(context, stream);
  return undefined;
}

/** Skips the next sequence number. */
export const skippingNext =
  (context: CommandContext, stream: string): CursorChange =>
  async (claimed, writeId, unpark) => {
    const { consumer, deadLetters, store, system } = context;
    const seq = claimed.last + 1;
    const position = { consumer, stream, epoch: claimed.epoch, seq };
    // If the message is parked after this read, the sweep finds it under a skipped sequence number.
    const { parked } = await readParked(context, position);
    if (parked) {
      // Dead-letter while the stream is claimed, so the message cannot run, and before the
      // cursor moves: a duplicate is better than a loss.
      const detail = `number ${seq} was skipped by an operator`;
      // Protection: a parked message that is skipped becomes a dead letter.
      await deadLetters.publish(parked, { kind: 'deadLetter', reason: 'skipped', detail });
      unpark.push(position);
      // If the command dies after its write, a sweep finds the stream through the next message.
      const next = await store.lowestFrom({ ...position, seq: seq + 1 });
      if (next) await store.postpone(next, system.clock.nowMs());
    }
    return skippedNext(claimed, writeId);
  };
