import type { Cause } from '../../shared/core/diagnosis.ts';
import { type Failure, withoutDetails } from '../../shared/core/errors.ts';
import type { Blocked, Cursor } from '../../shared/fifo/cursor.ts';
import { causeIdOf, groupByCause, mostExamples } from '../diagnosis/cause-groups.ts';

// How blocked streams are grouped, and which of them a command for many streams may change.

export type BulkVerb = 'resume' | 'skip';

/** The causes of a diagnosis under which a stream waits for an operator. */
export const blockReasons = [
  'attempts-exhausted',
  'diverted',
  'publisher-restored',
  'new-epoch',
] as const satisfies readonly Cause[];
export type BlockReason = (typeof blockReasons)[number];

export type BlockCause = {
  /** What `--cause` takes. It is the same for every consumer and in every process. */
  readonly id: string;
  readonly reason: BlockReason;
  /** Without the message and the stack, which may hold user data. */
  readonly failure: Failure | undefined;
};

/** A stream as it was listed. */
export type BlockedStream = Pick<Blocked, 'seq' | 'sinceMs'> & {
  readonly consumer: string;
  readonly stream: string;
  readonly cause: BlockCause;
};

/** The streams of one consumer that are blocked by one cause. */
export type BlockedGroup = {
  readonly consumer: string;
  readonly cause: BlockCause;
  readonly count: number;
  readonly oldestAtMs: number;
  readonly latestAtMs: number;
  /** The first few streams. */
  readonly examples: readonly string[];
};

export type BlockedSelection = {
  readonly consumer?: string | undefined;
  /** The id of a cause, or a reason. */
  readonly cause?: string | undefined;
  /** Leaves out the streams that were blocked later. */
  readonly untilMs?: number | undefined;
};

export const causeRule = `the id of a cause, as \`streams blocked\` prints it, or one of ${blockReasons.join(', ')}`;

export const isCauseName = (name: unknown): boolean =>
  typeof name === 'string' &&
  (/^[0-9a-f]{12}$/.test(name) || blockReasons.some((reason) => reason === name));

function reasonOf({ reason, lane, isRestore, untilMs }: Blocked): BlockReason | undefined {
  if (lane !== undefined) return 'diverted';
  if (isRestore) return 'publisher-restored';
  if (reason === 'attempts') return 'attempts-exhausted';
  return untilMs === undefined ? 'new-epoch' : undefined;
}

/** `undefined` for a stream that follows a newer epoch by itself. */
export function blockCauseOf(blocked: Blocked): BlockCause | undefined {
  const reason = reasonOf(blocked);
  if (!reason) return undefined;
  const failure = blocked.failure ? withoutDetails(blocked.failure) : undefined;
  return { id: causeIdOf(reason, failure), reason, failure };
}

export function blockedStreamOf(
  consumer: string,
  stream: string,
  blocked: Blocked | null,
): BlockedStream | undefined {
  if (!blocked) return undefined;
  const cause = blockCauseOf(blocked);
  return cause && { consumer, stream, cause, seq: blocked.seq, sinceMs: blocked.sinceMs };
}

export const isSelected = (
  one: BlockedStream,
  { consumer = one.consumer, cause = one.cause.id, untilMs = one.sinceMs }: BlockedSelection,
): boolean =>
  one.consumer === consumer &&
  (one.cause.id === cause || one.cause.reason === cause) &&
  one.sinceMs <= untilMs;

/** The largest group first. */
export const groupBlocked = (streams: readonly BlockedStream[]): BlockedGroup[] =>
  groupByCause(streams).map(({ members, ...group }) => ({
    ...group,
    examples: members.slice(0, mostExamples).map(({ stream }) => stream),
  }));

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
 * - `held`: a worker or another command holds it.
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
  return verb === 'skip' && !force && followsSkip(cursor) ? 'afterSkip' : undefined;
}
