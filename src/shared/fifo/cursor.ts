import type { Failure } from '../core/errors.ts';
import { encodeName, type SequenceRef, type StreamSource } from '../core/message.ts';
import { streamIdOf } from '../core/stream-id.ts';
import type { Wait } from '../core/wait.ts';
import { withoutCrashes, withPhase } from '../execution/decide.ts';
import type { Phase, Phased } from '../execution/job.ts';

/**
 * Why a stream is blocked until an operator intervenes. If `lane` is set, its messages go to that
 * diversion topic in the meantime.
 */
export type Blocked = {
  /** The sequence number at which the stream stopped. */
  readonly seq: number;
  /**
   * `epoch`: messages of a newer epoch arrived, which means that the publisher's counter was
   * recreated.
   */
  readonly reason: 'attempts' | 'epoch';
  /** When the stream stopped, in ms since the Unix epoch. */
  readonly sinceMs: number;
  /** The error of the last attempt, if the handler threw one. */
  readonly failure?: Failure;
  /** The topic that the stream is diverted to. */
  readonly lane?: string;
  /** The newer epoch. */
  readonly epoch?: number;
  /** When the stream continues in the newer epoch by itself, if its own epoch is finished. */
  readonly untilMs?: number;
  /**
   * The publisher's database was restored, and the next message has the key of a rolled-back
   * message, but other data.
   */
  readonly isRestore?: true;
};

/** Why the toolkit could not publish the next message, which is not to be handled (**wire**). */
export type FailedPublish = {
  /** The diversion topic; absent for a dead letter. */
  readonly lane?: string;
  /** When the first of these publishes failed. */
  readonly sinceMs: number;
  /** It never has a message or a stack. */
  readonly failure: Failure;
};

/** What a cursor knows about the publisher of its epoch (**wire**, protocol 4.14 and 4.15). */
export type CursorSource = {
  readonly origin: string;
  /** Valid only in this epoch, because a cursor keeps the field when it changes epochs. */
  readonly epoch: number;
  /** The last completed sequence number whose stamp is known, and that stamp; 0 if none is. */
  readonly seq: number;
  readonly stamp: number;
  /** The highest stamp that the cursor has passed, if that is higher. */
  readonly latest?: number;
  /** The stamp of the message that holds the stream, or held it last. */
  readonly head?: number;
  /** That message's sequence number. A cursor keeps both fields when it moves. */
  readonly headSeq?: number;
  /** The latest due time that a completed message has announced. */
  readonly lateMs?: number;
  /**
   * Ranges of stamps, without their ends, that a restore has cut out of the stream. A message from
   * there is not a duplicate, although the cursor has passed its sequence number.
   */
  readonly cut?: readonly { readonly from: number; readonly to: number }[];
  /** The publisher was restored. `stamp`: the latest rolled-back message that was handled. */
  readonly restore?: { readonly stamp: number; readonly isConfirmed?: true };
};

/**
 * A recently completed sequence number. `key` is a prefix of its key's hash, or empty if the
 * message has no key.
 */
export type Recent = {
  readonly seq: number;
  readonly key: string;
  readonly originMs: number;
  /** A prefix of the message's fingerprint. */
  readonly content?: string;
  /**
   * The publish time of the copy that was delivered. Set only if the message may have been numbered
   * before the subscription existed.
   */
  readonly publishedMs?: number;
};

/** Where a cursor stood before a replay, until it has returned there (**wire**, protocol 11.5). */
export type Rewind = Pick<Cursor, 'last' | 'skipped' | 'source'> & {
  /** The cursor's epoch and round after the rewind, by which `decodeCursor` finds a stale one. */
  readonly epoch: number;
  readonly round: number;
  /** The `atMs` of the subscription's replay; absent for the replay of a single stream. */
  readonly replayMs?: number;
  /** The rest of the former state, until a handler starts. */
  readonly undo?: Pick<Cursor, 'round' | 'started' | 'attempts' | 'blocked' | 'unrecorded'>;
};

