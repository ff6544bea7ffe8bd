import type { DeadLetter, DeadLetterReason } from '../../core/dead-letter.ts';
import { deadLetter } from '../../core/delivery.ts';
import type { Stored } from '../../core/ports.ts';
import type { Arrival } from '../arrival.ts';
import {
  blockAfterHead,
  type Cursor,
  freshCursor,
  heldByEpoch,
  inEpoch,
  isBlockedAtHead,
  isCut,
  originOf,
  type StartAt,
  sourceOf,
  startedStampOf,
} from '../cursor.ts';
import {
  type Ack,
  type DeltaRules,
  decideByDelta,
  type Process,
  type StreamWait,
  streamLeaseRemainingMs,
  waitBecause,
} from '../decide.ts';
import { relationToRestore, rewoundTo } from '../restore/decide-restore.ts';

// The rare cases that the cursor and the message show without further reads: another publisher, a
// restore and another epoch. Each makes the delta meaningless, so each comes before the delta rule.

/** The message belongs under another name than that of its position. */
export type Move = {
  readonly kind: 'move';
  /**
   * - `origin`: the cursor belongs to another publisher's stream of the same name.
   * - `restore`: the message cannot run yet, and is set aside, because a message from the other
   *   side of a restore may need its position among the parked messages.
   */
  readonly reason: 'origin' | 'restore';
  /** The name of the origin's own cursor, once that is looked up. */
  readonly stream?: string;
};

/** The cursor has passed the message. `letter` is set if it did so without handling the message. */
export type Passed = Ack & { readonly letter?: DeadLetter | undefined };

export type TurnDecision =
  (Process & { readonly cursor: Cursor; readonly isRewound: boolean }) | Passed | StreamWait | Move;

export const moveAside: Move = { kind: 'move', reason: 'restore' };

/**
 * Applies the rare cases, and then the delta rule.
 * @param current the cursor, with `writtenAtMs` and `nowMs` from a single read of the store's clock
 */
export function decideTurn(
  current: Stored<Cursor> | undefined,
  arrival: Arrival,
  rules: DeltaRules = {},
  startAt: StartAt = 1,
): TurnDecision {
  if (!current && startAt === 'firstSeen') return waitBecause('start');
  const stored = current?.record ?? freshCursor(arrival.epoch, Number(startAt));
  const rareCase = decideRareCase(stored, arrival, streamLeaseRemainingMs(current) > 0);
  if (rareCase && rareCase.kind !== 'rewind') return rareCase;
  const cursor = rareCase?.cursor ?? stored;
  const decision = decideByDelta(
    { writtenAtMs: 0, nowMs: 0, ...current, record: cursor },
    arrival.sequence,
    // Only an operator can say which side of a restore is right.
    cursor.blocked?.isRestore ? { ...rules, retriesBlockedAfter: undefined } : rules,
  );
  if (decision.kind === 'process') return { ...decision, cursor, isRewound: cursor !== stored };
  if (decision.kind === 'ack') return decidePassed(cursor, arrival);
  // The run that holds the stream may park its own message at this position.
  const isHeld = decision.reason === 'busy' || decision.reason === 'copyOfGuard';
  return isHeld && (rivalStampOf(cursor, arrival) ?? 0) > (cursor.source?.stamp ?? 0)
    ? moveAside
    : decision;
}

function decideRareCase(cursor: Cursor, arrival: Arrival, isHeld: boolean) {
  const { source, epoch, sequence } = arrival;
  // Protection: a stream is ordered per origin.
  if (source && (originOf(cursor) ?? source.origin) !== source.origin)
    return { kind: 'move', reason: 'origin' } as const;

  const relation =
    source && !continuesFrom(cursor, arrival) && relationToRestore(cursor, { ...arrival, source });
  if (relation === 'rolledBack')
    return neverHandled(
      arrival,
      'sequenceReused',
      `a restore of the publisher's database rolled number ${sequence} back`,
    );
  if (relation)
    return relation === 'later' || isBlockedAtHead(cursor) || isHeld
      ? moveAside
      : ({ kind: 'rewind', cursor: rewoundTo(cursor, { ...arrival, source }) } as const);

  if (epoch === cursor.epoch) return undefined;
  if (epoch > cursor.epoch) return waitBecause('epoch');
  return epoch === cursor.prevEpoch && sequence <= cursor.prevLast
    ? duplicate
    : neverHandled(
        arrival,
        'oldEpoch',
        `number ${sequence} is of epoch ${epoch}, and epoch ${cursor.epoch} has begun`,
      );
}

