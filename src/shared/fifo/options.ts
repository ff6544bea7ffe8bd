import type { LayerParts, Telemetry } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { type Options, type OptionTable, storeTimeout } from '../core/options.ts';
import type { Clock, DeadLetters, Publisher, Stored } from '../core/ports.ts';
import type { RetryPolicy } from '../core/retry-policy.ts';
import type { Wait } from '../core/wait.ts';
import type { DelayRecord } from '../delay/ledger.ts';
import type { Entry } from '../outbox/decide.ts';
import type { StreamStore } from '../outbox/store.ts';
import type { Cursor } from './cursor.ts';
import type { BackOff, StartAt } from './decide.ts';
import type { Membership } from './membership.ts';
import type { FifoStore, Place } from './store.ts';
import type { LocalDeliveries } from './waiting.ts';

export const fifoOptions = {
  leaseMs: {
    default: 60_000,
    min: 100,
    max: 3_600_000,
    env: 'FIFO_LEASE_MS',
    about: 'How long one process may hold a stream before another may take it; renewed while the handler runs.',
  },
  holdMs: {
    default: 0,
    min: 0,
    max: 30_000,
    env: 'FIFO_HOLD_MS',
    about:
      'How long an early delivery waits in its process for the one before it, before it is parked or given back. Each one takes a place of the concurrency.',
  },
  holdMessages: {
    default: 50,
    min: 0,
    max: 10_000,
    env: 'FIFO_HOLD_MESSAGES',
    about:
      'How many deliveries wait in this process at most, and always fewer than a pull handles at once; the others are parked or given back.',
  },
  commitEvery: {
    default: 1,
    min: 1,
    max: 200,
    env: 'FIFO_COMMIT_EVERY',
    about: 'Saves the position after up to this many messages instead of after each. A process that dies in between repeats them.',
  },
  maxAttempts: {
    default: 10,
    min: 0,
    max: 1_000,
    env: 'FIFO_MAX_ATTEMPTS',
    about:
      'How often the number at the head may fail, or take its process down, before its stream is blocked. Waiting does not count. 0: no limit.',
  },
  sweepAfterMs: {
    default: 60_000,
    min: 1_000,
    max: 3_600_000,
    env: 'FIFO_SWEEP_AFTER_MS',
    about: 'How long after a message was parked, or looked at, a sweep checks whether its process forgot it.',
  },
  gapTimeoutMs: {
    default: 300_000,
    min: 0,
    max: 86_400_000,
    env: 'FIFO_GAP_TIMEOUT_MS',
    about: 'How long a stream may wait for a number that has not come before a sweep looks it up and reports it; later checks back off.',
  },
  startSettleMs: {
    default: 1_000,
    min: 0,
    max: 30_000,
    env: 'FIFO_START_SETTLE_MS',
    about: 'How long the first message of a stream waits for lower ones, where a consumer starts at the first number that it sees.',
  },
  storeTimeoutMs: storeTimeout('FIFO_STORE_TIMEOUT_MS'),
} satisfies OptionTable;

