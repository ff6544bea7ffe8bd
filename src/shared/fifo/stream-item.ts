import type { DeliveryContext, Verdict } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import type { Stored, Version } from '../core/ports.ts';
import type { Formatted } from '../core/records.ts';
import type { KeyedWork } from '../dedup/run.ts';
import type { Outcome } from '../execution/job.ts';
import type { Arrival } from './arrival.ts';
import type { Cursor } from './cursor.ts';
import type { StreamPosition } from './store.ts';

export type Positioned = { readonly position: StreamPosition; readonly message: Message };

/** What limits the work that a delivery or a sweep starts. */
export type WorkLimit = {
  readonly context: DeliveryContext;
  /**
   * Whether another parked message may start. Work that outlasts a push request may be frozen, and
   * a handler is aborted once its pulled delivery is no longer extended.
   */
  mayContinue(): boolean;
};

/** A delivery that is neither acked nor nacked yet. */
export type PendingDelivery = WorkLimit & {
  readonly position: StreamPosition;
  /** Set if each nack uses up one of the delivery attempts of a dead-letter policy. */
  readonly deliveryAttempt?: number | undefined;
  settle(verdict: Verdict): void;
};

/** A message with its position, and its delivery if that is waiting in this process. */
export type StreamItem = Positioned & {
  readonly delivery: PendingDelivery | undefined;
  readonly arrival: Arrival;
  /**
   * Whether the message or a duplicate may be parked. This avoids needless deletes, which Firestore
   * bills even for missing documents.
   */
  readonly mayBeParked: boolean;
  /** Computed before the handler runs, which may change its message. */
  readonly work?: KeyedWork | undefined;
  /**
   * Set if its handler has already run without success, in the transaction of earlier messages.
   * Records and returns that outcome.
   */
  unsuccessful?: (() => Promise<Outcome>) | undefined;
  /** See `KeyJob`. */
  readonly afterUnit?: Outcome | undefined;
  /** Whether this very message is parked at its position, if that was read ahead. */
  isParkedCopy?: boolean;
};

/** The lowest parked message of a stream, with the cursor from the same read. */
export type Lowest = Positioned & {
  readonly cursor: Stored<Cursor> | undefined;
  readonly parkedAtMs: number;
  /** As of the read of `cursor`. */
  readonly parkedVersion: Version | undefined;
};

/** The lowest parked message of a stream that is due. */
export type Listed = StreamPosition & Formatted & { readonly dueAtMs: number };
