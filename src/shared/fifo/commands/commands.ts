import type { Diagnosis } from '../../core/diagnosis.ts';
import { textOf } from '../../core/errors.ts';
import { attribute, type Message, streamSourceOf } from '../../core/message.ts';
import { withGuardedObservers } from '../../core/observers.ts';
import { type Options, readOptions } from '../../core/options.ts';
import type { DeadLetters, Log, RecordStore, Stored, System } from '../../core/ports.ts';
import { isReadable, settledGet, settledPut } from '../../core/records.ts';
import { forEachConcurrently, withStoreTimeouts } from '../../core/time.ts';
import {
  type Blocked,
  type Cursor,
  commandedAt,
  cursorKeyOf,
  cursorOf,
  freshCursor,
  inEpoch,
  placedAt,
  replayedFrom,
  resumed,
  skippedNext,
  withLeaseReleased,
} from '../cursor.ts';
import { sweepSoon } from '../cursor-access.ts';
import { resumeWarningOf, streamLeaseRemainingMs, triedMs } from '../decide.ts';
import { streamRetryAtMs, streamState } from '../decide-state.ts';
import { fifoOptions } from '../options.ts';
import type { Sweep } from '../parking/sweep.ts';
import { decideSkipAfterRestore } from '../restore/decide-restore.ts';
import type { FifoStore, StreamPosition } from '../store.ts';
import { asideNameOf, cursorNameOf, cursorNamesOf, isAsideName } from '../stream-names.ts';

export type FifoCommandParts = {
  readonly consumer: string;
  readonly store: FifoStore;
  readonly system: System;
  readonly log: Log;
  /** Receives the parked message of a skipped sequence number. */
  readonly deadLetters: DeadLetters;
  /**
   * Runs the messages that a command has unblocked, in this process. Without it, they wait for the
   * consumer's next sweep.
   */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /**
   * Redelivers a parked message so that its consumer runs it immediately. If that fails, the next
   * sweep runs the message.
   */
  readonly bring?: (message: Message) => Promise<void>;
  /**
   * If set, each status includes a `diagnosis`, and `blocked` omits healthy streams, such as those
   * waiting for a delayed message.
   */
  readonly diagnose?: (stream: string) => Promise<Diagnosis>;
  readonly options?: Partial<Options<typeof fifoOptions>>;
};

/** A consumer's position and state in a stream. */
export type StreamStatus = {
  readonly consumer: string;
  readonly stream: string;
  /**
   * `unknown`: the consumer has no cursor in the stream. `waiting`: for a retry (see `retryAtMs`)
   * or for a missing sequence number.
   */
  readonly state: 'unknown' | 'idle' | 'held' | 'blocked' | 'diverted' | 'waiting';
  /** The last completed sequence number. */
  readonly last: number;
  /** Identifies the publisher's counter. A recreated counter has a newer epoch. */
  readonly epoch: number;
  /** How many times the stream has been replayed. */
  readonly round: number;
  /** The failed or interrupted attempts of the next message. */
  readonly attempts: number;
  /** The time remaining on the stream's lease. */
  readonly heldMs: number;
  /** How long the next message has been running or failing. */
  readonly triedMs: number;
  /**
   * When the next message is retried, if it is waiting for a retry. Without the option `retry`, the
   * subscription's retry policy can make the retry later. `resume` runs the message now.
   */
  readonly retryAtMs?: number;
  /** Where and why the stream is blocked or diverted. */
  readonly blocked: Blocked | null;
  /** How many sequence numbers are recorded as skipped. */
  readonly skipped: number;
  /** How many messages are waiting in the database. */
  readonly parked: number;
  /** The first parked message in stream order. */
  readonly lowestParked: {
    readonly epoch: number;
    readonly seq: number;
    readonly parkedAtMs: number;
  } | null;
  /**
   * If several databases publish the stream: the names under which the consumer orders the other
   * origins. Every command accepts them as a stream.
   */
  readonly furtherOrigins?: readonly string[];
  /** Why the stream is waiting, and which action is safe. */
  readonly diagnosis?: Diagnosis;
};

/**
 * The sequence numbers that were sent to a diversion topic. Their messages stay there unless you
 * republish them.
 */
