import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import type { Clock, Stored } from '../../shared/core/ports.ts';
import { forEachConcurrently, pause } from '../../shared/core/time.ts';
import { type Cursor, resumed } from '../../shared/fifo/cursor.ts';
import { readCursor } from '../../shared/fifo/cursor-access.ts';
import { streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import type { BlockedStream } from '../diagnosis/decide-blocked.ts';
import { type DivertedSequences, divertedOf } from '../diagnosis/decide-diversion.ts';
import { changeCursor, commandLeaseMs, skippingNext } from './change-cursor.ts';
import { commandContextOf, type FifoCommandParts } from './context.ts';
import { type BulkPlan, type BulkVerb, type Obstacle, obstacleOf } from './decide-bulk.ts';

/** What happened to one stream. After `failed`, it may have been changed. */
export type BulkResult =
  | { readonly kind: 'changed'; readonly inLane?: DivertedSequences | undefined }
  | { readonly kind: Obstacle }
  | { readonly kind: 'failed'; readonly why: string };

/** `pending`: not reached yet, or not before the run was stopped. */
export type BulkCounts = Readonly<Record<BulkResult['kind'] | 'pending', number>>;

export type BulkOptions = {
  /** Also skips a message directly after one that an operator has skipped. */
  readonly force?: boolean | undefined;
  /** Checks each stream, changes none, and counts as `changed` what it would change. */
  readonly dryRun?: boolean | undefined;
  /** Once it is aborted, the run finishes the streams that it has begun, and ends. */
  readonly signal?: AbortSignal | undefined;
  readonly onResult?: (stream: BlockedStream, result: BulkResult, counts: BulkCounts) => void;
};

type StreamChanges = ReturnType<typeof createStreamChanges>;

/**
 * `resume` and `skip` for a caller that checks the cursor itself, and needs no status afterwards.
 */
export function createStreamChanges(parts: FifoCommandParts) {
  const context = commandContextOf(parts);
  return {
    readCursor: (stream: string) => readCursor(context, stream),
    /** @returns why the change is refused, if the cursor has been written since the check */
    apply: (verb: BulkVerb, stream: string, checked: Stored<Cursor>) =>
      changeCursor(context, stream, checked, () =>
        verb === 'skip' ? skippingNext(context, stream) : resumed,
      ),
  };
}

export type BulkParts = {
  readonly clock: Clock;
  readonly changesOf: (consumer: string) => StreamChanges;
};

const streamsAtOnce = 32;
const heldPauseMs = 500;
/** Long enough for the lease of a command that was killed to end. */
const heldRounds = commandLeaseMs / heldPauseMs + 2;
/** After this many store failures in a row, each further stream would only wait for its timeout. */
const mostUnavailable = 4 * streamsAtOnce;

export const countsBefore = (pending: number): BulkCounts => ({
  changed: 0,
  moved: 0,
  held: 0,
  afterSkip: 0,
  failed: 0,
  pending,
});

/** Whether a run has left streams that the same command may change when it is repeated. */
export const isIncomplete = ({ failed, held, pending }: BulkCounts): boolean =>
  failed + held + pending > 0;

/**
 * Resumes or skips the streams of a plan. Each is changed at most once, and only from the cursor
 * that was checked against the plan, so runs may be interrupted, repeated or concurrent.
 */
export async function runBulk(
  { clock, changesOf }: BulkParts,
  { verb, streams }: BulkPlan,
  { force, dryRun, signal, onResult }: BulkOptions = {},
): Promise<BulkCounts> {
  const counts = { ...countsBefore(streams.length) };
  let unavailable = 0;
  const mayContinue = () => !signal?.aborted && unavailable < mostUnavailable;

  const change = async (listed: BlockedStream): Promise<BulkResult> => {
    const { consumer, stream } = listed;
    const changes = changesOf(consumer);
    const current = await changes.readCursor(stream);
    if (!current) return { kind: 'moved' };
    const cursor = current.record;
    const obstacle = obstacleOf({ verb, force }, listed, cursor, streamLeaseRemainingMs(current));
    if (obstacle) return { kind: obstacle };
    if (dryRun) return { kind: 'changed' };
    const refusal = await changes.apply(verb, stream, current);
    // Another process has written the cursor, so the next round checks it again.
    if (refusal) return { kind: 'held' };
    return { kind: 'changed', ...(verb === 'resume' && { inLane: divertedOf(cursor) }) };
  };

  const attempt = async (listed: BlockedStream): Promise<BulkResult> => {
    try {
      const result = await change(listed);
      if (unavailable < mostUnavailable) unavailable = 0;
      return result;
    } catch (error) {
      if (errorCodeOf(error) === 'STORE_UNAVAILABLE') unavailable += 1;
      return { kind: 'failed', why: textOf(error) };
    }
  };

  for (let [round, left] = [1, streams]; left.length > 0 && mayContinue(); round++) {
    if (round > 1) await pause(clock, heldPauseMs);
    const held: BlockedStream[] = [];
    const visit = async (listed: BlockedStream): Promise<void> => {
      const result = await attempt(listed);
      if (result.kind === 'held' && round < heldRounds && !dryRun) return void held.push(listed);
      counts[result.kind] += 1;
      counts.pending -= 1;
      onResult?.(listed, result, { ...counts });
    };
    await forEachConcurrently(streamsAtOnce, left, visit, mayContinue);
    left = held;
  }
  return counts;
}
