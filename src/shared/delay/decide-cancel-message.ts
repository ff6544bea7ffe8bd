import { malformed } from '../core/errors.ts';
import { attribute, type Message } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { decideCancel, isActive, maxSeen, neverScheduled, wasScheduled } from './decide.ts';
import {
  endedBy,
  isEndedByRepeat,
  isLater,
  isRepeat,
  withCancellationCopy,
  withMessageCopy,
} from './decide-repeats.ts';
import { type DelayRecord, type Instruction, readable } from './ledger.ts';

/** A message with `ptk-cancel` (protocol 5.3). Its `key` is the same for a publisher's retry. */
export type Cancellation = {
  readonly id: string;
  readonly instr: Instruction;
  readonly opId: string;
};

/** A cancellation is not forwarded, so it could honour none of these. */
const excluded = [attribute.deliverAt, attribute.delayMs, attribute.delayId, attribute.stream];

/** @throws MALFORMED_MESSAGE */
export function checkCancellation({ attributes }: Message): void {
  const other = excluded.find((name) => name in attributes);
  if (other)
    throw malformed(
      `${attribute.cancel} and ${other} are both set; publish the cancellation as a message of its own`,
    );
}

export interface CancellationDecision {
  /**
   * `unmatched`: no message has had this id. `superseded`: a duplicate, or the entry holds a later
   * instruction. `spared`: a cancellation with this key was applied before, so a replacement that
   * was published in between stays.
   */
  readonly outcome: 'cancelled' | 'unmatched' | 'tooLate' | 'superseded' | 'spared';
  readonly write?: DelayRecord;
}

export type ArrivedCopy = Pick<DelayRecord, 'instr' | 'key' | 'target'>;

type Entry = Stored<DelayRecord>;

/** Ends the entry's message, and leaves its time, so that a replacement from before the repeat still counts. */
function endedInPlace(current: Entry, record: DelayRecord, opId: string): CancellationDecision {
  const nowMs = record.instr.publishTimeMs;
  const write = decideCancel({ ...current, record, nowMs }, opId).record;
  if (write.state === 'cancelled') return { outcome: 'cancelled', write };
  return write === record ? { outcome: 'tooLate' } : { outcome: 'tooLate', write };
}

/** A publisher's retry is published later than the original, possibly after a replacement. */
function decideRepeat(current: Entry, { instr, opId }: Cancellation): CancellationDecision {
  const copies = withCancellationCopy(current.record, instr);
  const record = { ...current.record, ...copies };
  if (isActive(record) && isEndedByRepeat(record)) return endedInPlace(current, record, opId);
  const outcome = isActive(record) && isLater(instr, record.instr) ? 'spared' : 'superseded';
  // A write would disturb the release.
  if (!copies || record.state === 'releasing') return { outcome };
  return { outcome, write: { ...record, rev: record.rev + 1, opId } };
}

/**
 * Applies a cancellation as of its publish time, so it ends every message of its id that was
 * published earlier and none that was published later, in whichever order they arrive.
 */
export function decideCancellation(
  current: Entry | undefined,
  cancellation: Cancellation,
  incarnation: string,
): CancellationDecision {
  const { id, instr, opId } = cancellation;
  const { publishTimeMs, messageId, key } = instr;
  if (!current) {
    const mark = neverScheduled(id, publishTimeMs, opId, incarnation);
    const write = { ...mark, ...withCancellationCopy(mark, instr), instr, seen: [key] };
    return { outcome: 'unmatched', write };
  }
  const record = readable(current);
  if (isRepeat(record, instr)) return decideRepeat(current, cancellation);
  const isLatest = isLater(instr, record.instr);
  // These hashes recognize a repeat that `copies` lacks or has dropped.
  const added = isLatest && record.state === 'pending' ? [endedBy(key, record.instr), key] : [key];
  const own = record.state === 'cancelled' ? undefined : withMessageCopy(record, record.instr);
  const remembering = (entry: DelayRecord): DelayRecord => ({
    ...entry,
    ...withCancellationCopy({ ...record, ...own }, instr),
    rev: record.rev + 1,
    opId,
    seen: [...entry.seen.filter((one) => !added.includes(one)), ...added].slice(-maxSeen),
  });
  const unlessUnmatched = (outcome: CancellationDecision['outcome']) =>
    wasScheduled(record) ? outcome : 'unmatched';
  if (!isLatest) return { outcome: unlessUnmatched('superseded'), write: remembering(record) };
  const decided = decideCancel({ ...current, nowMs: publishTimeMs }, opId).record;
  // Even if it is too late for this message, it precedes the arrival of others that it must end.
  const write = { ...remembering(decided), instr: { ...decided.instr, publishTimeMs, messageId } };
  const outcome = decided.state === 'cancelled' ? 'cancelled' : 'tooLate';
  return { outcome: unlessUnmatched(outcome), write };
}

/**
 * What a delivered copy of a message adds to its entry. That copy may show that the pending message
 * is a repeat, which a repeated cancellation has ended.
 * @param earlier the copy, if it is not the entry's own
 */
export function decideAfterCopy(
  current: Entry | undefined,
  earlier: ArrivedCopy | undefined,
  opId: string,
): CancellationDecision {
  const state = current && readable(current).state;
  if (!current || (state !== 'pending' && state !== 'cancelled')) return { outcome: 'superseded' };
  const copies = earlier && withMessageCopy(current.record, earlier.instr);
  // A cancellation that has overtaken its message now knows that message.
  const { key, target } = wasScheduled(current.record) || !earlier ? current.record : earlier;
  const record = { ...current.record, ...copies, key, target };
  // Protection: a message that is repeated with its cancellation stays cancelled.
  if (state === 'pending' && isEndedByRepeat(record)) return endedInPlace(current, record, opId);
  const write = copies && { ...record, rev: record.rev + 1, opId };
  return { outcome: 'superseded', ...(write && { write }) };
}