export type DivertedSequences = {
  readonly topic: string;
  readonly from: number;
  readonly to: number;
};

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
   * arrives later.
   */
  skip(stream: string, seq: number, how?: Forced): Promise<CommandOutcome>;
  /**
   * Resumes a blocked stream at the sequence number where it stopped. A diverted stream resumes
   * after the diverted messages, which the outcome lists in `inLane`. To handle those messages here
   * instead, `replay` from the first one and republish them.
   *
   * For a message in Pub/Sub's own back-off, the attempt count is reset, but the message does not
   * run until Pub/Sub redelivers it. The outcome then has a `warning`.
   */
  resume(stream: string, how?: Forced): Promise<CommandOutcome>;
  /**
   * Moves the cursor to just after sequence number `to` of an epoch. The default is the start of
   * the newer epoch whose messages are parked. Skipped messages become dead letters, whether they
   * are parked now or arrive later.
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

type Refusal = Extract<CommandOutcome, { kind: 'refused' }>;
type ChangeFrom = (
  stream: string,
  checked: Stored<Cursor>,
) => Promise<Refusal | { readonly kind: 'done'; readonly inLane?: DivertedSequences | undefined }>;

/**
 * `resume` and `skip` for a caller that checks the cursor itself. They are refused if it has been
 * written since, and read no status afterwards.
 */
export type StreamChanges = {
  readCursor(stream: string): Promise<Stored<Cursor> | undefined>;
  readonly resume: ChangeFrom;
  readonly skip: ChangeFrom;
};

/** How many streams have their parked messages counted concurrently. */
const streamsAtOnce = 50;
/** A sweep postpones a stream by at most an hour. */
const aheadMs = 3_600_000;
/** How long a stream stays leased if a command crashes. */
export const commandLeaseMs = 10_000;
/** How often a forced command competes with the worker for a stream. */
const forcedTries = 5;

/**
 * Computes the cursor that a command writes once it has claimed the stream. Places added to
 * `unpark` are unparked in the same commit.
 */
type Next = (
  claimed: Cursor,
  writeId: string,
  unpark: StreamPosition[],
) => Cursor | Promise<Cursor>;

const isRunnable = (diagnosis: Diagnosis | undefined): boolean =>
  diagnosis?.action === 'retry' && !diagnosis.deadLetter;

const continuesByItself = ({ blocked, diagnosis }: StreamStatus): boolean =>
  blocked?.untilMs !== undefined && diagnosis !== undefined && diagnosis.level !== 'problem';

const isAtSamePlace = (one: Cursor, other: Cursor | undefined): boolean =>
  one.epoch === other?.epoch && one.round === other.round && one.last === other.last;

const refused = (reason: string): Refusal => ({ kind: 'refused', reason });

const divertedOf = ({ blocked, last }: Cursor): DivertedSequences | undefined =>
  blocked?.lane !== undefined && blocked.seq <= last
    ? { topic: blocked.lane, from: blocked.seq, to: last }
    : undefined;

/**
 * Creates the operator commands for a consumer's streams (protocol 4.11). Like a run, a command
 * first claims the stream, so the two never overlap.
 *
 * `await createFifoCommands({ consumer: 'billing', store, system, log, deadLetters }).skip('order-17', 4)`
 */
export function createFifoCommands(parts: FifoCommandParts): FifoCommands {
  return openCommands(withGuardedObservers(parts)).commands;
}

export const createStreamChanges = (parts: FifoCommandParts): StreamChanges =>
  openCommands(parts).changes;

