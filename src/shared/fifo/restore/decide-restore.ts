import { type Message, type StreamSource, streamSourceOf } from '../../core/message.ts';
import { withPhase } from '../../execution/decide.ts';
import { restoreNoticeMs, stampMs } from '../../outbox/decide-source.ts';
import {
  type Cursor,
  type CursorSource,
  cutWith,
  highestTouchedSequence,
  inEpoch,
  isBlockedAtHead,
  isCut,
  isDiverted,
  skippedNext,
  sourceOf,
  startedStampOf,
  withoutWait,
  withRestoreConfirmed,
} from '../cursor.ts';

// A restore sets a counter back, so the publisher assigns sequence numbers again. Stamps never go
// back, and each message names the stamp before it. That is enough to tell the messages from after
// the restore from those that it rolled back (protocol 4.15).

type Stamped = { readonly epoch: number; readonly sequence: number; readonly source: StreamSource };

/**
 * - `first`: the first message after a restore. The cursor must go back to it.
 * - `later`: numbered after a restore, behind a first message that has not run yet.
 * - `rolledBack`: the cursor already follows the messages that replaced it.
 */
export type RestoreRelation = 'first' | 'later' | 'rolledBack';

/**
 * If a message without a source was numbered in between, the next stamp comes from a clock instead of
 * the counter, and may be lower than the last by the error of that clock.
 */
const clockErrorStamps = 10_000_000;

/** The highest stamp that a cursor has passed; 0 if none is known. */
const latestOf = (known: CursorSource | undefined): number =>
  Math.max(known?.stamp ?? 0, known?.latest ?? 0);

/** The stamp of the latest handled message that a restore has rolled back; 0 if there is none. */
const rolledBackStampOf = (cursor: Cursor): number => sourceOf(cursor)?.restore?.stamp ?? 0;

/** At the start of an epoch, 0 is the predecessor's stamp. Elsewhere 0 means unknown. */
const hasStamp = ({ stamp, seq }: CursorSource): boolean => stamp > 0 || seq === 0;

const isAtHead = ({ epoch, last }: Cursor, arrival: Stamped): boolean =>
  arrival.epoch === epoch && arrival.sequence === last + 1;

/** @returns `undefined` if nothing shows that a restore lies between the cursor and the message */
export function relationToRestore(cursor: Cursor, arrival: Stamped): RestoreRelation | undefined {
  const known = sourceOf(cursor);
  const { origin, stamp, previous } = arrival.source;
  if (known?.origin !== origin) return undefined;
  const isHead = isAtHead(cursor, arrival);
  // The message's replacement may have taken effect without a commit.
  // Protection: a rolled-back message does not run once its replacement has started.
  if (isHead && stamp < (startedStampOf(cursor) ?? 0)) return 'rolledBack';
  const rolledBackStamp = rolledBackStampOf(cursor);
  const latest = Math.max(latestOf(known), rolledBackStamp);
  if (latest === 0) return undefined;
  const afterRestore = (previous ?? 0) <= latest ? 'first' : 'later';
  const isNewer = stamp > latest;
  // A restore may bring back a counter that had expired.
  if (arrival.epoch < cursor.epoch) return isNewer ? afterRestore : undefined;
  if (arrival.epoch > cursor.epoch)
    return latest - stamp > clockErrorStamps ? 'rolledBack' : undefined;
  // Protection: a message that was numbered again after a restore is not a duplicate.
  if (arrival.sequence <= known.seq) return isNewer ? afterRestore : undefined;
  if (arrival.sequence <= cursor.last || previous === undefined) return undefined;
  if (stamp <= rolledBackStamp || isCut(cursor, stamp)) return 'rolledBack';
  // Protection: a cursor that has moved without its source does not show a restore.
  const isNext = hasStamp(known) && known.seq === cursor.last && isHead;
  if (isNext && previous === known.stamp) return undefined;
  const isBeforeRestore = known.restore !== undefined && stamp < known.stamp;
  // Protection: a rolled-back message does not take the place of a new message.
  if (!isNewer)
    return isNext || isBeforeRestore || latest - stamp > clockErrorStamps
      ? 'rolledBack'
      : undefined;
  // Protection: a message from after a restore waits for its own predecessor.
  if (isNext) return afterRestore;
  // The predecessor is not ahead of the cursor, so the message belongs to another backup.
  return latest - previous > clockErrorStamps ? 'first' : undefined;
}

