import type { Cursor } from '../../shared/fifo/cursor.ts';
import { skipCutsReplay } from '../../shared/fifo/replay/decide-replay.ts';
import {
  type BlockCause,
  type BlockedGroup,
  type BlockedSelection,
  type BlockedStream,
  type BlockReason,
  blockedStreamOf,
  groupBlocked,
  isSelected,
} from '../diagnosis/decide-blocked.ts';

// Which blocked streams a command for many streams may change.

export type BulkVerb = 'resume' | 'skip';

/**
 * Why a command leaves the streams that are blocked for this reason; `undefined` if it changes
 * them.
 * @param isNamed the operator has asked for this cause, and not for all streams
 */
export function exclusionOf(
  verb: BulkVerb,
  reason: BlockReason,
  isNamed: boolean,
): string | undefined {
  if (reason === 'attempts-exhausted') return undefined;
  if (reason === 'new-epoch') return 'a stream with a new counter needs a reset';
  if (verb === 'skip') return 'only a message that has used up its attempts is skipped';
  if (isNamed) return undefined;
  return reason === 'diverted'
    ? 'a diverted stream continues without its diverted messages, so it is resumed only if you name its cause'
    : 'after a restore the message becomes a dead letter, so the stream is resumed only if you name its cause';
}

export type BulkPlan = {
  readonly verb: BulkVerb;
  /** Absent if the streams of all consumers were selected. */
  readonly consumer?: string | undefined;
  /** The consumers that have blocked streams, but were not selected. */
  readonly otherConsumers?: readonly string[];
  /** The streams to change. */
  readonly streams: readonly BlockedStream[];
  /** The selected streams that the verb does not apply to. */
  readonly excluded: readonly (BlockedGroup & { readonly why: string })[];
};

export function planBulk(
  verb: BulkVerb,
  listed: readonly BlockedStream[],
  selection: BlockedSelection,
): BulkPlan {
  const whyNot = ({ cause }: { readonly cause: BlockCause }) =>
    exclusionOf(verb, cause.reason, selection.cause !== undefined);
  const selected = listed.filter((one) => isSelected(one, selection));
  return {
    verb,
    consumer: selection.consumer,
    otherConsumers: [...new Set(listed.map(({ consumer }) => consumer))].filter(
      (consumer) => consumer !== (selection.consumer ?? consumer),
    ),
    streams: selected.filter((one) => whyNot(one) === undefined),
    excluded: groupBlocked(selected).flatMap((group) => {
      const why = whyNot(group);
      return why === undefined ? [] : { ...group, why };
    }),
  };
}

/**
 * Why a listed stream is not changed.
 * - `moved`: it is no longer blocked as it was listed.
 * - `held`: a worker or another command holds it, or a skip would cut its replay short.
 * - `afterSkip`: an operator has skipped the previous message, so this may be a repeated command.
 */
export type Obstacle = 'moved' | 'held' | 'afterSkip';

/** Whether nothing was handled or resumed since an operator skipped a message. */
function followsSkip({ commanded = 0, last, skipped }: Cursor): boolean {
  if (commanded === 0 || commanded > last) return false;
  const since = skipped.filter((seq) => seq >= commanded && seq <= last);
  return new Set(since).size === last - commanded + 1;
}

/** @param heldMs the time remaining on the stream's lease */
export function obstacleOf(
  { verb, force }: { readonly verb: BulkVerb; readonly force?: boolean | undefined },
  listed: BlockedStream,
  cursor: Cursor,
  heldMs: number,
): Obstacle | undefined {
  const now = blockedStreamOf(listed.consumer, listed.stream, cursor.blocked);
  if (now?.seq !== listed.seq || now.sinceMs !== listed.sinceMs) return 'moved';
  if (now.cause.id !== listed.cause.id) return 'moved';
  if (verb === 'skip' && cursor.last + 1 !== listed.seq) return 'moved';
  if (heldMs > 0) return 'held';
  if (verb !== 'skip' || force) return undefined;
  if (skipCutsReplay(cursor)) return 'held';
  return followsSkip(cursor) ? 'afterSkip' : undefined;
}
