import type {
  DuplicatesRow,
  ReadSummary,
  RowPage,
} from '../../shared/backends/store/inspection.ts';
import type { Store } from '../../shared/backends/store/store.ts';
import type { Clock, QueueState, RecordStore } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { TaskChecks } from '../../shared/delay/task-checks.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { Limits } from './facts.ts';

/** What the operators' tools read. The caller connects and closes the clients behind it. */
export type Sources = {
  readonly store: Store<unknown>;
  readonly clock: Pick<Clock, 'nowMs'>;
  /** Waits in real time. Without it, everything is read once, and a backlog may look stuck. */
  pause?(ms: number): Promise<void>;
  /** Set if dedup records are kept only in Redis (`STORE=redis`). */
  readonly redis?: {
    readonly records: Pick<RecordStore<DedupRecord>, 'get'>;
    duplicatesIn(hourAtMs: number): Promise<readonly DuplicatesRow[]>;
  };
  /**
   * Consumers that the caller knows by name. Those with rows in the store are found without this.
   */
  readonly consumers?: readonly string[];
  /**
   * The queues of delayed messages that must exist, by full name. `stateOf` also takes the queue
   * that a delayed message names.
   */
  readonly queues?: {
    readonly names: readonly string[];
    stateOf(queue: string): Promise<QueueState>;
    readonly tasks?: TaskChecks;
  };
  /**
   * The topics of a consumer's registered subscriptions: none if it is not registered, and an empty
   * name for one that is not known.
   */
  topicsOf?(consumer: string): Promise<readonly string[]>;
  /** The registered subscriptions, for their pauses and replays. */
  registered?(): Promise<readonly RegisteredSubscription[]>;
  /** Whether an open dead letter's message has been handled. It takes about three reads. */
  isOutdatedLetter?(id: string): Promise<boolean>;
  /** A consumer's settings that differ from the defaults. */
  limitsOf?(consumer: string): Partial<Limits>;
};

/** Every response reports its cost and when it was read. */
export type ReadResult = ReadSummary;
export type Page<Row> = ReadResult & RowPage<Row>;

/** Counts stop here, so that their cost is bounded. */
export const maxCounted = 10_000;
/** Firestore bills 1,000 reads for a count this high. */
export const maxCountedInFull = 1_000_000;
