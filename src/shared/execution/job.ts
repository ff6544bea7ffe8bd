import type { DeadLetter } from '../core/dead-letter.ts';
import type { DeliveryContext, Verdict } from '../core/delivery.ts';
import type { Failure } from '../core/errors.ts';
import type { Lease, Leased } from '../core/lease.ts';
import type { Message } from '../core/message.ts';

/**
 * How far a run has come, which decides what its crash means (**wire**). A run without a phase has
 * started beside others.
 *
 * - `waiting`: the handler has not started.
 * - `queued`: the run had to wait, and its handler may have started since.
 * - `suspect`: earlier runs crashed repeatedly, and the handler has not started again.
 * - `isolated`: the handler has started after a crash, and no other handler is running.
 * - `interrupted`: the handler was still running at the end of a shutdown.
 */
export type Phase = 'waiting' | 'queued' | 'suspect' | 'isolated' | 'interrupted';

export type Phased = {
  readonly phase?: {
    /** The run that wrote the phase. A record may keep the phase of an earlier run. */
    readonly runId: string;
    /** `started` means the same as no phase, for a record that must keep `crashes`. */
    readonly name: Phase | 'started';
    /** How many earlier runs have crashed since the handler last failed. */
    readonly crashes?: number;
  } | null;
};

/** A lease under which a handler runs: on its key, or on its stream. */
export type Hold = {
  readonly lease: Pick<Lease<Leased>, 'isLost' | 'regain' | 'lockRow'>;
  /**
   * Absent if the lease does not count this job's attempts, or its record already counts this one.
   */
  phase: Phase | undefined;
  /** Whether the start of a `queued` job that has a call to itself is worth a write. */
  readonly recordsStart: boolean;
  readonly isLastAttempt: boolean;
  /** See `Phased`. */
  readonly crashes: number;
  /** @returns false if another run has taken over @throws STORE_UNAVAILABLE */
  recordStart(phase: Phase | undefined): Promise<boolean>;
  /** Changes the phase of a handler that has started; see `Lease.amend`. */
  changePhase(phase: Phase | undefined): Promise<void>;
};

/** One attempt at one message, which a commit strategy has claimed for the executor. */
export type Job = {
  /** As it was published. */
  readonly message: Message;
  /** The dedup key; absent if the message runs without deduplication. */
  readonly key?: string;
  /**
   * With the attempt number, the idempotency key, the fence, and a signal that aborts if a lease is
   * lost.
   */
  readonly context: DeliveryContext;
  readonly holds: readonly Hold[];
  /** Whether the handler has effects that no rollback undoes, and that must not be repeated. */
  readonly hasExternalEffects?: boolean;
  /** Whether the options limit the message to one attempt. */
  readonly hasOneAttempt?: boolean | undefined;
  /** The message in the form that the handler receives, once it is validated. */
  input?: Message;
  /** When its handler was last called. */
  startedAtMs?: number;
};

/** How an attempt ended, before any retry policy is applied. */
export type Outcome = {
  /**
   * `deferred` uses no attempt. `rejected` can never succeed. `exhausted` had no attempt left, so
   * nothing ran.
   */
  readonly kind: 'done' | 'failed' | 'deferred' | 'rejected' | 'exhausted';
  readonly verdict: Verdict;
  /** Absent if no handler started. */
  readonly job?: Job;
  /** What the handler returned, unless that was a verdict. */
  readonly returned?: { readonly value: unknown };
  /** What the handler or its commit threw, and the part of it that may be stored. */
  readonly thrown?: { readonly error: unknown; readonly failure: Failure };
  /** The executor stopped waiting for the handler, which may still be running. */
  readonly isAbandoned?: boolean;
  /** A shutdown aborted the handler. */
  readonly isInterrupted?: boolean;
  /** The handler was aborted, and its external effects may or may not have happened. */
  readonly hasUnknownEffects?: boolean;
  /** The next delivery makes the message a dead letter, without running it. */
  readonly isGivenUp?: boolean;
  /** Why the message of a stream cannot be read, in case it becomes a dead letter. */
  readonly unreadable?: DeadLetter;
  /** The result of a whole batch, which says nothing about this message. */
  readonly needsSplit?: boolean;
  /** Another run came before a unit, which says nothing about this message. */
  readonly isMissed?: boolean;
  /** The message has left a unit whose batch failed, and may share a call with fewer messages. */
  readonly maxBatch?: number;
};
