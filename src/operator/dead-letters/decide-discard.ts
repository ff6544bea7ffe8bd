import type { Message } from '../../shared/core/message.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { isGivenUp } from '../../shared/dedup/record.ts';
import { decideResend } from '../../shared/dedup/redrive.ts';
import { markedGivenUp } from '../../shared/dedup/retrying.ts';
import { isSameNumber } from '../../shared/dedup/verdicts.ts';
import type { DeadLetterRecord } from '../../shared/failures/dead-letters/store.ts';
import type { Removed } from '../../shared/failures/removed/decide.ts';

/**
 * What the discard of a dead letter removes: its message and the earlier copies. A later copy may be
 * the operator's own republish, which is still in the backlog.
 * @param ofKey the dedup record of its key
 */
export function removedByDiscard(
  { reason, stream, epoch, seq: sequence, imported }: DeadLetterRecord,
  { messageId, publishTimeMs = 0 }: Pick<Message, 'messageId' | 'publishTimeMs'>,
  ofKey: DedupRecord | undefined,
  nowMs: number,
): Removed {
  const hasOwnNumber =
    reason === 'conflict'
      ? ofKey !== undefined && !isSameNumber(ofKey.seqRef, { stream, epoch, sequence })
      : reason !== 'sequenceReused';
  // In manual time, a new message can follow within the same millisecond.
  const copiesBeforeMs = nowMs >= publishTimeMs + 1 ? publishTimeMs + 1 : publishTimeMs;
  // A republish would have a new sequence number, so every copy under this number is covered.
  const hasPassed = stream !== '' && !imported;
  return {
    beforeMs: hasPassed ? Math.max(Math.ceil(nowMs) + 1, copiesBeforeMs) : copiesBeforeMs,
    messageIds: [messageId],
    sharesNumber: stream !== '' && !hasOwnNumber,
  };
}

/**
 * The dedup record of a discarded message, with which a new publish under its key gets all attempts.
 * It stays given up, so the next claim first checks whether it is for the discarded message.
 * @param messageId the id of the discarded message
 * @returns `undefined` if the record stays as it is
 */
export function withAttemptsReset(
  current: Stored<DedupRecord>,
  messageId: string | undefined,
  runId: string,
): DedupRecord | undefined {
  // The worker may have failed to record the last failure, or to mark the record.
  const isOwn = current.record.messageId === messageId;
  const record = (isOwn && markedGivenUp(current)) || current.record;
  const decision = decideResend({ ...current, record }, runId);
  return decision.kind === 'write' && isGivenUp(record)
    ? { ...decision.write, givenUp: true }
    : undefined;
}

/**
 * Whether the attempts in a dedup record may be those of another dead letter of its key, which a
 * seek would then run.
 */
export const mayCountForOthers = (
  { messageId }: DedupRecord,
  discarded: DeadLetterRecord,
  others: readonly DeadLetterRecord[],
): boolean =>
  others.some(
    (other) => discarded.message?.messageId !== messageId || other.message?.messageId === messageId,
  );
