import type { SequenceRef } from '../../core/message.ts';
import type { Cursor } from '../cursor.ts';
import { rewindOf } from '../replay/rewind.ts';

/**
 * The sequence numbers that were sent to a diversion topic. Their messages stay there unless you
 * republish them.
 */
export type DivertedSequences = {
  readonly topic: string;
  readonly from: number;
  readonly to: number;
};

export const divertedOf = ({ blocked, last }: Cursor): DivertedSequences | undefined =>
  blocked?.lane !== undefined && blocked.seq <= last
    ? { topic: blocked.lane, from: blocked.seq, to: last }
    : undefined;

/** The current diversion of a stream, if that diversion includes the message. */
export function diversionOf(cursor: Cursor, { epoch, sequence }: SequenceRef) {
  const diverted = cursor.epoch === epoch ? divertedOf(cursor) : undefined;
  return diverted && diverted.from <= sequence && sequence <= diverted.to ? diverted : undefined;
}

/** Whether a stream has been replayed, and has not yet reached the message again. */
export const awaitsInReplay = (cursor: Cursor, { epoch, sequence }: SequenceRef): boolean =>
  cursor.epoch === epoch && cursor.last < sequence && sequence <= (rewindOf(cursor)?.last ?? 0);
