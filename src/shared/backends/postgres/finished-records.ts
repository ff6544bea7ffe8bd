import type { DedupRecord } from '../../dedup/decide.ts';

// Finished dedup records are most of the toolkit's data, so their rows omit what can be derived
// (**wire**).

/** A quote inside a string is escaped, so this matches only the fields themselves. */
const trailingZeros = /(,"(?:rev|ttlMs)":\d*[1-9])(000+)(?=,)/g;

export function jsonOf(record: DedupRecord): string {
  if (record.state !== 'done') return JSON.stringify(record);
  return JSON.stringify({
    ...record,
    // `decodeRecord` rejects a record without this field.
    leaseMs: 0,
    supersedes: record.supersedes ?? undefined,
    seqRef: record.seqRef ?? undefined,
    result: record.result ?? undefined,
    originId: record.originId === record.messageId ? undefined : record.originId,
    phase: undefined,
  }).replace(trailingZeros, (_, digits, zeros) => `${digits}e${zeros.length}`);
}

/** It applies to every state, because a record that was reopened may still be shortened. */
export function restored(record: DedupRecord): DedupRecord {
  const { v, messageId, originId = messageId } = record;
  const { supersedes = null, seqRef = null, result = null } = record;
  return v === 1 && messageId !== undefined
    ? { ...record, supersedes, seqRef, result, originId }
    : record;
}