/** A consumer's position in a stream (**wire**). */
export type Cursor = Phased & {
  /** Format version. */
  readonly v?: 1;
  readonly rev: number;
  /** The last completed sequence number; initially `start` − 1. */
  readonly last: number;
  /** The first sequence number that this consumer handles. */
  readonly start: number;
  readonly epoch: number;
  /** The previous epoch and its last completed sequence number. */
  readonly prevEpoch: number;
  readonly prevLast: number;
  /**
   * Incremented by each replay. It is part of the dedup scope, so replayed messages are not treated
   * as duplicates.
   */
  readonly round: number;
  /** The run that holds the stream; empty while it is free. */
  readonly runId: string;
  /** While the stream is free: the id of the write that released it. */
  readonly opId: string;
  /** The sequence number of the delivery on whose behalf the lease is held. */
  readonly by: number;
  /** The sequence number whose handler may have started. */
  readonly started: number;
  /**
   * When attempts at that message began. Valid only for `seq`, because a cursor keeps this field
   * when it moves. Read it with `triedOf`.
   */
  readonly tried?: {
    readonly seq: number;
    readonly sinceMs: number;
    /**
     * The key hash, as in `Recent`. Set for a message that is numbered only once, whose run may
     * have no dedup record.
     */
    readonly key?: string;
    /** When the latest attempt began, if it is not the first. */
    readonly attemptAtMs?: number;
    /** The error of the latest attempt that failed. */
    readonly failure?: Failure;
    /** Set if the latest turn ended that way. Only tools read it. */
    readonly failedPublish?: FailedPublish;
  };
  /**
   * Runs without a dedup record that an operator took over, with their lease expiry by the store's
   * clock. Their keys are busy until then.
   */
  readonly ousted?: readonly { readonly key: string; readonly untilMs: number }[];
  /** The highest sequence number that was at the head when an operator ran a command. */
  readonly commanded?: number;
  /**
   * The highest sequence number completed in this round without a dedup record. Only this cursor
   * records its completion.
   */
  readonly unrecorded?: number;
  readonly leaseMs: number;
  /** Takeovers and failures of the message at the head. */
  readonly attempts: number;
  readonly blocked: Blocked | null;
  /**
   * Message `seq` must not run until this wait ends. The wait counts from the cursor's last write.
   */
  readonly wait?: (Wait & { readonly seq: number }) | null;
  /** Sequence numbers that were skipped without handling their messages. */
  readonly skipped: readonly number[];
  /**
   * Every sequence number in this range that was not handled was assumed to be excluded by the
   * subscription's filter. Valid only for its `epoch` and `round`.
   */
  readonly filtered?: {
    readonly epoch: number;
    readonly round: number;
    readonly from: number;
    readonly to: number;
  };
  readonly recent: readonly Recent[];
  readonly source?: CursorSource;
  /**
   * The replay of the subscription that last rewound the stream, and to where. `isFinal`: the first
   * replayed message has arrived.
   */
  readonly replay?: { readonly atMs: number; readonly last: number; readonly isFinal: boolean };
  readonly rewind?: Rewind | null;
};

/**
 * The id of a consumer's cursor in a stream (**wire**).
 * @throws MALFORMED_MESSAGE if a name is empty, malformed or too long
 */
export const cursorKeyOf = (consumer: string, stream: string): string =>
  streamIdOf(stream, `${encodeName(consumer, 'the consumer')}~`);

const maxSkipped = 1_000;
/**
 * Kept small because every commit writes the list. For older sequence numbers, the numbering time
 * distinguishes a duplicate from reuse.
 */
const maxRecent = 20;

/** Whether a process may keep many such cursors in memory. */
export const isSmall = ({ skipped }: Partial<Cursor>): boolean => (skipped?.length ?? 0) <= 100;

/** Where a consumer starts in a stream that it has not seen. */
export type StartAt = number | 'firstSeen';

/** A consumer's position before its first message. */
export const freshCursor = (epoch: number, start: number): Cursor => ({
  v: 1,
  rev: 0,
  last: start - 1,
  start,
  epoch,
  prevEpoch: 0,
  prevLast: 0,
  round: 0,
  runId: '',
  opId: '',
  by: 0,
  started: 0,
  leaseMs: 0,
  attempts: 0,
  blocked: null,
  skipped: [],
  recent: [],
});

/**
 * Releases the stream in a new revision. `writeId` distinguishes concurrent releases of the same
 * version, such as by the holder and by another writer.
 */
export const freed = (cursor: Cursor, writeId: string): Cursor => ({
  ...cursor,
  rev: cursor.rev + 1,
  runId: '',
  opId: writeId,
  by: 0,
});

/**
 * Keeps the origin times monotonic. A redriven dead letter has a new sequence number but an old
 * origin time, which would make a duplicate of an earlier message look new.
 */