/** Moves the cursor to just before the first message after a restore. */
export function rewoundTo(cursor: Cursor, { epoch, sequence, source }: Stamped): Cursor {
  const last = sequence - 1;
  const isSameEpoch = epoch === cursor.epoch;
  const latest = Math.max(latestOf(sourceOf(cursor)), rolledBackStampOf(cursor));
  return {
    ...cursor,
    ...withoutWait(cursor),
    ...withPhase(cursor, '', undefined),
    ...(cursor.rewind && { rewind: null }),
    ...(!isSameEpoch && { prevEpoch: 0, prevLast: 0 }),
    epoch,
    last,
    start: isSameEpoch ? Math.min(cursor.start, sequence) : 1,
    runId: '',
    started: 0,
    attempts: 0,
    ...(cursor.tried && { tried: { seq: 0, sinceMs: cursor.tried.sinceMs } }),
    // Up to this number, a parked message may be in the way and a key needs its dedup record.
    commanded: Math.max(highestTouchedSequence(cursor), cursor.last),
    blocked: isDiverted(cursor) ? cursor.blocked : null,
    skipped: cursor.skipped.filter((seq) => isSameEpoch && seq <= last),
    recent: cursor.recent.filter(({ seq }) => isSameEpoch && seq <= last),
    source: {
      origin: source.origin,
      epoch,
      seq: last,
      stamp: source.previous ?? 0,
      restore: { stamp: latest },
      ...cutWith(cursor, Math.min(source.previous ?? latest, latest), source.stamp),
    },
  };
}

/** The first message after a restore usually arrives within this time of the next. */
export const firstAsideCheckMs = 1_000;
/** A shorter `sweepAfterMs` does not make periodic sweeps more frequent. */
const usualSweepIntervalMs = 60_000;

/**
 * When to redeliver messages that remain set aside. No run looks for them when it frees their
 * stream or completes their predecessor, so they are checked whenever their age has doubled.
 * @param ageMs the age of the lowest message; negative if its writer's clock is ahead
 * @returns `undefined` once periodic sweeps are as frequent
 */
export function nextAsideCheckMs(
  { ageMs, hasProgress }: { readonly ageMs: number; readonly hasProgress: boolean },
  sweepAfterMs: number,
): number | undefined {
  if (hasProgress) return firstAsideCheckMs;
  const waitMs = Math.max(Math.abs(ageMs), firstAsideCheckMs);
  return waitMs < Math.max(sweepAfterMs, usualSweepIntervalMs) ? waitMs : undefined;
}

/**
 * Plans the skip of a missing message from after a restore.
 * @param next the lowest message that is set aside
 * @returns the change of the cursor, or why the skip is refused
 */
export function decideSkipAfterRestore(
  cursor: Cursor | undefined,
  next: Stamped,
  seq: number,
): ((claimed: Cursor, writeId: string) => Cursor) | string {
  if (cursor && isBlockedAtHead(cursor))
    return 'the messages that are set aside wait for their blocked stream; resume that stream, or skip its next message';
  if (!cursor || relationToRestore(cursor, next) !== 'later')
    return 'the messages that are set aside wait for no missing message; they run when their stream reaches them';
  if (seq !== next.sequence - 1)
    return `the messages that are set aside wait for sequence number ${next.sequence - 1}, not ${seq}`;
  return (claimed, writeId) => {
    const rewound = rewoundTo(claimed, next);
    const skipped = rewound.skipped.filter((one) => one < seq);
    return skippedNext({ ...rewound, last: seq - 1, skipped }, writeId);
  };
}

