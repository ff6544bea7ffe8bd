import type { DeliveryContext, LayerParts, Telemetry } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import type { Options } from '../core/options.ts';
import type { Meter, RecordStore } from '../core/ports.ts';
import type { ReadingParts } from '../core/records.ts';
import type { RetryPolicy } from '../core/retry-policy.ts';
import type { Executor } from '../execution/executor.ts';
import type { RetryPlan } from '../execution/retry-plan.ts';
import type { DedupRecord } from './decide.ts';
import type { KeyRules } from './identity.ts';
import type { dedupOptions } from './options.ts';
import type { DedupClaim, Effects, KeyedWork, RetryFacts } from './run.ts';
import type { Strategy } from './strategy.ts';
import type { DuplicateParts, Replay } from './verdicts.ts';
import type { Withdrawals } from './withdrawals.ts';
import type { OwnLease } from './worker-lease.ts';

export type DedupParts = LayerParts &
  Effects &
  KeyRules & {
    readonly store: RecordStore<DedupRecord>;
    /**
     * What to do if `keyOf` throws KEY_MISSING: `deadLetter` (default), or `run` the handler
     * without deduplication and log a warning.
     */
    readonly onMissingKey?: 'deadLetter' | 'run';
    /**
     * What to do while the store is unavailable. `closed` (default) runs no handlers. `open` waits
     * up to 3 s for the store, then runs the handler without deduplication and records a metric.
     */
    readonly onOutage?: 'closed' | 'open';
    /**
     * Shadow mode: runs every message, and counts those that deduplication would have stopped.
     * Defaults to false.
     */
    readonly shadow?: boolean;
    /**
     * Called for each duplicate with the first run's result. Results are stored only if this is
     * set.
     */
    readonly replay?: Replay;
    readonly tombstones?: NonNullable<DuplicateParts['tombstones']>;
    /** The back-off and attempt limit for messages outside a stream. */
    readonly retry?: RetryPolicy | undefined;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

/** How a key layer is assembled, beyond the settings of its consumer. */
export type KeyLayerOptions = Withdrawals & {
  readonly strategy?: Strategy | undefined;
  /** Closes the open dead letters of a handled message. It never rejects. */
  readonly closeDeadLetters?: ((message: Message) => Promise<void>) | undefined;
  /** Set if messages may run in units. */
  readonly workerLease?: OwnLease | undefined;
  /**
   * In shadow mode, a copy waits for the run before it, because only a finished run tells a
   * duplicate from a conflict.
   */
  readonly comparesInShadow?: boolean;
  /** Receives the durations of store calls. */
  readonly storeMeter?: Meter | undefined;
  readonly plan: RetryPlan;
  /** Whether the subscription's retention ends before a failed message can run again. */
  readonly isExpiring?: (message: Message, context: DeliveryContext) => boolean;
};

/** What the steps of one key layer share. */
export interface KeySteps
  extends Withdrawals,
    Pick<KeyLayerOptions, 'plan' | 'isExpiring' | 'closeDeadLetters'> {
  readonly parts: DedupParts & RetryFacts;
  readonly executor: Executor;
  readonly strategy: Strategy;
  readonly records: ReadingParts<DedupRecord>;
  readonly telemetry: Telemetry;
  readonly duplicateParts: DuplicateParts;
  /** A new claim, with a run id of its own. */
  claimOf(work: KeyedWork, round?: number): DedupClaim;
  /** Whether a stream's cursor cannot replace the records, because a crash or a result must be known. */
  readonly needsRecords: boolean;
}