function remembered(before: readonly Recent[], done: readonly Recent[]): readonly Recent[] {
  let latestMs = before.at(-1)?.originMs ?? 0;
  const later = done.map((one) => {
    latestMs = Math.max(latestMs, one.originMs);
    return one.originMs === latestMs ? one : { ...one, originMs: latestMs };
  });
  return [...before, ...later.filter(({ originMs }) => originMs > 0)];
}

/** Advances the cursor to `last`, and remembers the recently completed messages. */
export const advancedTo = (cursor: Cursor, last: number, recent: readonly Recent[]): Cursor => ({
  ...cursor,
  ...withPhase(cursor, '', undefined),
  ...(cursor.rewind && last >= cursor.rewind.last && { rewind: null }),
  last,
  attempts: 0,
  recent: remembered(cursor.recent, recent).slice(-maxRecent),
});

/** The origin that a cursor belongs to, if a message of its epoch has named one. */
export const originOf = ({ source, epoch }: Partial<Cursor>): string | undefined =>
  source && source.epoch === epoch ? source.origin : undefined;

/** The cursor's source, unless a replay or a reset has moved the cursor away from it. */
export const sourceOf = ({ source, epoch, last }: Cursor): CursorSource | undefined =>
  source?.epoch === epoch && source.seq <= last ? source : undefined;

/** Records the source of the message that is about to run. */
export function withHeadSource(cursor: Cursor, head: StreamSource | undefined): Cursor {
  if (!head) return cursor;
  const { origin, previous: stamp = 0 } = head;
  const source = sourceOf(cursor) ?? { origin, epoch: cursor.epoch, seq: cursor.last, stamp };
  return { ...cursor, source: { ...source, head: head.stamp, headSeq: cursor.last + 1 } };
}

/** The stamp of the message that has started under the cursor's next sequence number, if any. */
export function startedStampOf(cursor: Cursor): number | undefined {
  const source = sourceOf(cursor);
  return source?.headSeq === cursor.last + 1 ? source.head : undefined;
}

const maxCuts = 4;

/** Whether a restore has cut the message with this stamp out of the cursor's stream. */
export const isCut = (cursor: Cursor, stamp: number): boolean =>
  sourceOf(cursor)?.cut?.some(({ from, to }) => from < stamp && stamp < to) ?? false;

/** A cursor's `cut` with one more range. */
export function cutWith(cursor: Cursor, from: number, to: number): Pick<CursorSource, 'cut'> {
  const cut = sourceOf(cursor)?.cut ?? [];
  return { cut: cut.some((one) => one.to === to) ? cut : [...cut, { from, to }].slice(-maxCuts) };
}

/** Records the source of a completed message. */
export function withPassedSource(cursor: Cursor, seq: number, passed: StreamSource): Cursor {
  const { origin, stamp, previous = 0, late, dueAtMs = 0, restoredAtMs = 0 } = passed;
  // The time of a restore is rounded up to the second.
  const isFirstAfterRestore = previous > 0 && previous / 1_000 <= restoredAtMs - 1_000;
  const { latest: known = 0, lateMs: knownMs = 0, ...before } = sourceOf(cursor) ?? { stamp: 0 };
  const latest = Math.max(known, before.stamp);
  const lateMs = Math.max(knownMs, late?.untilMs ?? 0, dueAtMs);
  return {
    ...cursor,
    source: {
      ...before,
      origin,
      epoch: cursor.epoch,
      seq,
      stamp,
      ...(latest > stamp && { latest }),
      ...(isFirstAfterRestore && cutWith(cursor, previous, stamp)),
      ...(lateMs * 1_000 > stamp && { lateMs }),
    },
  };
}

/** The attempts at the next message, if any has begun. */
export const triedOf = ({ tried, last }: Cursor): Cursor['tried'] =>
  tried?.seq === last + 1 ? tried : undefined;

/** Records the start of an attempt at the head message. */
export const withAttemptStarted = (
  cursor: Cursor,
  nowMs: number,
  key?: string,
): Pick<Cursor, 'started' | 'tried'> => {
  const seq = cursor.last + 1;
  // Compare the key too, because `tried` may hold the same sequence number from an earlier epoch.
  const before = key === undefined || cursor.tried?.key === key ? cursor.tried : undefined;
  if (before?.seq !== seq)
    return { started: seq, tried: { seq, sinceMs: nowMs, ...(key && { key }) } };
  // An error from before a resume, or from an uncounted attempt, would make a requested retry look
  // like a failure.
  const { failure, ...withoutFailure } = before;
  return {
    started: seq,
    tried: { ...(cursor.attempts > 0 ? before : withoutFailure), attemptAtMs: nowMs },
  };
};