/** Whether a message was numbered by a counter that expired before this message's counter began. */
export const isBeforeExpiry = (
  earlier: StreamSource | undefined,
  { epoch, source }: Omit<Stamped, 'sequence'>,
): boolean =>
  earlier?.origin === source.origin && epoch - stampMs(earlier.stamp) >= keptMsOf(source);

const keptMsOf = ({ retentionDays = Number.POSITIVE_INFINITY }: StreamSource): number =>
  retentionDays * 86_400_000;

/** Whether an operator has confirmed a restore since this stamp. */
const isConfirmedSince = (source: StreamSource | undefined, stamp: number): boolean =>
  (source?.restoredAtMs ?? 0) > stampMs(stamp);

/** Whether a message lifts the block that a restore has caused. */
export const confirmsRestore = (cursor: Cursor, source: StreamSource | undefined): boolean =>
  cursor.blocked?.isRestore === true && isConfirmedSince(source, rolledBackStampOf(cursor));

/**
 * Whether a conflict blocks the stream instead of becoming a dead letter. After a restore, a key
 * that recurs with other data is probably a new message, which later messages must not overtake.
 */
export function blocksOnConflict(cursor: Cursor, source: StreamSource | undefined): boolean {
  const restore = sourceOf(cursor)?.restore;
  if (!restore || !source || restore.isConfirmed) return false;
  return (
    !isConfirmedSince(source, restore.stamp) &&
    stampMs(source.stamp - restore.stamp) < restoreNoticeMs
  );
}

/**
 * The restore that explains why a message of a cursor's origin has a newer counter, unless the
 * cursor's counter has expired.
 */
export function restoreSince(
  former: Cursor,
  arrival: Omit<Stamped, 'sequence'>,
): CursorSource['restore'] {
  const known = sourceOf(former);
  if (known?.origin !== arrival.source.origin || former.epoch >= arrival.epoch) return undefined;
  const stamp = latestOf(known);
  return isBeforeExpiry({ ...known, stamp }, arrival) ? undefined : { stamp };
}

/**
 * The restore that a cursor has seen, if it happened to a message's database before the message.
 */
export function restoreOfOrigin(cursor: Cursor, source: StreamSource): CursorSource['restore'] {
  const { origin, restore } = sourceOf(cursor) ?? {};
  return origin === source.origin && restore && restore.stamp < source.stamp ? restore : undefined;
}

/**
 * Whether only its dedup record can show that a message behind the cursor is a duplicate. A restore
 * can bring back a delayed message whose cancellation the cursor has passed. A true duplicate whose
 * record is lost then becomes a dead letter too.
 * @param ttlMs how long dedup records are kept; 0 if there are none
 */
export function needsDedupRecord(
  { round, recent }: Cursor,
  position: { readonly seq: number },
  message: Message,
  ttlMs: number,
  nowMs: number,
): boolean {
  if (ttlMs === 0 || round > 0 || recent.some(({ seq }) => seq === position.seq)) return false;
  const isDelayed = streamSourceOf(message)?.dueAtMs !== undefined;
  return isDelayed && nowMs - (message.publishTimeMs ?? 0) < ttlMs / 2;
}

export const withRestore = (cursor: Cursor, restore: CursorSource['restore']): Cursor =>
  restore && cursor.source && restore !== cursor.source.restore
    ? { ...cursor, source: { ...cursor.source, restore } }
    : cursor;

/**
 * Notes the restore by which another message replaces the started head. That head may have
 * completed its key without moving the cursor.
 */
export function withReplacedHead(cursor: Cursor): Cursor {
  const stamp = startedStampOf(cursor) ?? 0;
  return stamp > rolledBackStampOf(cursor) ? withRestore(cursor, { stamp }) : cursor;
}

