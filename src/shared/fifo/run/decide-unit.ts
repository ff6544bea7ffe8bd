import { attribute, type Message } from '../../core/message.ts';
import { type Cursor, highestTouchedSequence } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { rewindOf } from '../replay/rewind.ts';

// Which messages of streams run in units (protocol 9.5).

/**
 * Only a claim shows that a stream's next message has arrived. Without one, a message must not wait
 * long for its batch, and must not be skipped as missing after a crash.
 */
export const suitsUnits = ({
  plan,
  commitEvery,
  batches,
  gaps,
  gapTimeoutMs,
}: Pick<FifoLayer, 'plan' | 'commitEvery' | 'batches' | 'gaps' | 'gapTimeoutMs'>): boolean =>
  plan.streamAttempts !== 1 &&
  gaps?.onMissing !== 'skip' &&
  (batches ? 2 * batches.waitMs <= gapTimeoutMs : commitEvery === 1);

/** Whether a stream is free, and neither a handler nor a command has touched its next message. */
export const isUntouched = (cursor: Cursor): boolean =>
  cursor.runId === '' &&
  cursor.attempts === 0 &&
  !cursor.blocked &&
  !cursor.ousted?.length &&
  highestTouchedSequence(cursor) <= cursor.last &&
  !rewindOf(cursor);

/** A tombstone and a redriven message may only take up their sequence numbers. */
export const isOrdinary = ({ attributes }: Message): boolean =>
  !(attribute.tombstone in attributes || attribute.formerSequence in attributes);
