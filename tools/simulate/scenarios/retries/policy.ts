import { excused } from '../../checks/exceptions.ts';
import { currentLibrary } from '../../toolkit/library.ts';
import { minute } from '../basic/plan.ts';
import type { Run } from './outcome.ts';
import { hour, type Subscriber } from './plan.ts';

// The retry policy as the manual states it. The checks take none of its numbers from the toolkit.

const defaultRetry = { attempts: 25, minMs: 1_000, maxMs: hour };
export const defaultStreamAttempts = 10;

/** For two runs of a stream's message under a subscription without `retry`. */
export const losesBackOff = (failed: Pick<Run, 'machine'>, next: Pick<Run, 'machine'>): boolean =>
  excused('backOffInPreviousRelease', isOfPreviousRelease(failed) && !isOfPreviousRelease(next));

/** The attempts after which a message becomes a dead letter, or its stream is blocked. */
export const limitOf = ({ retry }: Subscriber, stream: string | undefined): number =>
  retry?.attempts ?? (stream === undefined ? defaultRetry.attempts : defaultStreamAttempts);

/** Whether a message stays at the head of its stream after its last attempt. */
export const blocksStream = ({ subscriber, stream }: Pick<Run, 'subscriber' | 'stream'>): boolean =>
  stream !== undefined && subscriber.hasNoOnPoison === true;

export const isOfPreviousRelease = ({ machine }: Pick<Run, 'machine'>): boolean =>
  machine.library !== currentLibrary;

/** The wait after a failed run, which jitter chooses from this range. */
export function backOffOf(run: Run): { readonly leastMs: number; readonly mostMs: number } {
  if (blocksStream(run) && run.attempt >= defaultStreamAttempts)
    return { leastMs: minute, mostMs: 10 * minute };
  const { minMs, maxMs } = run.subscriber.retry ?? {
    ...defaultRetry,
    ...(isOfPreviousRelease(run) && { maxMs: 10 * minute }),
  };
  const mostMs = Math.min(minMs * 2 ** (run.attempt - 1) * 1.25, maxMs);
  return { leastMs: Math.max(minMs, mostMs / 1.25), mostMs };
}

/** When the last back-off that has begun is over. */
export const backOffsEndMs = (runs: readonly Run[]): number =>
  Math.max(
    0,
    ...runs.map((run) => (run.end === 'failed' ? (run.endedAtMs ?? 0) + backOffOf(run).mostMs : 0)),
  );
