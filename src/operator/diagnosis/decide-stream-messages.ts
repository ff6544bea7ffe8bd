import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { SequenceRange } from '../../shared/outbox/store.ts';

/** One message in the list of a stream. */
export type StreamMessage = Pick<Diagnosis, 'state' | 'cause' | 'level' | 'dueAtMs'> & {
  readonly sequence: number;
  readonly key: string;
  /** When it was numbered, if this database did that. */
  readonly numberedAtMs: number | undefined;
  /** Set while it waits for its due time. */
  readonly delayId: string | undefined;
};

/** How many of a stream's latest messages are listed, and how many of those that wait. */
export const listedMessages = 10;

/**
 * The sequence numbers to list: those around a consumer's position, and the latest ones.
 * @param passed how many to list up to that position
 */
export function rangesToList(
  last: number,
  highest: number,
  passed: number,
): readonly Pick<SequenceRange, 'from' | 'to'>[] {
  const latest = { from: Math.max(highest - listedMessages + 1, 1), to: highest };
  const near = { from: Math.max(last - passed + 1, 1), to: last + listedMessages };
  if (highest < 1) return [];
  return near.to + 1 < latest.from
    ? [near, latest]
    : [{ from: Math.min(near.from, latest.from), to: highest }];
}

/** The key of a redriven message's entry ends with its dead letter. */
export const messageKeyOf = (entryKey: string): string => entryKey.replace(/>redrive \S+ \d+$/, '');

/** A stream's cursor does not show that it has passed a cancelled or erased message. */
export function withListed(diagnosis: Diagnosis, messages: readonly StreamMessage[]): Diagnosis {
  const hasUnhandled = messages.some(({ cause }) => cause === 'cancelled' || cause === 'erased');
  return diagnosis.cause === 'done' && !diagnosis.deadLetters && hasUnhandled
    ? {
        ...diagnosis,
        summary:
          'The stream waits for no message, but has passed messages that were cancelled or erased.',
      }
    : diagnosis;
}
