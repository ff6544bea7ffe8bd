import {
  anyContent,
  type Content,
  type DedupRecord,
  isReplaced,
  isSameContent,
} from '../../dedup/decide.ts';
import { isSameNumber } from '../../dedup/verdicts.ts';
import type { Cursor } from '../cursor.ts';
import type { StreamPosition } from '../store.ts';

/** The part of a fingerprint that a cursor keeps (**wire**). */
export const shortFingerprintOf = (fingerprint: string): string => fingerprint.slice(0, 12);

/**
 * Compares a message behind the cursor with the message that the cursor remembers for its sequence
 * number.
 */
export function compareWithRecent(
  { epoch, recent }: Cursor,
  position: Pick<StreamPosition, 'epoch' | 'seq'>,
  content: Content,
): 'same' | 'different' | 'unknown' {
  if (content.fingerprint === anyContent) return 'same';
  const known =
    position.epoch === epoch ? recent.find(({ seq }) => seq === position.seq)?.content : undefined;
  if (known === undefined) return 'unknown';
  const isKnown = (fingerprint: string) => fingerprint.startsWith(known);
  return isKnown(content.fingerprint) ||
    isKnown(anyContent) ||
    content.formerFingerprints?.().some(isKnown)
    ? 'same'
    : 'different';
}

/**
 * Whether a message behind the cursor reuses its sequence number and key for other data. A message
 * that an operator has accepted does not.
 */
export function isConflictBehind(
  byCursor: 'different' | 'unknown',
  record: DedupRecord | undefined,
  message: Content & Partial<Pick<DedupRecord, 'seqRef'>>,
): boolean {
  if (!record) return byCursor === 'different';
  if (isSameContent(record, message) || isReplaced(record, message)) return false;
  return byCursor === 'different' || isSameNumber(record.seqRef, message.seqRef ?? null);
}
