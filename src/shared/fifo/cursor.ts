import { type Failure, ToolkitError } from '../core/errors.ts';
import { attribute, documentId, encodeName } from '../core/message.ts';
import { refuseUnreadable } from '../core/records.ts';
import type { Wait } from '../core/wait.ts';

/** Why a stream stands still until an operator says how it goes on; with a lane its numbers go there meanwhile. */
export type Blocked = {
  readonly seq: number;
  /** `epoch`: numbers of a newer epoch came, so the publisher's counter was made anew. */
  readonly reason: 'attempts' | 'epoch';
  readonly sinceMs: number;
  /** Of its last run, where that failed by an error. */
  readonly failure?: Failure;
  readonly lane?: string;
  /** The newer one. */
  readonly epoch?: number;
};

/** A number that was done lately, and under which key: the first digits of its hash, empty for a message that has none. */
export type Recent = { readonly seq: number; readonly key: string; readonly originMs: number };

/** How far one consumer has come in one stream (**wire**). */
export type Cursor = {
  /** Format. */
  readonly v?: 1;
  readonly rev: number;
  /** The last number that is done; `start` − 1 before the first. */
  readonly last: number;
  /** The first number that this consumer handles. */
  readonly start: number;
  readonly epoch: number;
  /** The epoch before this one, and how far it was done. */
  readonly prevEpoch: number;
  readonly prevLast: number;
  /** Grows when an operator has numbers handled again; part of the scope of their dedup keys. */
  readonly round: number;
  /** The run that holds the stream; empty while it is free. */
  readonly runId: string;
  /** While the stream is free: the write that left it so. */
  readonly opId: string;
  /** Number of the delivery on whose behalf the lease is held. */
  readonly by: number;
  /** Number whose handler may have begun. */
  readonly started: number;
  /** Since when that number is tried. It counts for `seq` alone: an earlier version moves the cursor and leaves this as it was. */
  readonly tried?: {
    readonly seq: number;
    readonly sinceMs: number;
    /** As in `Recent`, of a message that is numbered once: its run may have no dedup record. */
    readonly key?: string;
    /** When the latest attempt began, if it is not the first. */
    readonly attemptAtMs?: number;
    /** The error of the latest attempt that failed. */
    readonly failure?: Failure;
  };
  /** Such runs from which an operator took the stream, and when their leases end by the store's clock. Their keys are busy until then. */
  readonly ousted?: readonly { readonly key: string; readonly untilMs: number }[];
  /** The highest number that was at the head when an operator gave a command. */
  readonly commanded?: number;
  /** The highest number that was done in this round without a dedup record: only this cursor says that it is. */
  readonly unrecorded?: number;
  readonly leaseMs: number;
  /** Take-overs and failures of the number at the head. */
  readonly attempts: number;
  readonly blocked: Blocked | null;
  /** The number `seq` must not run before this is over; it counts from the last write of the cursor. */
  readonly wait?: (Wait & { readonly seq: number }) | null;
  /** Numbers that were passed over without their messages. */
  readonly skipped: readonly number[];
  readonly recent: readonly Recent[];
};

/**
 * The id of a consumer's cursor in a stream (**wire**).
 * @throws MALFORMED_MESSAGE for a name that is empty, no well-formed text or too long
 */
export const cursorKeyOf = (consumer: string, stream: string): string =>
  documentId(encodeName(consumer, 'the consumer'), encodeName(stream, attribute.stream));

const mostSkipped = 1_000;
/** Each commit writes them, so they are not 64: for older numbers the instant of numbering tells a copy from a number used again. */
const mostRecent = 20;

/** Whether a process may keep many such cursors in memory. */
export const isSmall = ({ skipped }: Partial<Cursor>): boolean => (skipped?.length ?? 0) <= 100;

/** A consumer's position before its first number. */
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

const numbers = ['rev', 'last', 'start', 'epoch', 'prevEpoch', 'prevLast', 'round', 'by', 'started', 'leaseMs', 'attempts'] as const;

/**
 * A stored cursor; fields that an earlier version did not write are as they were then.
 * @throws RECORD_UNREADABLE for one of a later version, or that was edited into something else
 */