export type NewEpochRules = {
  /** The user's choice, if any. */
  readonly onNewEpoch: 'block' | 'follow' | undefined;
  /** How long the subscription retains a message. */
  readonly retentionMs: number;
  /** The lowest parked message of the cursor's own epoch, if any is ahead of the cursor. */
  readonly parkedSeq: number | undefined;
  /** For how long the first message of the newer epoch has been parked. */
  readonly waitingMs: number;
  readonly gapTimeoutMs: number;
};

/**
 * Decides on a newer epoch of the cursor's own origin: its counter has expired, or was erased by a
 * restore or a wipe. The stream continues there once the old epoch can have no more messages.
 * @returns `later` if the stream will continue by itself; `undefined` if `onNewEpoch` decides
 */
export function decideOwnNewEpoch(
  cursor: Cursor,
  { epoch, source }: Stamped,
  rules: NewEpochRules,
): { readonly write: (writeId: string) => Cursor } | 'later' | undefined {
  const latest = latestOf(sourceOf(cursor));
  const keptMs = keptMsOf(source);
  const hasExpired = epoch - stampMs(latest) >= keptMs;
  const isConfirmed = !hasExpired && isConfirmedSince(source, latest);
  if (rules.onNewEpoch === 'block' && !hasExpired && !isConfirmed) return undefined;
  const isUnfinished =
    cursor.attempts > 0 ||
    cursor.started > cursor.last ||
    cursor.blocked?.reason === 'attempts' ||
    (isConfirmed ? rules.parkedSeq === cursor.last + 1 : rules.parkedSeq !== undefined);
  if (isUnfinished && rules.onNewEpoch === 'follow' && !hasExpired) return undefined;
  // Protection: a stream finishes its old epoch before it continues in a new one.
  if (isUnfinished) return 'later';
  const mayBeInBacklog = !isConfirmed && !(hasExpired && rules.retentionMs <= keptMs);
  if (mayBeInBacklog && rules.waitingMs < rules.gapTimeoutMs) return 'later';
  return {
    write: (writeId) => inOwnEpoch(cursor, writeId, { epoch, origin: source.origin }, !hasExpired),
  };
}

/**
 * Decides on a stream that waits for the rest of its epoch, when an operator confirms a restore.
 * @returns `later` if the old epoch has a message to run first; `undefined` if its counter expired
 */
export function decideConfirmedEpoch(
  cursor: Cursor,
  first: Stamped,
  parkedSeq: number | undefined,
  writeId: string,
): Cursor | 'later' | undefined {
  if (!restoreSince(cursor, first)) return undefined;
  const source = { ...first.source, restoredAtMs: Number.POSITIVE_INFINITY };
  const noWait = { onNewEpoch: undefined, retentionMs: 0, waitingMs: 0, gapTimeoutMs: 0 };
  const decision = decideOwnNewEpoch(cursor, { ...first, source }, { ...noWait, parkedSeq });
  if (typeof decision !== 'object') return decision;
  const moved = decision.write(writeId);
  return { ...moved, ...withRestoreConfirmed(moved) };
}

/**
 * Moves to a newer epoch of the same origin.
 * @param mayBeRestore whether keys of the old epoch may recur
 */
export function inOwnEpoch(
  cursor: Cursor,
  writeId: string,
  { epoch, origin }: Pick<CursorSource, 'epoch' | 'origin'>,
  mayBeRestore: boolean,
): Cursor {
  const known = sourceOf(cursor);
  const restore = mayBeRestore && known && { stamp: latestOf(known) };
  // Every message of the old epoch was numbered before the new epoch began.
  const latest = epoch * 1_000 - 1;
  return {
    ...inEpoch(cursor, writeId, epoch, 1),
    source: { origin, epoch, seq: 0, stamp: 0, latest, ...(restore && { restore }) },
  };
}
