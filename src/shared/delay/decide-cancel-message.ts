import { malformed } from '../core/errors.ts';
import { attribute, type Message } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { decideCancel, isLater, maxSeen, neverScheduled } from './decide.ts';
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

export type CancellationDecision = {
  /** `superseded`: a duplicate, or the entry holds a later instruction. */
  readonly outcome: 'cancelled' | 'tooLate' | 'superseded';
  readonly write?: DelayRecord;
};

/**
 * Applies a cancellation as of its publish time, so it ends every message of its id that was
 * published earlier and none that was published later, in whichever order they arrive.
 */
export function decideCancellation(
  current: Stored<DelayRecord> | undefined,
  { id, instr, opId }: Cancellation,
  incarnation: string,
): CancellationDecision {
  const { publishTimeMs, messageId, key } = instr;
  if (!current) {
    const write = { ...neverScheduled(id, publishTimeMs, opId, incarnation), instr, seen: [key] };
    return { outcome: 'cancelled', write };
  }
  const record = readable(current);
  // A publisher's retry is published later than the original, possibly after a replacement.
  if (record.seen.includes(key)) return { outcome: 'superseded' };
  const remembering = (entry: DelayRecord): DelayRecord => ({
    ...entry,
    rev: record.rev + 1,
    opId,
    seen: [...entry.seen, key].slice(-maxSeen),
  });
  if (!isLater(instr, record.instr)) return { outcome: 'superseded', write: remembering(record) };
  const decided = decideCancel({ ...current, nowMs: publishTimeMs }, opId).record;
  // Even if it is too late for this message, it precedes the arrival of others that it must end.
  const write = { ...remembering(decided), instr: { ...decided.instr, publishTimeMs, messageId } };
  return { outcome: decided.state === 'cancelled' ? 'cancelled' : 'tooLate', write };
}
