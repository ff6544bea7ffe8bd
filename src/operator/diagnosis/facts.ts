import type {
  CounterRow,
  DelayRow,
  EntryRow,
  ParkedRow,
} from '../../shared/backends/store/inspection.ts';
import type { CoveringReplay, Diagnosis, OutOfOrder } from '../../shared/core/diagnosis.ts';
import type { Failure } from '../../shared/core/errors.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import type { QueueState, Stored } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { DeadLetterRecord } from '../../shared/failures/dead-letters/store.ts';
import type { RetryRecord } from '../../shared/failures/retries/store.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import type { Parked } from '../../shared/fifo/store.ts';
import type { Pause } from '../subscriptions/decide-pause.ts';

/** The settings of a consumer that decide when a wait is too long. */
export type Limits = { readonly gapTimeoutMs: number; readonly startAt: number };

export type EntryFacts = Pick<
  EntryRow,
  'state' | 'attempts' | 'keepBody' | 'dueAtMs' | 'attributes' | 'nextAttemptAtMs' | 'writtenAtMs'
> &
  Partial<Pick<EntryRow, 'topic'>> & {
    /** Set for a rejected entry that has not become a dead letter yet. */
    readonly hasBody?: true;
  };

export type DelayFacts = Pick<
  DelayRow,
  'id' | 'generation' | 'state' | 'dueAtMs' | 'queue' | 'messageId' | 'writtenAtMs' | 'isErased'
> & {
  /** Empty if only a cancellation has named the id. */
  readonly target?: string;
  /** Why its release last failed. */
  readonly failure?: Failure | null | undefined;
  /** Both are absent if Cloud Tasks was not asked, or did not answer. */
  readonly queueState?: QueueState | undefined;
  readonly isTaskMissing?: boolean | undefined;
};

export type LetterFacts = Pick<
  DeadLetterRecord,
  'state' | 'reason' | 'attempts' | 'failure' | 'deadAtMs' | 'closing'
> & {
  readonly id: string;
  /** For a closed one, when it was closed. */
  readonly writtenAtMs?: number;
  /** While it is `retrying`. A run that is under way keeps it in the future. */
  readonly dueAtMs?: number;
  readonly outOfOrder?: OutOfOrder;
};

/** The dead letters among the messages of a stream. */
export type StreamLetters = {
  readonly open: readonly (LetterFacts & Pick<DeadLetterRecord, 'key' | 'epoch' | 'seq'>)[];
  /** There are more open ones than were read. */
  readonly isMore: boolean;
  /** Those that were closed without being handled here, as long as their records are kept. */
  readonly discarded: readonly Pick<DeadLetterRecord, 'epoch' | 'seq'>[];
};

export type ParkedFacts = Pick<
  ParkedRow,
  'epoch' | 'seq' | 'reason' | 'parkedAtMs' | 'dueAtMs' | 'source'
>;

/** What the workers of a subscription have reported at `atMs`. */
export type BacklogFacts = {
  readonly atMs: number;
  /** The age of the oldest message that they have lately handled, and of the oldest that they have acked. */
  readonly oldestMs: number;
  readonly oldestAckedMs: number;
};

/** About the subscriptions of one consumer. */
export type ConsumerFacts = {
  readonly backlog?: readonly BacklogFacts[] | undefined;
  readonly pause?: Pause | undefined;
  /** When the latest pause ended. */
  readonly resumedAtMs?: number | undefined;
};

/**
 * What is stored about one message. A member is absent if nothing is stored, or if it was not read.
 */
type MessageRecords = ConsumerFacts & {
  readonly entry?: EntryFacts | undefined;
  readonly delay?: DelayFacts | undefined;
  readonly run?: Stored<DedupRecord> | undefined;
  readonly cursor?: Stored<Cursor> | undefined;
  readonly letter?: LetterFacts | undefined;
  /** The current time by the store's clock. */
  readonly nowMs: number;
};

