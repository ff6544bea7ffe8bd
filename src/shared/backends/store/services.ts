import type { RecordStore, Revised, Stored } from '../../core/ports.ts';
import type { ReleaseTarget } from '../../delay/tasks.ts';

/**
 * Where a service keeps its dedup records. `custom`: in a user-supplied record store. No tool can
 * read `redis` without its URL, or `custom` at all.
 */
export type KeyStoreKind = 'database' | 'two-tier' | 'redis' | 'custom';

/** The service details in every registration (**wire**). Unknown values are empty strings. */
export type ServiceFacts = {
  /** `connect`, or the name of a deployable such as `fifo`. */
  readonly program: string;
  /** The platform's names for the service and its revision. */
  readonly name: string;
  readonly revision: string;
  /** The toolkit's version. */
  readonly version: string;
  readonly project: string;
  /** The full names of the Cloud Tasks queues that it was given. */
  readonly queues: readonly string[];
  /** The full name of the topic that gets a copy of its dead letters. */
  readonly deadLetterTopic: string;
};

/** A subscription that a service handles (**wire**). */
export type SubscriptionRegistration = {
  readonly consumer: string;
  /** The short name; empty for a function that was not told its subscription. */
  readonly name: string;
  /** The full name; empty if the service may not read the subscription. */
  readonly topic: string;
  readonly delivery: 'pull' | 'push';
  /** The full name of the topic of the subscription's own dead-letter policy. */
  readonly policyTopic: string;
  /**
   * How long a stream waits for a missing sequence number before that is reported; `null` if the
   * consumer ignores sequence numbers.
   */
  readonly gapTimeoutMs: number | null;
  /** The sequence number at which it starts a stream, if it was given one. */
  readonly startAt?: number | null;
  readonly keys: KeyStoreKind;
  /**
   * Whether it stores its dead letters, and runs their retries. Otherwise they are only on a topic.
   */
  readonly storesDeadLetters: boolean;
};

/** Where a service creates the tasks of delayed messages, and what those call (**wire**). */
export type DelayRegistration = {
  readonly queues: readonly string[];
  readonly drainingQueues: readonly string[];
  readonly release: ReleaseTarget;
};

/**
 * One role of a service: it handles a subscription, it delays or releases messages, or (with
 * neither member) it publishes.
 */
export type Registration = {
  readonly service: ServiceFacts;
  readonly subscription: SubscriptionRegistration | null;
  readonly delays: DelayRegistration | null;
};

/** How long a sample of the handled messages had waited for their first attempt (**wire**). */
export type Waits = {
  readonly samples: number;
  /** The mean wait, and the mean time at which those attempts started. */
  readonly meanMs: number;
  readonly atMs: number;
  /** The age of the oldest message when it was done. */
  readonly oldestMs: number;
};

/** Handler calls that ended in the five minutes from `startMs`, counted per message (**wire**). */
export type ActivityBucket = {
  readonly startMs: number;
  readonly handled: number;
  readonly failed: number;
  /** When the first of them ended. A stored bucket may lack it. */
  readonly firstMs?: number;
  readonly waits?: Waits;
  /** The age of the oldest in a sample of the deliveries that were acked, also as parked. */
  readonly oldestAckedMs?: number;
};

/** What the workers of a subscription have done (**wire**). Times are by their own clocks. */
export type Activity = {
  /** 0 if no message was handled yet. */
  readonly lastHandledMs: number;
  /** Absent until a receiver has had a tick. */
  readonly lastTickMs?: number;
  readonly buckets: readonly ActivityBucket[];
};

/** What a registration remembers across its renewals (**wire**). An unknown time is 0. */
export type RegistrationHistory = {
  /** When its project first wrote the registration. */
  readonly sinceMs: number;
  /** The lifetime of the consumer's dedup records; 0 without deduplication. */
  readonly dedupTtlMs: number;
  /** When that lifetime was last raised, and the shortest lifetime of the earlier records. */
  readonly raisedMs: number;
  readonly earlierTtlMs: number;
  /** The latest period without renewals. */
  readonly silentFromMs: number;
  readonly silentUntilMs: number;
};

/**
 * A registration as it is stored (**wire**). All instances of a service share it, and the time of
 * its last write is their last heartbeat. It is not part of the consumer's record, whose write time
 * shows that a backlog is still being delivered.
 */
export type ServiceRecord = Revised &
  Registration & {
    readonly v: 1;
    readonly history?: RegistrationHistory;
    /** `isPaused` is about the writer alone, and holds only while `rev` is that of the record. */
    readonly activity?: Activity & { readonly rev: number; readonly isPaused: boolean };
  };

export interface ServiceStore extends RecordStore<ServiceRecord> {
  /**
   * The first records by key, expired or not. Nothing in them is validated.
   * @throws STORE_UNAVAILABLE
   */
  list(limit: number): Promise<readonly Stored<unknown>[]>;
}
