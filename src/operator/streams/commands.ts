import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { checkedParts } from '../../shared/core/guards.ts';
import { attribute, streamSourceOf } from '../../shared/core/message.ts';
import type { Stored } from '../../shared/core/ports.ts';
import {
  type Cursor,
  freshCursor,
  inEpoch,
  placedAt,
  resumed,
  skippedNext,
} from '../../shared/fifo/cursor.ts';
import { readCursor, readParked } from '../../shared/fifo/cursor-access.ts';
import { resumeWarningOf } from '../../shared/fifo/decide-state.ts';
import { skipCutsReplay } from '../../shared/fifo/replay/decide-replay.ts';
import { replayedFrom } from '../../shared/fifo/replay/rewind.ts';
import { decideSkipAfterRestore } from '../../shared/fifo/restore/decide-restore.ts';
import type { StreamPosition } from '../../shared/fifo/store.ts';
import { asideNameOf, cursorNameOf, cursorNamesOf } from '../../shared/fifo/stream-names.ts';
import { type DivertedSequences, divertedOf } from '../diagnosis/decide-diversion.ts';
import {
  type CommandPlan,
  changeCursor,
  holdsAsideMessages,
  skippingNext,
  wakeStream,
} from './change-cursor.ts';
import { commandContextOf, type FifoCommandParts } from './context.ts';
import { passesHandled } from './decide-reset.ts';
import { createStatusReader, type StreamStatus } from './status.ts';

/**
 * The result of an operator command. `refused` means that nothing changed, unless the reason says
 * that the command may have taken effect. `warning` describes what the command could not do.
 */
export type CommandOutcome =
  | {
      readonly kind: 'done';
      readonly status: StreamStatus;
      readonly inLane?: DivertedSequences;
      readonly warning?: string;
    }
  | { readonly kind: 'refused'; readonly reason: string };

/**
 * `force` takes over a stream that another process holds. That handler's commit is rejected, but
 * its side effects may have happened.
 */
export type Forced = { readonly force?: boolean };

export type FifoCommands = {
  status(stream: string): Promise<StreamStatus>;
  /**
   * Lists blocked and diverted streams. Includes streams whose next message has been missing or
   * unfinished for longer than `gapTimeoutMs` while later messages wait.
   */
  blocked(): Promise<readonly StreamStatus[]>;
  /**
   * Skips the next sequence number. Its message becomes a dead letter, whether it is parked now or
   * arrives later. While a replay is rewinding the stream, it needs `force`.
   */
  skip(stream: string, seq: number, how?: Forced): Promise<CommandOutcome>;
  /**
   * Resumes a blocked stream at the sequence number where it stopped. A diverted stream resumes
   * after the diverted messages, which the outcome lists in `inLane`. To handle those messages here
   * instead, `replay` from the first one and republish them.
   *
   * For a message that only Pub/Sub has, the attempt count is reset, but the message does not
   * run until Pub/Sub redelivers it. The outcome then has a `warning`.
   */
  resume(stream: string, how?: Forced): Promise<CommandOutcome>;
  /**
   * Moves the cursor to just after sequence number `to` of an epoch. The default is the start of
   * the newer epoch whose messages are parked. Skipped messages become dead letters, whether they
   * are parked now or arrive later. It moves back only over skipped sequence numbers; use `replay`
   * to run handled messages again.
   */
  reset(
    stream: string,
    position: { readonly epoch?: number; readonly to?: number } & Forced,
  ): Promise<CommandOutcome>;
  /**
   * Rewinds the cursor so that messages from sequence number `from` are handled again. Seek the
   * subscription afterwards: messages that are redelivered before the replay are acked as done.
   */
  replay(stream: string, from: number, how?: Forced): Promise<CommandOutcome>;
};

const isRunnable = (diagnosis: Diagnosis | undefined): boolean =>
  diagnosis?.action === 'retry' && !diagnosis.deadLetter;

const refused = (reason: string): CommandOutcome => ({ kind: 'refused', reason });

/**
 * Creates the operator commands for a consumer's streams (protocol 4.11). Like a run, a command
 * first claims the stream, so the two never overlap.
 *
 * `await createFifoCommands({ consumer: 'billing', store, system, log, deadLetters }).skip('order-17', 4)`
 */
