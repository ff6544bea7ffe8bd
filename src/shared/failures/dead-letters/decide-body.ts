import { ToolkitError } from '../../core/errors.ts';
import type { PayloadRef, Version } from '../../core/ports.ts';
import type { BodyHolder, StoredMessage } from './store.ts';

// A large body belongs to one stored retry or dead letter. The store extends it in the commit that
// writes the record, and deletes it in the commit that ends the record (protocol 7.5).

const dayMs = 86_400_000;

/**
 * The `keepMs` of a record that never expires (**wire**). It reaches beyond the last date that a
 * store can hold.
 */
export const foreverMs = 3e14;
/** A body must outlive its record, whose expiry is applied late. */
const outliveMs = 7 * dayMs;
/** How long the body of a record that was never written stays. */
export const unattachedKeepMs = 7 * dayMs;

/** Unique to the write `opId`, so that no other record ever refers to it (**wire**). */
export const bodyIdOf = (kind: 'dead' | 'retry', recordId: string, opId: string): string =>
  `body-${kind}-${recordId}-${opId}`;

/**
 * The body that ends with its record. One under another id may be shared with the next record of
 * that message, and is left to its expiry.
 */
export const ownBodyOf = (message: StoredMessage | null | undefined): PayloadRef | undefined =>
  message?.payload?.id.startsWith('body-') ? message.payload : undefined;

/** The member that deletes the body of a message which a write replaces. */
export function dropping(
  message: StoredMessage | null | undefined,
): Pick<BodyHolder, 'droppedBody'> {
  const droppedBody = ownBodyOf(message);
  return droppedBody ? { droppedBody } : {};
}

export type BodyChange = {
  readonly drop: PayloadRef | undefined;
  readonly keep: PayloadRef | undefined;
  /** If `keep` expires within `leastMs`, it is extended to `keepMs`. Both count from now. */
  readonly leastMs: number;
  readonly keepMs: number;
  /** Whether the write needs `keep` to exist. */
  readonly isNew: boolean;
};

/** What the write of a record does to bodies; `undefined` if it has no large body. */
export function decideBodyChange(
  { message, droppedBody, dueAtMs }: BodyHolder & { readonly dueAtMs: number },
  expected: Version | 'absent',
  recordKeepMs: number | 'forever',
  nowMs: number,
): BodyChange | undefined {
  if (!message?.payload && !droppedBody) return undefined;
  const isOwn = ownBodyOf(message) !== undefined;
  // Nothing deletes a shared body, so it expires once its consumer has been down for long.
  const untilDeletedMs = isOwn ? foreverMs : Math.max(dueAtMs - nowMs, 0) + 90 * dayMs;
  const neededMs = recordKeepMs === 'forever' ? untilDeletedMs : recordKeepMs;
  return {
    drop: droppedBody,
    keep: message?.payload ?? undefined,
    leastMs: neededMs + outliveMs - dayMs,
    keepMs: neededMs + outliveMs,
    isNew: isOwn && expected === 'absent',
  };
}

/** A write is repeated if its response is lost, and by then its record may have ended. */
export const endedMeanwhile = (id: string): ToolkitError =>
  new ToolkitError('PAYLOAD_MISSING', `the record ${id} has ended, and its body is deleted`);