const duplicate: Passed = { kind: 'ack' };

/** A tombstone has no content to lose. */
const neverHandled = (
  { isTombstone }: Arrival,
  reason: DeadLetterReason,
  detail: string,
): Passed =>
  isTombstone ? duplicate : { kind: 'ack', letter: deadLetter(reason, detail) as DeadLetter };

/** Whether a message behind the cursor is a duplicate or was never handled (protocol 4.2, 4.8). */
function decidePassed(cursor: Cursor, arrival: Arrival): Passed {
  const { start, skipped, recent } = cursor;
  const { sequence, key, originMs, source } = arrival;
  if (sequence < start)
    return neverHandled(
      arrival,
      'beforeStart',
      `number ${sequence} is below ${start}, where this consumer started`,
    );
  // Protection: a skipped message that arrives later is not a duplicate.
  if (skipped.includes(sequence))
    return neverHandled(
      arrival,
      'skipped',
      `number ${sequence} was passed over without its message`,
    );
  const done = recent.find(({ seq }) => seq === sequence);
  if (!done && source && isCut(cursor, source.stamp))
    return neverHandled(
      arrival,
      'sequenceReused',
      `after a restore, the stream passed number ${sequence} without this message`,
    );
  const [oldest] = recent;
  if (key === '' || !oldest || done?.key === key) return duplicate;
  if (!done && (originMs === undefined || originMs <= oldest.originMs)) return duplicate;
  return neverHandled(
    arrival,
    'sequenceReused',
    `number ${sequence} is done, and not by this message`,
  );
}

/** The stamp of another message that has started under the same sequence number. */
export function rivalStampOf(cursor: Cursor, { source }: Arrival): number | undefined {
  const started = startedStampOf(cursor);
  return source && started !== source.stamp ? started : undefined;
}

/** Whether a message names the cursor's last message as its predecessor, as nearly all do. */
function continuesFrom(cursor: Cursor, { epoch, sequence, source }: Arrival): boolean {
  const known = sourceOf(cursor);
  if (!known) return true;
  if (startedStampOf(cursor) !== undefined) return false;
  const isNext = epoch === known.epoch && sequence === known.seq + 1;
  return isNext && source?.previous === known.stamp && !known.restore;
}

/**
 * Whether a run may continue with a message without reading the cursor. The message must pass the
 * delta rule on the cursor that its predecessor will leave. Any sign of a rare case ends the run,
 * so that the message takes a turn of its own.
 */
export function continuesRun(
  held: Cursor,
  before: Arrival,
  { source, sequence }: Arrival,
): boolean {
  const namesPredecessor =
    !source ||
    (before.source?.origin === source.origin &&
      (source.previous ?? before.source.stamp) === before.source.stamp);
  const record = {
    ...held,
    last: before.sequence,
    runId: '',
    attempts: 0,
    blocked: blockAfterHead(held.blocked),
  };
  return (
    namesPredecessor &&
    decideByDelta({ record, writtenAtMs: 0, nowMs: 0 }, sequence, {}).kind === 'process'
  );
}

/**
 * Decides whether a message of a newer epoch blocks the stream for an operator, or moves the cursor
 * to that epoch.
 * @returns `undefined` if the stream is held or already blocked; the message is then parked
 */
export function decideNewEpoch(
  current: Stored<Cursor>,
  { epoch, sequence }: Pick<Arrival, 'epoch' | 'sequence'>,
  rules: {
    readonly writeId: string;
    readonly follows: boolean;
    readonly startAt: StartAt;
    readonly nowMs: number;
    /** Set if the stream will continue in the newer epoch by itself. */
    readonly untilMs?: number | undefined;
  },
): Cursor | undefined {
  const cursor = current.record;
  if (streamLeaseRemainingMs(current) > 0 || cursor.blocked) return undefined;
  if (rules.follows)
    return inEpoch(cursor, rules.writeId, epoch, rules.startAt === 'firstSeen' ? sequence : 1);
  const { writeId, nowMs: sinceMs, untilMs } = rules;
  return heldByEpoch(cursor, writeId, {
    epoch,
    seq: sequence,
    sinceMs,
    ...(untilMs && { untilMs }),
  });
}