export function createFifoCommands(parts: FifoCommandParts): FifoCommands {
  const context = commandContextOf(checkedParts('createFifoCommands', parts, { store: 'fifo' }));
  const { consumer, store } = context;
  const { statusNow, blocked } = createStatusReader(context);
  const noCursor = (stream: string) => `stream ${stream} has no cursor for consumer ${consumer}`;

  /**
   * The position of a consumer's first message, if the stream has no cursor and later messages are
   * parked. Only the diagnosis knows where a consumer starts.
   */
  const missingFirst = async (
    stream: string,
  ): Promise<Pick<StreamPosition, 'epoch' | 'seq'> | undefined> => {
    if (!context.parts.diagnose || (await readCursor(context, stream))) return undefined;
    const [{ epoch, sequence: seq }, lowest] = await Promise.all([
      context.parts.diagnose(stream),
      store.lowest(consumer, stream),
    ]);
    return lowest && lowest.epoch === epoch && seq !== undefined && seq < lowest.seq
      ? { epoch, seq }
      : undefined;
  };

  /** The cursor of a stream whose next message is not parked, so that no command can run it. */
  const unparkedNext = async (stream: string): Promise<Stored<Cursor> | undefined> => {
    const current = await readCursor(context, stream);
    if (!current) return undefined;
    const { epoch, last } = current.record;
    const { parked } = await readParked(context, { consumer, stream, epoch, seq: last + 1 });
    return parked ? undefined : current;
  };

  const change = async (
    stream: string,
    force: boolean | undefined,
    plan: CommandPlan,
  ): Promise<CommandOutcome> => {
    const reason = await changeCursor(
      context,
      stream,
      await readCursor(context, stream),
      plan,
      force,
    );
    return reason ? refused(reason) : { kind: 'done', status: await statusNow(stream) };
  };

  /** Skips the missing predecessor of the messages that are set aside under this name. */
  const skipBeforeAside = async (name: string, seq: number, force: boolean | undefined) => {
    const lowest = await store.lowest(consumer, name);
    const message = lowest && (await readParked(context, lowest)).parked;
    const source = message && streamSourceOf(message);
    if (!lowest || !message || !source) return refused(`no message is set aside under ${name}`);
    const names = cursorNamesOf(message, message.attributes[attribute.stream] ?? '');
    const stream = names.find((one) => asideNameOf(one) === name) ?? cursorNameOf(name);
    const result = await change(stream, force, (cursor) =>
      decideSkipAfterRestore(cursor, { epoch: lowest.epoch, sequence: lowest.seq, source }, seq),
    );
    if (result.kind !== 'done') return result;
    await wakeStream(context, name);
    return { ...result, status: await statusNow(stream) };
  };

  return {
    status: statusNow,

    blocked,

    async skip(stream, seq, { force } = {}) {
      if ((await holdsAsideMessages(context, stream)) && !(await readCursor(context, stream)))
        return skipBeforeAside(stream, seq, force);
      const first = await missingFirst(stream);
      return change(stream, force, (cursor) => {
        if (!cursor && first?.seq === seq)
          return (_, writeId) => skippedNext(freshCursor(first.epoch, seq), writeId);
        if (!cursor) return `${noCursor(stream)}; use reset to create one`;
        if (cursor.last + 1 !== seq)
          return `sequence number ${seq} of stream ${stream} is not the next one, which is ${cursor.last + 1}`;
        if (!force && skipCutsReplay(cursor))
          return `a replay is still rewinding stream ${stream}, and after a skip it would leave out the messages before sequence number ${seq}; wait, cancel the replay, or use force`;
        return skippingNext(context, stream);
      });
    },

    async resume(stream, { force } = {}) {
      let inLane: DivertedSequences | undefined;
      let hasCursor = true;
      const unparked = await unparkedNext(stream);
      const result = await change(stream, force, (cursor) => {
        hasCursor = cursor !== undefined;
        if (!cursor) return noCursor(stream);
        inLane = divertedOf(cursor);
        return resumed;
      });
      // The first message of a stream can be parked before there is a cursor.
      if (!hasCursor && isRunnable(await context.parts.diagnose?.(stream))) {
        await wakeStream(context, stream);
        return { kind: 'done', status: await statusNow(stream) };
      }
      if (result.kind !== 'done') return result;
      const isStill =
        unparked?.record.last === result.status.last && result.status.state !== 'held';
      const warning =
        unparked && isStill ? resumeWarningOf(unparked, result.status.parked > 0) : undefined;
      return { ...result, ...(inLane && { inLane }), ...(warning && { warning }) };
    },

    async reset(stream, { epoch: asked, to: given, force }) {
      const to = given ?? 0;
      if (!Number.isSafeInteger(to) || to < 0)
        return refused(`to is ${to}; it must be an integer of at least 0`);
      const lowest = await store.lowest(consumer, stream);
      return await change(stream, force, (cursor) => {
        const epoch =
          asked ?? cursor?.blocked?.epoch ?? Math.max(lowest?.epoch ?? 0, cursor?.epoch ?? 0);
        if (epoch === 0)
          return `stream ${stream} has neither a cursor nor parked messages, so its epoch must be given`;
        if (cursor && epoch < cursor.epoch)
          return `epoch ${epoch} of stream ${stream} is over; the current epoch is ${cursor.epoch}`;
        if (cursor && epoch === cursor.epoch && given === undefined)
          return `no newer epoch of stream ${stream} is waiting, and its cursor is at ${cursor.last}; set "to" to choose a new position`;
        if (cursor && epoch === cursor.epoch && passesHandled(cursor, to))
          return `stream ${stream} is at ${cursor.last}, and reset does not move back over handled messages; to run them again, use replay from ${to + 1}`;
        return (claimed, writeId) => {
          if (!cursor) return { ...freshCursor(epoch, to + 1), opId: writeId };
          return epoch > cursor.epoch
            ? inEpoch(claimed, writeId, epoch, to + 1)
            : placedAt(claimed, writeId, to);
        };
      });
    },

    async replay(stream, from, { force } = {}) {
      return await change(stream, force, (cursor) => {
        if (!cursor) return noCursor(stream);
        if (!Number.isSafeInteger(from) || from < 1 || from > cursor.last + 1)
          return `from is ${from}; it must be an integer from 1 to ${cursor.last + 1}, the next sequence number of stream ${stream}`;
        return (claimed, writeId) => replayedFrom(claimed, writeId, from);
      });
    },
  };
}
