import type { Outcome } from '../execution/job.ts';
import type { DedupDelivery } from './outcomes.ts';
import type { RecordCompletionInCursor, WorkEnd } from './run.ts';
import type { KeyJob, StreamTurn } from './strategy.ts';

/** A delivery on its way through the key layer. */
export type KeyDelivery = DedupDelivery & {
  readonly turn: StreamTurn | undefined;
  readonly recordInCursor?: RecordCompletionInCursor;
  /** Runs without first writing a claim. Only the low-level inbox does that. */
  isOptimistic: boolean;
  /** The worker's lease stands in for the claim; see `decide-deferral.ts`. */
  isDeferred?: boolean;
  /** The end of the handler's run, once it has begun. */
  running?: Promise<WorkEnd<Outcome>> | undefined;
  job?: KeyJob | undefined;
  onClaimed?: (() => void) | undefined;
};