export function cursorOf(record: Partial<Cursor>, key: string): Cursor {
  refuseUnreadable(record, `the cursor ${key}`);
  const cursor = { ...freshCursor(Number.NaN, Number.NaN), start: 1, ...record };
  const unfit = numbers.find((name) => !Number.isSafeInteger(cursor[name]) || cursor[name] < 0);
  const lists = Array.isArray(cursor.skipped) && Array.isArray(cursor.recent);
  if (
    unfit === undefined &&
    lists &&
    typeof cursor.runId === 'string' &&
    typeof cursor.opId === 'string' &&
    typeof cursor.blocked === 'object'
  )
    return cursor;
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the cursor ${key} has ${unfit === undefined ? 'fields of other forms' : `${unfit} ${cursor[unfit]}`}`,
  );
}

/** By its own run, or by a write that held it not: two of these on one version must not be taken for each other. */
const freed = (cursor: Cursor, writeId: string): Cursor => ({ ...cursor, runId: '', opId: writeId, by: 0 });

/**
 * Their instants never go back. A dead letter that an operator sent again has a new number and an old instant, by which a copy of a number before it
 * would pass for a new message.
 */
function remembered(before: readonly Recent[], done: readonly Recent[]): readonly Recent[] {
  let latestMs = before.at(-1)?.originMs ?? 0;
  const later = done.map((one) => {
    latestMs = Math.max(latestMs, one.originMs);
    return one.originMs === latestMs ? one : { ...one, originMs: latestMs };
  });
  return [...before, ...later.filter(({ originMs }) => originMs > 0)];
}

/** Moved behind a number that is done, with those of the numbers up to it that are to be remembered. */
export const moved = (cursor: Cursor, last: number, recent: readonly Recent[]): Cursor => ({
  ...cursor,
  last,
  attempts: 0,
  recent: remembered(cursor.recent, recent).slice(-mostRecent),
});

/** The number at the head is tried from now on, or was before. */
export const tried = (cursor: Cursor, nowMs: number, key?: string): Pick<Cursor, 'started' | 'tried'> => {
  const seq = cursor.last + 1;
  // An earlier epoch may have left the same number there.
  const before = key === undefined || cursor.tried?.key === key ? cursor.tried : undefined;
  return { started: seq, tried: before?.seq === seq ? { ...before, attemptAtMs: nowMs } : { seq, sinceMs: nowMs, ...(key && { key }) } };
};

/** No number above this one has been begun, or come under a command. */
export const touchedIn = ({ started = 0, commanded = 0 }: Partial<Cursor>): number => Math.max(started, commanded);

/**
 * What a command's claim keeps of the head, whose `started` it clears.
 * @param heldMs for how long from `nowMs`, the store's clock, a run still holds the stream
 */
export function commandedAt(cursor: Cursor, nowMs: number, heldMs: number): Pick<Cursor, 'commanded' | 'ousted'> {
  const { last, started, tried, ousted = [] } = cursor;
  const commanded = Math.max(cursor.commanded ?? 0, last + 1);
  if (heldMs === 0 || !tried?.key || tried.seq !== started) return { commanded };
  return { commanded, ousted: [...ousted.filter(({ untilMs }) => untilMs > nowMs), { key: tried.key, untilMs: nowMs + heldMs }] };
}

/** Held on, for the number that follows. */
export const keptFor = (cursor: Cursor, by: number, nowMs: number, key?: string): Cursor => ({
  ...cursor,
  by,
  ...tried(cursor, nowMs, key),
});

/** Where it was, and the stream free for the next try. */
export const released = (cursor: Cursor): Cursor => (cursor.runId === '' ? cursor : freed(cursor, cursor.runId));

/** The same after a failure, which counts. */
export const failed = (cursor: Cursor, failure?: Failure): Cursor => ({
  ...released(cursor),
  attempts: cursor.attempts + 1,
  ...(failure && cursor.tried?.seq === cursor.last + 1 && { tried: { ...cursor.tried, failure } }),
});

/** The number at the head is retried after a wait. */
export const waitingFor = (cursor: Cursor, wait: Wait): Cursor => ({ ...cursor, wait: { ...wait, seq: cursor.last + 1 } });

/** A put leaves the fields that it does not name. */
export const withoutWait = ({ wait }: Cursor): Pick<Cursor, 'wait'> => (wait ? { wait: null } : {});

/** The stream stands still at the number that follows. */
export const stopped = (cursor: Cursor, why: Pick<Blocked, 'sinceMs' | 'failure'>): Cursor => ({
  ...failed(cursor),
  blocked: { seq: cursor.last + 1, reason: 'attempts', ...why },
});

/** Numbers of a newer epoch wait until an operator has said what becomes of this one. */
export const heldByEpoch = (cursor: Cursor, writeId: string, blocked: Pick<Blocked, 'epoch' | 'seq' | 'sinceMs'>): Cursor => ({
  ...freed(cursor, writeId),
  rev: cursor.rev + 1,
  blocked: { ...blocked, reason: 'epoch' },
});

/** The position in another epoch; what came before is remembered, so that late copies of it are known. */
export const inEpoch = (cursor: Cursor, writeId: string, epoch: number, start: number): Cursor => ({
  ...freed(freshCursor(epoch, start), writeId),
  rev: cursor.rev + 1,
  prevEpoch: cursor.epoch,
  prevLast: cursor.last,
  round: cursor.round,
  // A put leaves the fields that it does not name.
  ...withoutWait(cursor),
  ...(cursor.commanded && { commanded: 0 }),
  ...(cursor.unrecorded && { unrecorded: 0 }),
});

/**
 * One number on, without its message; a stream that goes to a lane still does. Of more than it can remember, the consumer takes the first ones for numbers
 * before its start, and none for done.
 */
export function skippedNext(cursor: Cursor, writeId: string): Cursor {
  const skipped = [...cursor.skipped, cursor.last + 1];
  const [forgotten = 0] = skipped.splice(0, skipped.length - mostSkipped);
  return {
    ...freed(cursor, writeId),
    rev: cursor.rev + 1,
    last: cursor.last + 1,
    start: Math.max(cursor.start, forgotten + 1),
    attempts: 0,
    blocked: isDiverted(cursor) ? cursor.blocked : null,
    skipped,
  };
}

/** Moved behind numbers that the subscription cannot receive. They count as skipped or as before the start, so a message that comes after all is a dead letter. */
export function passedOver(cursor: Cursor, writeId: string, last: number): Cursor {
  const hasHandledNone = cursor.last < cursor.start;
  const placed = { ...placedAt(cursor, writeId, last), blocked: cursor.blocked };
  return hasHandledNone ? { ...placed, start: last + 1, skipped: [] } : placed;
}

/** Whether the numbers of a stream go to a lane. */
export const isDiverted = ({ blocked }: Pick<Cursor, 'blocked'>): boolean => blocked?.lane !== undefined;

/** Goes on where it stood; a stream that was diverted behind what went to its lane. */
export const resumed = (cursor: Cursor, writeId: string): Cursor => ({
  ...freed(cursor, writeId),
  rev: cursor.rev + 1,
  attempts: 0,
  blocked: null,
  ...withoutWait(cursor),
});

/** Goes back, so that its numbers from there are handled again. */
export const replayedFrom = (cursor: Cursor, writeId: string, from: number): Cursor => ({
  ...resumed(cursor, writeId),
  last: from - 1,
  start: Math.min(cursor.start, from),
  round: cursor.round + 1,
  ...(cursor.unrecorded && { unrecorded: 0 }),
  skipped: cursor.skipped.filter((seq) => seq < from),
  recent: cursor.recent.filter(({ seq }) => seq < from),
});

/**
 * Set behind another number of its epoch. What it passes over is remembered as skipped, and where that is too much as before its start: none of it is
 * taken for done.
 */
export function placedAt(cursor: Cursor, writeId: string, last: number): Cursor {
  const first = Math.max(cursor.last + 1, last + 1 - mostSkipped);
  const passed = Array.from({ length: Math.max(last + 1 - first, 0) }, (_, index) => first + index);
  const skipped = [...cursor.skipped.filter((seq) => seq <= last), ...passed];
  const forgotten = skipped.splice(0, skipped.length - mostSkipped).at(-1) ?? 0;
  return {
    ...resumed(cursor, writeId),
    last,
    start: first > cursor.last + 1 ? first : Math.max(Math.min(cursor.start, last + 1), forgotten + 1),
    skipped,
    recent: cursor.recent.filter(({ seq }) => seq <= last),
  };
}
