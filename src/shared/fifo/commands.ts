import type { Diagnosis } from '../core/diagnosis.ts';
import { textOf } from '../core/errors.ts';
import type { Message } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { DeadLetters, Log, Stored, System, Version } from '../core/ports.ts';
import { isReadable, settledGet, settledPut } from '../core/records.ts';
import { atOnce, timed } from '../core/time.ts';
import type { Blocked, Cursor } from './cursor.ts';
import {
  commandedAt,
  cursorKeyOf,
  cursorOf,
  freshCursor,
  inEpoch,
  placedAt,
  released,
  replayedFrom,
  resumed,
  skippedNext,
} from './cursor.ts';
import { heldMs, restOfWaitMs, resumeWarningOf, triedMs } from './decide.ts';
import { fifoOptions } from './options.ts';
import type { FifoStore, Place } from './store.ts';
import type { Sweep } from './sweep.ts';

export type FifoCommandParts = {
  readonly consumer: string;
  readonly store: FifoStore;
  readonly system: System;
  readonly log: Log;
  /** Where a number that is passed over goes, if its message is parked. */
  readonly deadLetters: DeadLetters;
  /** Runs what a command has made possible, in this process; without it that waits for the next sweep of the consumer, which is due at once. */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /** Has a parked message delivered once more, so that its consumer runs it at once; where that fails, the next sweep does. */
  readonly bring?: (message: Message) => Promise<void>;
  /** With it each status has a `diagnosis`, and `blocked` leaves out streams that are healthy, such as one that waits for a delayed message. */
  readonly diagnose?: (stream: string) => Promise<Diagnosis>;
  readonly options?: Partial<Options<typeof fifoOptions>>;
};

/** Where a consumer stands in a stream. */
export type StreamStatus = {
  readonly consumer: string;
  readonly stream: string;
  /** `unknown`: it has no cursor there. `waiting`: for a retry (see `retryAtMs`), or for a next number that is not among the parked messages. */
  readonly state: 'unknown' | 'idle' | 'held' | 'blocked' | 'diverted' | 'waiting';
  readonly last: number;
  readonly epoch: number;
  readonly round: number;
  readonly attempts: number;
  /** How long its holder may still hold it. */
  readonly heldMs: number;
  /** For how long the next number has been tried: its handler runs, or fails again and again. */
  readonly triedMs: number;
  /** When the next number is retried, if it waits for that. `resume` runs it now. */
  readonly retryAtMs?: number;
  readonly blocked: Blocked | null;
  readonly skipped: number;
  readonly parked: number;
  readonly lowestParked: { readonly epoch: number; readonly seq: number; readonly parkedAtMs: number } | null;
  /** Why the stream is waiting, and which action is safe. */
  readonly diagnosis?: Diagnosis;
};

/** Numbers that went to a lane, and stay there unless they are sent back. */
export type InLane = { readonly topic: string; readonly from: number; readonly to: number };

/**
 * What an operator's command did; `refused` has changed nothing, unless its reason says that the command may have taken effect.
 * `warning`: what the command could not do.
 */
export type CommandOutcome =
  | { readonly kind: 'done'; readonly status: StreamStatus; readonly inLane?: InLane; readonly warning?: string }
  | { readonly kind: 'refused'; readonly reason: string };

/** `force` takes a stream from the process that holds it: its handler's commit is refused then, and its effect may have happened. */
export type Forced = { readonly force?: boolean };

export type FifoCommands = {
  status(stream: string): Promise<StreamStatus>;
  /**
   * The streams that stand still, or go to a lane: also those whose next number has not come, or is not done, for longer than `gapTimeoutMs` while others
   * wait behind it.
   */
  blocked(): Promise<readonly StreamStatus[]>;
  /** Passes over the next number; its message, if it is parked, is a dead letter, and so is one that comes later. */
  skip(stream: string, seq: number, how?: Forced): Promise<CommandOutcome>;
  /**
   * Lets a blocked stream go on with the number at which it stopped, and a diverted one behind those that went to its lane, which it tells. `replay`
   * from the first of them, in place of this, has them handled here once they are sent back. A message in Pub/Sub's own back-off gets its attempts back,
   * but does not run before Pub/Sub redelivers it; the outcome then has a `warning`.
   */
  resume(stream: string, how?: Forced): Promise<CommandOutcome>;
  /**
   * Sets the position: behind number `to` of an epoch; by default before the first one of the epoch that waits in the park. What is passed over is a dead
   * letter, parked or late.
   */
  reset(stream: string, position: { readonly epoch?: number; readonly to?: number } & Forced): Promise<CommandOutcome>;
  /** Has the numbers from `from` on handled again, as a seek of the subscription brings them: after this, since before it they are acked as done. */
  replay(stream: string, from: number, how?: Forced): Promise<CommandOutcome>;
};