function openCommands(parts: FifoCommandParts) {
  const { consumer, system, log, deadLetters } = parts;
  const { storeTimeoutMs, gapTimeoutMs } = readOptions(fifoOptions, parts.options);
  const { clock } = system;
  const store = withStoreTimeouts(parts.store, clock, storeTimeoutMs);
  const storeParts = { store, system, storeTimeoutMs };

  const readCursor = (stream: string) => settledGet(storeParts, cursorKeyOf(consumer, stream));

  const lookAt = (position: StreamPosition) =>
    store.look(cursorKeyOf(consumer, position.stream), position);
  const noCursor = (stream: string) => `stream ${stream} has no cursor for consumer ${consumer}`;

  const statusOf = async (
    stream: string,
    current: Stored<Cursor> | undefined,
  ): Promise<StreamStatus> => {
    const [parked, lowest] = await Promise.all([
      store.waiting(consumer, stream),
      store.lowest(consumer, stream),
    ]);
    const cursor = current ? cursorOf(current.record, `of stream ${stream}`) : freshCursor(0, 1);
    const { last, epoch, round, attempts, blocked } = cursor;
    const retryAtMs = current && streamRetryAtMs(current);
    const lowestParked = lowest
      ? { epoch: lowest.epoch, seq: lowest.seq, parkedAtMs: lowest.parkedAtMs }
      : null;
    return {
      consumer,
      stream,
      state: current ? streamState(current, lowest) : 'unknown',
      last,
      epoch,
      round,
      attempts,
      heldMs: streamLeaseRemainingMs(current),
      triedMs: current ? triedMs(current) : 0,
      ...(retryAtMs !== undefined && { retryAtMs }),
      blocked,
      skipped: cursor.skipped.length,
      parked,
      lowestParked,
    };
  };

  const diagnosed = async (status: StreamStatus): Promise<StreamStatus> => {
    if (!parts.diagnose) return status;
    const diagnosis = await parts.diagnose(status.stream);
    const { furtherOrigins } = diagnosis;
    return { ...status, ...(furtherOrigins && { furtherOrigins }), diagnosis };
  };
  const statusNow = async (stream: string) =>
    diagnosed(await statusOf(stream, await readCursor(stream)));

  /**
   * Runs or redelivers the messages that can run now. Otherwise the next sweep, in any process,
   * picks them up.
   */
  const wake = async (stream: string): Promise<void> => {
    if (parts.sweep) return void (await parts.sweep(stream));
    const lowest = await store.lowest(consumer, stream);
    if (!lowest) return;
    await store.postpone(lowest, clock.nowMs());
    const { cursor, parked } = await lookAt(lowest);
    const isNext =
      !cursor || (cursor.record.epoch === lowest.epoch && cursor.record.last + 1 === lowest.seq);
    if (parked && isNext)
      await parts
        .bring?.(parked)
        .catch((error: unknown) =>
          log.warn({ stream, reason: textOf(error) }, 'left to the next sweep'),
        );
  };

  /**
   * Unblocked streams that have parked messages, and whose next message has been missing or
   * unfinished for too long.
   */
  const stuck = async (): Promise<StreamStatus[]> => {
    const found: StreamStatus[] = [];
    const look = async ({ stream }: Pick<StreamPosition, 'stream'>): Promise<void> => {
      const status = await statusOf(stream, await readCursor(stream));
      const waitsMs = status.lowestParked ? clock.nowMs() - status.lowestParked.parkedAtMs : 0;
      // A stream whose first message is missing has no cursor yet.
      // Protection: a stream whose first message is missing is listed.
      const isMissing =
        status.retryAtMs === undefined &&
        (status.state === 'waiting' || status.state === 'unknown') &&
        waitsMs >= gapTimeoutMs;
      const isFailing = waitsMs > 0 && status.triedMs >= gapTimeoutMs;
      if (status.blocked || !(isFailing || isMissing)) return;
      const checked = await diagnosed(status);
      if ((checked.diagnosis?.level ?? 'problem') === 'problem') found.push(checked);
    };
    // Look ahead to include streams that a sweep has just postponed.
    await forEachConcurrently(streamsAtOnce, store.due(consumer, clock.nowMs() + aheadMs), look);
    return found;
  };

  /**
   * The position of a consumer's first message, if the stream has no cursor and later messages are
   * parked. Only the diagnosis knows where a consumer starts.
   */
  const missingFirst = async (
    stream: string,
  ): Promise<Pick<StreamPosition, 'epoch' | 'seq'> | undefined> => {
    if (!parts.diagnose || (await readCursor(stream))) return undefined;
    const [{ epoch, sequence: seq }, lowest] = await Promise.all([
      parts.diagnose(stream),
      store.lowest(consumer, stream),
    ]);
    return lowest && lowest.epoch === epoch && seq !== undefined && seq < lowest.seq
      ? { epoch, seq }
      : undefined;
  };

  /** The cursor of a stream whose next message is not parked, so that no command can run it. */
  const unparkedNext = async (stream: string): Promise<Stored<Cursor> | undefined> => {
    const current = await readCursor(stream);
    if (!current) return undefined;
    const record = cursorOf(current.record, `of stream ${stream}`);
    const { parked } = await lookAt({
      consumer,
      stream,
      epoch: record.epoch,
      seq: record.last + 1,
    });
    return parked ? undefined : { ...current, record };
  };

  /** Whether messages are set aside under this name, unless a publisher has chosen it itself. */
  const isAside = async (stream: string): Promise<boolean> => {
    if (!isAsideName(stream)) return false;
    const lowest = await store.lowest(consumer, stream);
    return !lowest || (await lookAt(lowest)).parked?.attributes[attribute.stream] !== stream;
  };

  /** Claims the stream at this version of its cursor, writes the change, and wakes the stream. */
  const commit = async (
    stream: string,
    current: Stored<Cursor> | undefined,
    force: boolean | undefined,
    plan: (cursor: Cursor | undefined) => Next | string,
    tries = 1,
  ): Promise<Refusal | undefined> => {
    if (!current && (await isAside(stream)))
      return refused(
        `${stream} holds messages that were set aside after a restore, and has no cursor; they run by themselves in stream ${cursorNameOf(stream)}`,
      );
    const before = current && cursorOf(current.record, `of stream ${stream}`);
    const left = streamLeaseRemainingMs(current);
    // Protection: a command does not change a stream that is held.
    if (left > 0 && !force)
      return refused(
        `stream ${stream} is held for up to ${left} ms more; wait, or use force to take it over`,
      );
    const next = plan(before);
    if (typeof next === 'string') return refused(next);
    const obstacle =
      left > 0 ? await store.endTransaction?.(cursorKeyOf(consumer, stream)) : undefined;
    if (obstacle) return refused(`stream ${stream} is held by a transaction: ${obstacle}`);
    const writeId = system.randomId();
    const changed = refused(`stream ${stream} was changed by another process; try again`);
    let expected = current?.version ?? 'absent';
    const put = (cursor: Cursor, into: RecordStore<Cursor> = store) =>
      settledPut(
        { ...storeParts, store: into },
        cursorKeyOf(consumer, stream),
        cursor,
        expected,
        'forever',
      );
    let held = freshCursor(0, 1);
    if (current && before) {
      held = {
        ...before,
        rev: before.rev + 1,
        runId: writeId,
        by: 0,
        started: 0,
        ...commandedAt(before, current.nowMs, left),
        leaseMs: commandLeaseMs,
      };
      const claimed = await put(held);
      if (claimed.kind === 'lost') {
        // A worker whose transaction this command has ended records that failure in the cursor.
        const hasEnded = left > 0 && store.endTransaction !== undefined;
        const isRepeated = hasEnded && isAtSamePlace(before, claimed.current?.record);
        return isRepeated && tries < forcedTries
          ? commit(stream, await readCursor(stream), force, plan, tries + 1)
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
      if (held.blocked) await sweepSoon({ consumer, store, system }, stream);
      write = { ...(await next(held, writeId, unpark)), rev };
    } catch (error) {
      // Messages may have been parked while the stream was held, so wake the stream as after a
      // successful command.
      const freed = put({ ...withLeaseReleased(held), rev }).then(() => wake(stream));
      await freed.catch((reason: unknown) =>
        log.warn(
          { stream, reason: textOf(reason) },
          'could not release or wake the stream after a failed command',
        ),
      );
      throw error;
    }
    const written = await put(write, store.beside({ unpark }));
    // If the response was lost and other processes have written since, it is unknown whether this
    // write was applied.
    if (written.kind === 'lost' && (written.current?.record.rev ?? 0) > rev)
      return refused(
        `stream ${stream} was changed by another process, and this command may have taken effect before; check its status first`,
      );
    if (written.kind === 'lost') return changed;
    log.info(
      { consumer, stream, last: write.last, epoch: write.epoch, round: write.round },
      'stream changed by an operator',
    );
    await wake(stream);
    return undefined;
  };

  const change = async (
    stream: string,
    force: boolean | undefined,
    plan: (cursor: Cursor | undefined) => Next | string,
  ): Promise<CommandOutcome> =>
    (await commit(stream, await readCursor(stream), force, plan)) ?? {
      kind: 'done',
      status: await statusNow(stream),
    };

  /** Skips the next sequence number. */
  const skipping = (stream: string, cursor: Cursor): Next => {
    const seq = cursor.last + 1;
    const position = { consumer, stream, epoch: cursor.epoch, seq };
    return async (claimed, writeId, unpark) => {
      const { parked } = await lookAt(position);
      // If the message is parked after this read, the sweep finds it under a skipped sequence
      // number.
      if (!parked) return skippedNext(claimed, writeId);
      // Dead-letter while the stream is claimed, so the message cannot run, and before the
      // cursor moves: a duplicate is better than a loss.
      const detail = `number ${seq} was skipped by an operator`;
      // Protection: a parked message that is skipped becomes a dead letter.
      await deadLetters.publish(parked, { kind: 'deadLetter', reason: 'skipped', detail });
      unpark.push(position);
      return skippedNext(claimed, writeId);
    };
  };

  const changeFrom = (stream: string, checked: Stored<Cursor>, next: Next) =>
    commit(stream, checked, false, () => next);

  const changes: StreamChanges = {
    readCursor,
    resume: async (stream, checked) =>
      (await changeFrom(stream, checked, resumed)) ?? {
        kind: 'done',
        inLane: divertedOf(checked.record),
      },
    skip: async (stream, checked) =>
      (await changeFrom(stream, checked, skipping(stream, checked.record))) ?? { kind: 'done' },
  };

  /** Skips the missing predecessor of the messages that are set aside under this name. */
  const skipBeforeAside = async (name: string, seq: number, force: boolean | undefined) => {
    const lowest = await store.lowest(consumer, name);
    const message = lowest && (await lookAt(lowest)).parked;
    const source = message && streamSourceOf(message);
    if (!lowest || !message || !source) return refused(`no message is set aside under ${name}`);
    const names = cursorNamesOf(message, message.attributes[attribute.stream] ?? '');
    const stream = names.find((one) => asideNameOf(one) === name) ?? cursorNameOf(name);
    const outcome = await change(stream, force, (cursor) =>
      decideSkipAfterRestore(cursor, { epoch: lowest.epoch, sequence: lowest.seq, source }, seq),
    );
    if (outcome.kind !== 'done') return outcome;
    await wake(name);
    return { ...outcome, status: await statusNow(stream) };
  };

  const commands: FifoCommands = {
    status: statusNow,

    async blocked() {
      const all = await store.blockedStreams(consumer);
      const found = all.filter(({ cursor }) => isReadable(cursor.record));
      if (found.length < all.length)
        log.warn(
          { consumer, left: all.length - found.length },
          'cursors of a later version are not listed',
        );
      const streams: StreamStatus[] = [];
      for (let from = 0; from < found.length; from += streamsAtOnce) {
        const some = found.slice(from, from + streamsAtOnce);
        const statuses = some.map(({ stream, cursor }) => statusOf(stream, cursor).then(diagnosed));
        streams.push(...(await Promise.all(statuses)));
      }
      return [...streams.filter((status) => !continuesByItself(status)), ...(await stuck())];
    },

    async skip(stream, seq, { force } = {}) {
      if ((await isAside(stream)) && !(await readCursor(stream)))
        return skipBeforeAside(stream, seq, force);
      const first = await missingFirst(stream);
      return await change(stream, force, (cursor) => {
        if (!cursor && first?.seq === seq)
          return (_, writeId) => skippedNext(freshCursor(first.epoch, seq), writeId);
        if (!cursor) return `${noCursor(stream)}; use reset to create one`;
        if (cursor.last + 1 !== seq)
          return `sequence number ${seq} of stream ${stream} is not the next one, which is ${cursor.last + 1}`;
        return skipping(stream, cursor);
      });
    },

    async resume(stream, { force } = {}) {
      let inLane: DivertedSequences | undefined;
      let hasCursor = true;
      const unparked = await unparkedNext(stream);
      const outcome = await change(stream, force, (cursor) => {
        hasCursor = cursor !== undefined;
        if (!cursor) return noCursor(stream);
        inLane = divertedOf(cursor);
        return resumed;
      });
      // The first message of a stream can be parked before there is a cursor.
      if (!hasCursor && isRunnable(await parts.diagnose?.(stream))) {
        await wake(stream);
        return { kind: 'done', status: await statusNow(stream) };
      }
      if (outcome.kind !== 'done') return outcome;
      const isStill =
        unparked?.record.last === outcome.status.last && outcome.status.state !== 'held';
      const warning =
        unparked && isStill ? resumeWarningOf(unparked, outcome.status.parked > 0) : undefined;
      return { ...outcome, ...(inLane && { inLane }), ...(warning && { warning }) };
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
        if (cursor && epoch === cursor.epoch && to < (cursor.unrecorded ?? 0))
          return `sequence number ${cursor.unrecorded} of stream ${stream} is done without a dedup record, and would run again; set "to" to at least that number, or use replay`;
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
  return { commands, changes };
}
