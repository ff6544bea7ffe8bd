import { withoutFailureDetails } from '../../core/errors.ts';
import { advancedTo, type Cursor, type Rewind, resumed, sourceOf } from '../cursor.ts';

// How a replay moves a cursor back, and forward again over messages that are not redelivered.

/** The rewind of a cursor that has not returned to its former position. */
export function rewindOf(cursor: Cursor): Rewind | undefined {
  const { rewind, last } = cursor;
  if (!rewind || last >= rewind.last) return undefined;
  const [now, then] = [sourceOf(cursor), rewind.source];
  // After a restore of the publisher, the former sequence numbers belong to new messages.
  return now && then && now.seq <= then.seq && now.stamp > then.stamp ? undefined : rewind;
}

function formerStateOf(cursor: Cursor): Omit<Rewind, 'epoch' | 'round'> {
  const { last, skipped, round, started, attempts, blocked, unrecorded } = cursor;
  const source = sourceOf(cursor);
  const earlier = rewindOf(cursor);
  if (earlier) return { ...earlier, skipped: skippedUpTo(cursor, earlier, earlier.last) };
  // `erase` does not look for error details here.
  const undo = {
    round,
    started,
    attempts,
    blocked: blocked && withoutFailureDetails(blocked),
    ...(unrecorded && { unrecorded }),
  };
  return { last, skipped, ...(source && { source }), undo };
}

const skippedUpTo = (cursor: Cursor, { skipped }: Rewind, last: number): number[] => [
  ...cursor.skipped,
  ...skipped.filter((seq) => seq > cursor.last && seq <= last),
];

/** Rewinds the cursor so that messages from `from` are handled again. */
export function replayedFrom(
  cursor: Cursor,
  writeId: string,
  from: number,
  replayMs?: number,
): Cursor {
  const round = cursor.round + 1;
  const { replayMs: _, ...former } = formerStateOf(cursor);
  return {
    ...resumed(cursor, writeId),
    last: from - 1,
    start: Math.min(cursor.start, from),
    round,
    ...(cursor.unrecorded && { unrecorded: 0 }),
    skipped: cursor.skipped.filter((seq) => seq < from),
    recent: cursor.recent.filter(({ seq }) => seq < from),
    rewind: { ...former, epoch: cursor.epoch, round, ...(replayMs && { replayMs }) },
  };
}

/**
 * Advances a rewound cursor without running the messages up to `last`. Each counts as completed or
 * skipped, as it did before the replay.
 */
export function passedInReplay(
  cursor: Cursor,
  rewind: Rewind,
  last: number,
  writeId: string,
): Cursor {
  const passed = {
    ...advancedTo(resumed(cursor, writeId), last, []),
    skipped: skippedUpTo(cursor, rewind, last),
    // A message that is missing from the middle of this list would look like a reused number.
    recent: [],
  };
  if (last < rewind.last) return passed;
  const { source, undo } = rewind;
  return { ...passed, ...(source && { source }), ...undo };
}

/** A run ends the search for the first replayed message, and uses the new round. */
export function withRunStarted({ replay, rewind }: Cursor): Pick<Cursor, 'replay' | 'rewind'> {
  const found = replay?.isFinal === false && { replay: { ...replay, isFinal: true } };
  if (!rewind?.undo) return { ...found };
  const { undo: _, ...used } = rewind;
  return { ...found, rewind: used };
}