/** Streams whose parked messages are counted at a time. */
const streamsAtOnce = 50;
/** A sweep puts a stream off for an hour at most. */
const aheadMs = 3_600_000;
/** A command that dies holds its stream for so long. */
const commandLeaseMs = 10_000;

/** What a command writes, once the stream is claimed; what it adds to `unpark` leaves the park in the same commit. */
type Next = (claimed: Cursor, writeId: string, unpark: Place[]) => Cursor | Promise<Cursor>;

const isRunnable = (diagnosis: Diagnosis | undefined): boolean => diagnosis?.action === 'retry' && !diagnosis.deadLetter;

const refused = (reason: string): CommandOutcome => ({ kind: 'refused', reason });

/**
 * What an operator may do to a consumer's streams (protocol 4.11). A command claims the stream first, as a run does, so the two never cross.
 *
 * `await createFifoCommands({ consumer: 'billing', store, system, log, deadLetters }).skip('order-17', 4)`
 */
export function createFifoCommands(parts: FifoCommandParts): FifoCommands {
  const { consumer, system, log, deadLetters } = parts;
  const { storeTimeoutMs, gapTimeoutMs } = readOptions(fifoOptions, parts.options);
  const { clock } = system;
  const store = timed(parts.store, clock, storeTimeoutMs);
  const storeParts = { store, system, storeTimeoutMs };

  const statusOf = async (stream: string, current: Stored<Cursor> | undefined): Promise<StreamStatus> => {
    const [parked, lowest] = await Promise.all([store.waiting(consumer, stream), store.lowest(consumer, stream)]);
    const cursor = current ? cursorOf(current.record, `of stream ${stream}`) : freshCursor(0, 1);
    const { last, epoch, round, attempts, blocked } = cursor;
    const held = heldMs(current);
    const waits = lowest !== undefined && (lowest.epoch !== epoch || lowest.seq > last + 1);
    const restMs = restOfWaitMs(current);
    const retry = current && restMs !== undefined && { retryAtMs: Math.ceil(current.nowMs + restMs) };
    const idle = waits || retry ? 'waiting' : 'idle';
    const state = !current ? 'unknown' : blocked ? (blocked.lane === undefined ? 'blocked' : 'diverted') : held > 0 ? 'held' : idle;
    const lowestParked = lowest ? { epoch: lowest.epoch, seq: lowest.seq, parkedAtMs: lowest.parkedAtMs } : null;
    const times = { heldMs: held, triedMs: current ? triedMs(current) : 0, ...retry };
    const skipped = cursor.skipped.length;
    return { consumer, stream, state, last, epoch, round, attempts, ...times, blocked, skipped, parked, lowestParked };
  };

  const diagnosed = async (status: StreamStatus): Promise<StreamStatus> =>
    parts.diagnose ? { ...status, diagnosis: await parts.diagnose(status.stream) } : status;
  const statusNow = async (stream: string) =>
    diagnosed(await statusOf(stream, await settledGet(storeParts, cursorKeyOf(consumer, stream))));

  /** What can run now runs here, or is delivered again; else the next sweep looks at it, wherever that runs. */
  const wake = async (stream: string): Promise<void> => {
    if (parts.sweep) return void (await parts.sweep(stream));
    const lowest = await store.lowest(consumer, stream);
    if (!lowest) return;
    await store.postpone(lowest, clock.nowMs());
    const { cursor, parked } = await store.look(cursorKeyOf(consumer, stream), lowest);
    const isNext = !cursor || (cursor.record.epoch === lowest.epoch && cursor.record.last + 1 === lowest.seq);
    if (parked && isNext)
      await parts.bring?.(parked).catch((error: unknown) => log.warn({ stream, reason: textOf(error) }, 'left to the next sweep'));
  };

  /** Streams with parked messages that nobody has stopped, and whose next number is missing or not done for too long. */
  const stuck = async (): Promise<StreamStatus[]> => {
    const found: StreamStatus[] = [];
    const look = async ({ stream }: Pick<Place, 'stream'>): Promise<void> => {
      const status = await statusOf(stream, await settledGet(storeParts, cursorKeyOf(consumer, stream)));
      const waitsMs = status.lowestParked ? clock.nowMs() - status.lowestParked.parkedAtMs : 0;
      // A stream whose first number is missing has no cursor yet.
      const isMissing =
        status.retryAtMs === undefined && (status.state === 'waiting' || status.state === 'unknown') && waitsMs >= gapTimeoutMs;
      const isFailing = waitsMs > 0 && status.triedMs >= gapTimeoutMs;
      if (status.blocked || !(isFailing || isMissing)) return;
      const checked = await diagnosed(status);
      if ((checked.diagnosis?.level ?? 'problem') === 'problem') found.push(checked);
    };
    // Also those that a sweep has looked at just now, which puts them off.
    await atOnce(streamsAtOnce, store.due(consumer, clock.nowMs() + aheadMs), look, () => true);
    return found;
  };

  /** The place of a consumer's first message, if the stream has no cursor and later messages are parked. Only the diagnosis knows where a consumer starts. */
  const missingFirst = async (stream: string): Promise<Pick<Place, 'epoch' | 'seq'> | undefined> => {
    if (!parts.diagnose || (await settledGet(storeParts, cursorKeyOf(consumer, stream)))) return undefined;
    const [{ epoch, sequence: seq }, lowest] = await Promise.all([parts.diagnose(stream), store.lowest(consumer, stream)]);
    return lowest && lowest.epoch === epoch && seq !== undefined && seq < lowest.seq ? { epoch, seq } : undefined;
  };

  /** The cursor of a stream whose next message is not parked, so that no command can run it. */
  const unparkedNext = async (stream: string): Promise<Stored<Cursor> | undefined> => {
    const key = cursorKeyOf(consumer, stream);
    const current = await settledGet(storeParts, key);
    if (!current) return undefined;
    const record = cursorOf(current.record, `of stream ${stream}`);
    const { parked } = await store.look(key, { consumer, stream, epoch: record.epoch, seq: record.last + 1 });
    return parked ? undefined : { ...current, record };
  };

  const change = async (
    stream: string,
    force: boolean | undefined,
    plan: (cursor: Cursor | undefined) => Next | string,
  ): Promise<CommandOutcome> => {
    const key = cursorKeyOf(consumer, stream);
    const current = await settledGet(storeParts, key);
    const before = current && cursorOf(current.record, `of stream ${stream}`);
    const left = heldMs(current);
    if (left > 0 && !force) return refused(`stream ${stream} is held for up to ${left} ms more; force takes it from its holder`);
    const next = plan(before);
    if (typeof next === 'string') return refused(next);
    const writeId = system.randomId();
    const changed = refused(`stream ${stream} was changed by another process; try again`);
    let expected: Version | 'absent' = 'absent';
    let held = freshCursor(0, 1);
    if (current && before) {
      const commanded = commandedAt(before, current.nowMs, left);
      held = { ...before, rev: before.rev + 1, runId: writeId, by: 0, started: 0, ...commanded, leaseMs: commandLeaseMs };
      const claimed = await settledPut(storeParts, key, held, current.version, 'forever');
      if (claimed.kind === 'lost') return changed;
      expected = claimed.version;
    }
    /** What the write takes out of the park. */
    const unpark: Place[] = [];
    const rev = held.rev + 1;
    let write: Cursor;
    try {
      write = { ...(await next(held, writeId, unpark)), rev };
    } catch (error) {
      // Who parked meanwhile because the stream was held is looked for as after a command.
      const freed = settledPut(storeParts, key, { ...released(held), rev }, expected, 'forever').then(() => wake(stream));
      await freed.catch((reason: unknown) =>
        log.warn({ stream, reason: textOf(reason) }, 'a command gave its stream up, and did not tell'),
      );
      throw error;
    }
    const written = await settledPut({ ...storeParts, store: store.beside({ unpark }) }, key, write, expected, 'forever');
    // If the response to this write was lost and others have written since, nothing tells whether it was applied.
    if (written.kind === 'lost' && (written.current?.record.rev ?? 0) > rev)
      return refused(
        `stream ${stream} was changed by another process, and this command may have taken effect before; check its status first`,
      );
    if (written.kind === 'lost') return changed;
    log.info({ consumer, stream, last: write.last, epoch: write.epoch, round: write.round }, 'stream changed by an operator');
    await wake(stream);
    return { kind: 'done', status: await statusNow(stream) };
  };

  return {
    status: statusNow,

    async blocked() {
      const all = await store.blockedStreams(consumer);
      const found = all.filter(({ cursor }) => isReadable(cursor.record));
      if (found.length < all.length) log.warn({ consumer, left: all.length - found.length }, 'cursors of a later version are not listed');
      const streams: StreamStatus[] = [];
      for (let from = 0; from < found.length; from += streamsAtOnce) {
        const some = found.slice(from, from + streamsAtOnce);
        streams.push(...(await Promise.all(some.map(({ stream, cursor }) => statusOf(stream, cursor).then(diagnosed)))));
      }
      return [...streams, ...(await stuck())];
    },

    async skip(stream, seq, { force } = {}) {
      const first = await missingFirst(stream);
      return await change(stream, force, (cursor) => {
        if (!cursor && first?.seq === seq) return (_, writeId) => skippedNext(freshCursor(first.epoch, seq), writeId);
        if (!cursor) return `stream ${stream} has no cursor of consumer ${consumer}; reset gives it one`;
        if (cursor.last + 1 !== seq) return `number ${seq} of stream ${stream} is not the next one, which is ${cursor.last + 1}`;
        const place = { consumer, stream, epoch: cursor.epoch, seq };
        return async (claimed, writeId, unpark) => {
          const { parked } = await store.look(cursorKeyOf(consumer, stream), place);
          // What is parked from here on is found by the sweep, under a number that was skipped.
          if (!parked) return skippedNext(claimed, writeId);
          // While the stream is claimed, so that nobody runs it; before the cursor moves, since a letter too many is better than one too few.
          const detail = `number ${seq} was skipped by an operator`;
          await deadLetters.publish(parked, { kind: 'deadLetter', reason: 'skipped', detail });
          unpark.push(place);
          return skippedNext(claimed, writeId);
        };
      });
    },

    async resume(stream, { force } = {}) {
      let inLane: InLane | undefined;
      let hasCursor = true;
      const unparked = await unparkedNext(stream);
      const outcome = await change(stream, force, (cursor) => {
        hasCursor = cursor !== undefined;
        if (!cursor) return `stream ${stream} has no cursor of consumer ${consumer}`;
        const { blocked, last } = cursor;
        if (blocked?.lane !== undefined && blocked.seq <= last) inLane = { topic: blocked.lane, from: blocked.seq, to: last };
        return resumed;
      });
      // The first message of a stream can be parked before there is a cursor.
      if (!hasCursor && isRunnable(await parts.diagnose?.(stream))) {
        await wake(stream);
        return { kind: 'done', status: await statusNow(stream) };
      }
      if (outcome.kind !== 'done') return outcome;
      const isStill = unparked?.record.last === outcome.status.last && outcome.status.state !== 'held';
      const warning = unparked && isStill ? resumeWarningOf(unparked, outcome.status.parked > 0) : undefined;
      return { ...outcome, ...(inLane && { inLane }), ...(warning && { warning }) };
    },

    async reset(stream, { epoch: asked, to: given, force }) {
      const to = given ?? 0;
      if (!Number.isSafeInteger(to) || to < 0) return refused(`to is ${to}; it must be a number from 0`);
      const lowest = await store.lowest(consumer, stream);
      return await change(stream, force, (cursor) => {
        const epoch = asked ?? cursor?.blocked?.epoch ?? Math.max(lowest?.epoch ?? 0, cursor?.epoch ?? 0);
        if (epoch === 0) return `stream ${stream} has neither a cursor nor parked messages, so its epoch must be given`;
        if (cursor && epoch < cursor.epoch) return `epoch ${epoch} of stream ${stream} is over; it has ${cursor.epoch}`;
        if (cursor && epoch === cursor.epoch && given === undefined)
          return `no newer epoch of stream ${stream} waits, and it has come to number ${cursor.last} of this one; to must say where it goes on`;
        if (cursor && epoch === cursor.epoch && to < (cursor.unrecorded ?? 0))
          return `number ${cursor.unrecorded} of stream ${stream} is done without a dedup record, and would run again; to must be from there on, or use replay`;
        return (claimed, writeId) => {
          if (!cursor) return { ...freshCursor(epoch, to + 1), opId: writeId };
          return epoch > cursor.epoch ? inEpoch(claimed, writeId, epoch, to + 1) : placedAt(claimed, writeId, to);
        };
      });
    },

    async replay(stream, from, { force } = {}) {
      return await change(stream, force, (cursor) => {
        if (!cursor) return `stream ${stream} has no cursor of consumer ${consumer}`;
        if (!Number.isSafeInteger(from) || from < 1 || from > cursor.last + 1)
          return `from is ${from}; it must be a number from 1 to ${cursor.last + 1}, the next one of stream ${stream}`;
        return (claimed, writeId) => replayedFrom(claimed, writeId, from);
      });
    },
  };
}
