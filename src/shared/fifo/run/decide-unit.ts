import { attribute, isTombstone, type Message } from '../../core/message.ts';
import { type Cursor, highestTouchedSequence } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { rewindOf } from '../replay/rewind.ts';

// Which messages of streams run in units (protocol 9.5).

/** A message that waits for its batch without a claim must not be taken for missing. */
export const suitsUnits = ({
  plan,
  commitEvery,
  batches,
  gapTimeoutMs,
}: Pick<FifoLayer, 'plan' | 'commitEvery' | 'batches' | 'gapTimeoutMs'>): boolean =>
  plan.streamAttempts !== 1 && (batches ? 2 * batches.waitMs <= gapTimeoutMs : commitEvery === 1);

/** Whether a stream is free, and neither a handler nor a command has touched its next message. */
export const isUntouched = (cursor: Cursor): boolean =>
  cursor.runId === '' &&
  cursor.attempts === 0 &&
  !cursor.blocked &&
  !cursor.ousted?.length &&
  highestTouchedSequence(cursor) <= cursor.last &&
  !rewindOf(cursor);

/** A tombstone and a redriven message may only take up their sequence numbers. */
export const isOrdinary = (message: Message): boolean =>
  !isTombstone(message) && !(attribute.formerSequence in message.attributes);