/** The highest sequence number that a handler or a command has touched. */
export const highestTouchedSequence = ({ started = 0, commanded = 0 }: Partial<Cursor>): number =>
  Math.max(started, commanded);

/**
 * The head state that a command's claim preserves when it clears `started`.
 * @param heldMs the remaining lease time of the current run, from `nowMs` on the store's clock
 */
export function commandedAt(
  cursor: Cursor,
  nowMs: number,
  heldMs: number,
): Pick<Cursor, 'commanded' | 'ousted'> {
  const { last, started, tried, ousted = [] } = cursor;
  const commanded = Math.max(cursor.commanded ?? 0, last + 1);
  if (heldMs === 0 || !tried?.key || tried.seq !== started) return { commanded };
  return {
    commanded,
    ousted: [
      ...ousted.filter(({ untilMs }) => untilMs > nowMs),
      { key: tried.key, untilMs: nowMs + heldMs },
    ],
  };
}

/** Keeps the lease for the next message. */
export const keptFor = (
  cursor: Cursor,
  by: number,
  nowMs: number,
  key?: string,
  phase?: Phase,
): Cursor => ({
  ...cursor,
  ...withPhase(cursor, cursor.runId, phase),
  by,
  ...withAttemptStarted(cursor, nowMs, key),
});

/** How a reader sees a free cursor whose row a unit has locked. The unit is probably its last writer's. */
export const heldByUnit = (cursor: Cursor, leaseMs: number): Cursor => ({
  ...cursor,
  runId: `${cursor.opId}.unit`,
  by: cursor.last + 1,
  started: cursor.last + 1,
  leaseMs,
});

export const isHeldByUnit = ({ runId }: Cursor): boolean => /\.unit$/.test(runId);

/** Releases the stream without moving the cursor. */
export const withLeaseReleased = (cursor: Cursor): Cursor =>
  cursor.runId === '' ? cursor : { ...cursor, runId: '', opId: cursor.runId, by: 0 };

/** Releases the stream and counts a failed attempt. */
export const failed = (cursor: Cursor, failure?: Failure): Cursor => ({
  ...withLeaseReleased(cursor),
  ...withoutCrashes(cursor),
  attempts: cursor.attempts + 1,
  ...(failure && cursor.tried?.seq === cursor.last + 1 && { tried: { ...cursor.tried, failure } }),
});

/** Records that the head message could not be published, or without `why`, removes that record. */
export function withFailedPublish(cursor: Cursor, why?: FailedPublish): Cursor {
  if (cursor.tried?.seq !== cursor.last + 1) return cursor;
  const { failedPublish, ...tried } = cursor.tried;
  if (why) {
    const { sinceMs } = failedPublish ?? why;
    return { ...cursor, tried: { ...tried, failedPublish: { ...why, sinceMs } } };
  }
  return failedPublish ? { ...cursor, tried } : cursor;
}

/** Why the toolkit could not publish the next message, if that is what holds up the stream. */
export const failedPublishOf = (cursor: Cursor): FailedPublish | undefined =>
  triedOf(cursor)?.failedPublish;

/** Schedules a retry of the head message after a wait. */
export const waitingFor = (cursor: Cursor, wait: Wait | undefined): Cursor =>
  wait ? { ...cursor, wait: { ...wait, seq: cursor.last + 1 } } : cursor;

/** A put keeps omitted fields, so they must be cleared explicitly. */
export const withoutWait = ({ wait }: Cursor): Pick<Cursor, 'wait'> => (wait ? { wait: null } : {});

/** Blocks the stream at the next sequence number. */
export const withStreamBlocked = (
  cursor: Cursor,
  why: Pick<Blocked, 'sinceMs' | 'failure' | 'isRestore'>,
): Cursor => ({
  ...failed(cursor),
  blocked: { seq: cursor.last + 1, reason: 'attempts', ...why },
});

/** What remains of a block once the head is done: a diversion, or the wait of a newer epoch. */
export const blockAfterHead = (blocked: Blocked | null): Blocked | null =>
  isBlockedAtHead({ blocked }) ? null : blocked;

/** Blocks messages of a newer epoch until an operator decides how to end the current epoch. */
export const heldByEpoch = (
  cursor: Cursor,
  writeId: string,
  blocked: Pick<Blocked, 'epoch' | 'seq' | 'sinceMs' | 'untilMs'>,
): Cursor => ({
  ...freed(cursor, writeId),
  blocked: { ...blocked, reason: 'epoch' },
});

