import { ack, type Verdict, verdictOfError } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { outcomeOf } from '../execution/decide.ts';
import type { Outcome } from '../execution/job.ts';
import { type DedupRecord, reopeningOf } from './decide.ts';
import type { WorkEnd } from './run.ts';

/** An operator's decisions that keep a finished key from running again. */
export type Withdrawals = {
  /** Whether a message that was given up gets no further attempt, for example after a discard. */
  readonly staysEnded?: (message: Message) => Promise<boolean>;
  readonly isReplayCancelled?: (atMs: number) => boolean;
};

const givenUpAgain = (verdict: Verdict): WorkEnd<Outcome> => ({
  value: outcomeOf(verdict),
  state: 'released',
  givenUp: true,
});

/** Ends a claim without its handler, and returns the record to its state before the claim or replay. */
export function endIfWithdrawn(
  { staysEnded, isReplayCancelled }: Withdrawals,
  claimed: DedupRecord,
  message: Message,
): WorkEnd<Outcome> | Promise<WorkEnd<Outcome> | undefined> | undefined {
  const replay = reopeningOf(claimed);
  if (replay && (message.publishTimeMs ?? 0) <= replay.untilMs && isReplayCancelled?.(replay.atMs))
    return replay.wasDone
      ? { value: outcomeOf(ack('duplicate')), state: 'done', result: null }
      : givenUpAgain(ack('duplicate'));
  // A claim sets `givenUp` from true to null.
  if (claimed.givenUp !== null) return undefined;
  return staysEnded?.(message).then(
    (stays) => (stays ? givenUpAgain(ack('superseded')) : undefined),
    (error: unknown) => givenUpAgain(verdictOfError(error)),
  );
}
