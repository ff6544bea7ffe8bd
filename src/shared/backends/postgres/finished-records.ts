import type { DedupRecord } from '../../dedup/decide.ts';

// Finished dedup records are most of the toolkit's data, so their rows omit what can be derived
// (**wire**). Versions 0.3.0 and 0.4.0 need none of these fields to find a duplicate or a conflict.

/** JSON omits the fields that are `undefined`. */
export const shortened = (record: DedupRecord): object =>
  record.state === 'done'
    ? {
        ...record,
        supersedes: record.supersedes ?? undefined,
        seqRef: record.seqRef ?? undefined,
        result: record.result ?? undefined,
        originId: record.originId === record.messageId ? undefined : record.originId,
        phase: undefined,
      }
    : record;

/** It applies to every state, because an earlier version may reopen a shortened record. */
export function restored(record: DedupRecord): DedupRecord {
  const { v, messageId, originId = messageId } = record;
  const { supersedes = null, seqRef = null, result = null } = record;
  return v === 1 && messageId !== undefined
    ? { ...record, supersedes, seqRef, result, originId }
    : record;
}