/** Moves to another epoch. The previous position is kept to recognize late duplicates. */
export const inEpoch = (cursor: Cursor, writeId: string, epoch: number, start: number): Cursor => ({
  ...freed(freshCursor(epoch, start), writeId),
  rev: cursor.rev + 1,
  prevEpoch: cursor.epoch,
  prevLast: cursor.last,
  round: cursor.round,
  // A put keeps omitted fields, so they must be cleared explicitly.
  ...withoutWait(cursor),
  ...(cursor.commanded && { commanded: 0 }),
  ...(cursor.unrecorded && { unrecorded: 0 }),
});

/**
 * Skips one sequence number; a diverted stream stays diverted. If the skipped list overflows,
 * `start` moves past its oldest entries, so they are never mistaken for completed messages.
 */
export function skippedNext(cursor: Cursor, writeId: string): Cursor {
  const skipped = [...cursor.skipped, cursor.last + 1];
  const [forgotten = 0] = skipped.splice(0, skipped.length - maxSkipped);
  return {
    ...freed(cursor, writeId),
    last: cursor.last + 1,
    start: Math.max(cursor.start, forgotten + 1),
    attempts: 0,
    blocked: isDiverted(cursor) ? cursor.blocked : null,
    skipped,
  };
}

/**
 * Advances past sequence numbers that the subscription cannot receive. They count as skipped or as
 * before the start, so a message that does arrive becomes a dead letter.
 */
export function passedOver(cursor: Cursor, writeId: string, last: number, origin?: string): Cursor {
  const hasHandledNone = cursor.last < cursor.start;
  const placed = {
    ...placedAt(cursor, writeId, last),
    blocked: cursor.blocked,
    // The skip holds for this origin alone, so another origin in this epoch must not take the
    // cursor.
    ...(origin !== undefined &&
      originOf(cursor) === undefined && {
        source: { origin, epoch: cursor.epoch, seq: last, stamp: 0 },
      }),
  };
  return hasHandledNone ? { ...placed, start: last + 1, skipped: [] } : placed;
}

/** Whether the next message has started or failed, and so is not missing. */
export const hasHeadArrived = ({ attempts, started, last }: Cursor): boolean =>
  attempts > 0 || started > last;

/** Whether the next message has used up its attempts, and no message may pass it. */
export const isBlockedAtHead = ({ blocked }: Pick<Cursor, 'blocked'>): boolean =>
  blocked?.reason === 'attempts' && blocked.lane === undefined;

/** Whether the stream's messages go to a diversion topic. */
export const isDiverted = ({ blocked }: Pick<Cursor, 'blocked'>): boolean =>
  blocked?.lane !== undefined;

/**
 * Unblocks the stream at its current position. For a diverted stream, that is after the diverted
 * messages.
 */
export const resumed = (cursor: Cursor, writeId: string): Cursor => ({
  ...freed(cursor, writeId),
  attempts: 0,
  blocked: null,
  ...withoutWait(cursor),
  ...(cursor.blocked?.isRestore && withRestoreConfirmed(cursor)),
});

/** From then on, a key that recurs with other data is a dead letter. */
export const withRestoreConfirmed = ({ source }: Cursor): Pick<Cursor, 'source'> =>
  source?.restore
    ? { source: { ...source, restore: { ...source.restore, isConfirmed: true } } }
    : {};

/**
 * Moves the cursor to `last` within its epoch. Sequence numbers in between are recorded as skipped,
 * or as before the start if there are too many, so none counts as completed.
 */
export function placedAt(cursor: Cursor, writeId: string, last: number): Cursor {
  const first = Math.max(cursor.last + 1, last + 1 - maxSkipped);
  const passed = Array.from({ length: Math.max(last + 1 - first, 0) }, (_, index) => first + index);
  const skipped = [...cursor.skipped.filter((seq) => seq <= last), ...passed];
  const forgotten = skipped.splice(0, skipped.length - maxSkipped).at(-1) ?? 0;
  return {
    ...resumed(cursor, writeId),
    last,
    start:
      first > cursor.last + 1 ? first : Math.max(Math.min(cursor.start, last + 1), forgotten + 1),
    skipped,
    recent: cursor.recent.filter(({ seq }) => seq <= last),
  };
}

/** Whether a consumer has yet to reach a position. */
export const isBefore = (
  cursor: Cursor,
  { epoch, sequence }: Pick<SequenceRef, 'epoch' | 'sequence'>,
): boolean => cursor.epoch < epoch || (cursor.epoch === epoch && cursor.last < sequence);
