import { type Cause, type ShownFailure, withoutText } from '../../shared/core/diagnosis.ts';
import type { Blocked } from '../../shared/fifo/cursor.ts';
import { causeIdOf, type Grouped, groupByCause, mostExamples } from './cause-groups.ts';

// How blocked streams are grouped, and which of them a command for many streams may change.

/** The causes of a diagnosis under which a stream needs an operator's attention. */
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
  readonly failure: ShownFailure | undefined;
};

/** A stream as it was listed. */
export type BlockedStream = Pick<Blocked, 'seq' | 'sinceMs'> & {
  readonly consumer: string;
  readonly stream: string;
  readonly cause: BlockCause;
};

/** The streams of one consumer that are blocked by one cause. */
export type BlockedGroup = Omit<Grouped<BlockedStream>, 'members'> & {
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
  const failure = blocked.failure ? withoutText(blocked.failure) : undefined;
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