export type FifoParts = LayerParts & {
  readonly store: FifoStore;
  /** Where a message of a stream goes that can never be handled; its number then counts as done. */
  readonly deadLetters: DeadLetters;
  /** For a consumer that has no place for dead letters: such a message is treated as if it had used up its attempts. */
  readonly blocksOnDeadLetter?: boolean;
  /** Whether the subscription may delete a failed message before its next delivery; that failure then uses up its attempts, and any other nack parks it. */
  readonly isExpiring?: (message: Message) => boolean;
  /** An early message that no longer waits in this process, or came while its stream was held: stored and acked until its turn (default), or given back. */
  readonly early?: 'park' | 'nack';
  /**
   * Pulled messages that come faster than their stream runs: parked beyond `holdMessages` and `holdMs` (default); or they wait, without a place of the
   * concurrency, for as long as this process ends a number of the stream within each `holdMs`, up to three quarters of the client's flow control.
   */
  readonly bursts?: 'park' | 'wait';
  /** A number whose attempts are used up: its stream stops until an operator lets it go on (default), or goes on without it, or to a lane. */
  readonly onPoison?: 'block' | 'deadLetter' | { readonly divert: Lane };
  /** Numbers of a newer epoch: the stream stops until an operator has looked (default), or follows at once. */
  readonly onNewEpoch?: 'block' | 'follow';
  /** The number that this consumer starts with in a stream that it has not seen (default 1), or the first one that it sees. */
  readonly startAt?: StartAt;
  /** What a sweep does about a number that does not come. */
  readonly gaps?: Gaps;
  /** The least time between attempts of a message, whatever triggers them. Without it, each delivery and each sweep is an attempt. */
  readonly backOffMs?: BackOff | undefined;
  /** If it has an attempt limit, which should be `maxAttempts`, a failed message is parked for its back-off. Messages without a stream always follow it. */
  readonly retry?: RetryPolicy | undefined;
  /** Has a stream swept as soon as a wait is over; it must not reject. Without it the retry runs with the next periodic sweep. */
  readonly wake?: ((stream: string, wait: Wait) => Promise<void>) | undefined;
  /** Set by `connect` for `settled`: receives a function that parks the early messages now, without waiting for `holdMs`. */
  readonly onHolds?: ((end: () => void) => void) | undefined;
  /** Where several subscriptions share the consumer's name: whether a sweep of this layer may run a parked message. */
  readonly owns?: ((place: Place, message: Message) => Promise<boolean>) | undefined;
  /** Set by `connect`: the layer then passes over sequence numbers that this subscription cannot receive. */
  readonly receives?: SubscriptionParts | undefined;
  readonly options?: Partial<Options<typeof fifoOptions>>;
};

export type SubscriptionParts = {
  /** Whether it joins running streams, rather than wait for the messages from before it existed. */
  readonly joins: boolean;
  readonly hasFilter: boolean;
  /** Whether its consumer is named apart from it, as it is where several subscriptions share one. */
  readonly mayHaveSiblings: boolean;
  readonly retentionMs: number;
  readonly membership: Membership;
  readonly history: NonNullable<StreamStore['history']>;
};

export type PassOver = {
  /** Whether the numbers after this cursor are worth a look-up even if no delivery asks for one. Reads nothing. */
  isLikely(cursor: Cursor): boolean;
  /**
   * Moves the cursor towards an early message, over the numbers that cannot arrive. `changed`: the cursor must be read again.
   * @param waitingMs for how long a sweep has found the next number missing
   */
  attempt(early: Place, current: Stored<Cursor> | undefined, waitingMs?: number): Promise<'changed' | 'undecided' | 'expected'>;
};

/** What is done about numbers that do not come, once they are missing for `gapTimeoutMs`; without it they are only reported. */
export type Gaps = {
  /** The outbox, where a publisher has written its numbers down. */
  readonly ledger: {
    find(stream: string, epoch: number, seq: number): Promise<GapEntry | undefined>;
  };
  /** The delay ledger's record of a delayed sequence number: its message may have been rescheduled or cancelled since. */
  readonly delayOf?: (place: Place, entry: { readonly key: string; readonly dueAtMs: number }) => Promise<DelayState | undefined>;
  /** Publishes a number again whose entry still holds its message. */
  readonly publisher: Publisher;
  /** A number without an outbox entry, as publishers in `direct` mode give them: reported (default), or passed over, and a dead letter if it still comes. */
  readonly onMissing?: 'report' | 'skip';
};

export type GapEntry = Pick<Entry, 'state' | 'topic' | 'message' | 'dueAtMs'> & Partial<Pick<Entry, 'key'>>;
export type DelayState = Pick<DelayRecord, 'state' | 'dueAtMs'> & { readonly writtenAtMs: number };

/** Another topic, to which a stream's numbers go, in their order, once one of them has used up its attempts. */
export type Lane = { readonly publisher: Publisher; readonly topic: string };

/** The parts of one layer, as its files share them: every option has its value, and every call of the store an end. */
export type FifoLayer = Options<typeof fifoOptions> &
  Pick<FifoParts, 'consumer' | 'store' | 'system' | 'log' | 'deadLetters' | 'blocksOnDeadLetter' | 'isExpiring' | 'onNewEpoch' | 'gaps'> &
  Pick<FifoParts, 'backOffMs' | 'owns' | 'retry' | 'wake'> &
  Required<Pick<FifoParts, 'early' | 'onPoison' | 'startAt'>> & {
    readonly clock: Clock;
    readonly telemetry: Telemetry;
    readonly deliveries: LocalDeliveries;
    readonly passOver?: PassOver | undefined;
  };