/** A consumer's position in a stream, with the traces of its next message. */
export type StreamFacts = MessageRecords & {
  readonly of: 'stream';
  readonly limits: Limits;
  /** The key of the next message, if anything that was read names it. */
  readonly key?: string | undefined;
  readonly letters?: StreamLetters | undefined;
  /** The running or latest replay of the consumer's subscriptions. */
  readonly replay?: Diagnosis['replay'] | undefined;
  /** The counter of that name in this database. It may be another publisher's. */
  readonly counter?:
    | (Pick<CounterRow, 'next' | 'epoch' | 'origin'> & Partial<Pick<CounterRow, 'topic'>>)
    | undefined;
  /** The lowest parked message from the next sequence number on. */
  readonly lowest?: ParkedFacts | undefined;
  /** All parked messages that were read are rolled back, and there may be more. */
  readonly isParkedUnread?: boolean | undefined;
  /** The stream may have dead letters that the store cannot find without an index. */
  readonly areLettersUnread?: boolean | undefined;
  /** The lowest message that was set aside after a restore of the publisher's database. */
  readonly aside?: (ParkedFacts & Partial<Pick<ParkedRow, 'stream'>>) | undefined;
  /** The filter of the subscription that receives the stream, if it has one. */
  readonly filter?: string | undefined;
  readonly furtherOrigins?: readonly string[] | undefined;
  /** When an operator last sent the next message again, as a dead letter. */
  readonly resentAtMs?: number | undefined;
  /** Its record in the delay ledger may exist, and could not be read. */
  readonly isDelayUnknown?: boolean | undefined;
  /** The topics of the consumer's registered subscriptions; one that is not known is empty. */
  readonly consumerTopics?: readonly string[] | undefined;
};

type RetryFacts = Pick<RetryRecord, 'dueAtMs' | 'waitsUntilMs' | 'failures'>;

/** About a message that is stored in the queue of its ordering key. */
export type OrderingQueueFacts = {
  readonly retry: RetryFacts;
  /** The first message of the queue, if that is another one. */
  readonly first?: NonNullable<Diagnosis['queuedBehind']> & {
    readonly retry: RetryFacts;
    /** Not found if a key rule gives the message another key. */
    readonly run: Stored<DedupRecord> | undefined;
  };
};

/** What is recorded about the beginning of a subscription. An unknown time is 0. */
export type SubscriptionAge = {
  readonly name: string;
  /** A time at which it did not exist yet. It is known only if a worker created it. */
  readonly absentMs: number;
  /** The earliest time at which it is known to have existed. */
  readonly existedMs: number;
};

/** One message, as far as it concerns one consumer. */
export type MessageFacts = MessageRecords & {
  readonly of: 'message';
  readonly place?: SequenceRef | undefined;
  readonly parked?: Pick<Parked, 'parkedAtMs'> | undefined;
  /** Its stored retry, if that is long past its due time. */
  readonly overdue?: { readonly dueAtMs: number; readonly failures: number };
  readonly orderingQueue?: OrderingQueueFacts | undefined;
  /** The registered subscriptions of its topic, if no consumer knows the message. */
  readonly topicSubscriptions?: readonly SubscriptionAge[] | undefined;
  /** When `erase` removed it. It may have been handled before. */
  readonly erasedAtMs?: number | undefined;
  /** When it was cancelled or replaced, if its delay id belongs to another message now. */
  readonly withdrawnAtMs?: number | undefined;
  /** `letter` is still open, although the message has been handled. */
  readonly isLetterOutdated?: boolean | undefined;
  /** The replay that is known to cover it. */
  readonly coveringReplay?: CoveringReplay | undefined;
  /** Its stream, unless the consumer has passed the message. */
  readonly stream?: StreamFacts | undefined;
};

type QueueFacts = {
  readonly of: 'queue';
  readonly queue: string;
  readonly state: QueueState;
  readonly nowMs: number;
};

export type Facts = StreamFacts | MessageFacts | QueueFacts;
