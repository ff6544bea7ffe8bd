// Who gets the next concurrency slot, with pull and push alike.

/**
 * A queue of work that waits for a slot.
 *
 * | Queue         | Work                                                                  |
 * |---------------|-----------------------------------------------------------------------|
 * | `delivery`    | A new delivery, or work that has ended its turn                       |
 * | `returning`   | A delivery that has waited for its turn in a stream                   |
 * | `stored`      | Stored work or a sweep, which does not know its message yet           |
 * | `storedRetry` | Stored work that has found a message which has failed before          |
 * | `redelivery`  | The redelivery of a message that has failed in this process           |
 */
export type SlotQueue = (typeof slotQueues)[number];
export const slotQueues = ['delivery', 'returning', 'stored', 'storedRetry', 'redelivery'] as const;

export interface SlotLoad {
  /** How much work waits in each queue. */
  readonly waiting: Readonly<Record<SlotQueue, { readonly size: number }>>;
  /** All queues, from the least recently served. */
  readonly order: readonly SlotQueue[];
  /** Whether a retry may take a further slot. */
  readonly mayRetry: boolean;
  /** Whether stored retries have been waiting for `stalledAfterMs`. */
  readonly areRetriesStalled: boolean;
}

export const stalledAfterMs = 1_000;
/** How many stored retries a process passes in search of other stored work. */
export const mostPassedRetries = 100;

/** The slots that messages which have failed before may use. A tenth stays free, but not the only slot. */
export const retrySlotsOf = (concurrency: number): number =>
  // Protection: messages that have failed leave some slots free.
  Math.max(concurrency - Math.ceil(concurrency / 10), 1);

export const isRetryQueue = (queue: SlotQueue): boolean =>
  queue === 'storedRetry' || queue === 'redelivery';

/**
 * A single slot cannot be kept free. So after a slow retry, other work gets the slot for as long as
 * the retry took. Otherwise each healthy message would wait for a timeout.
 */
export const retryPauseMs = (concurrency: number, tookMs: number): number =>
  // Protection: the only slot serves the waiting work after a slow retry.
  concurrency === 1 && tookMs >= stalledAfterMs ? tookMs : 0;

/** That pause ends once the slot has been free for this long, which covers the next deliveries' way. */
export const idleSlotMs = 250;

/** Whether the first work in a queue could use a free slot. */
export function canUseSlot(queue: SlotQueue, load: SlotLoad): boolean {
  const { waiting, areRetriesStalled } = load;
  if (waiting[queue].size === 0) return false;
  if (isRetryQueue(queue)) return load.mayRetry;
  if (queue !== 'stored' || waiting.storedRetry.size === 0) return true;
  // Further stored work is probably a retry too, which is better left to other processes.
  return areRetriesStalled && waiting.storedRetry.size < mostPassedRetries;
}

/**
 * The queues take turns, so that none starves another.
 * @param mayBegin false while a pause or the rate limit lets no new work begin
 */
export function decideNextQueue(load: SlotLoad, mayBegin: boolean): SlotQueue | undefined {
  return load.order.find((queue) => (mayBegin || queue === 'returning') && canUseSlot(queue, load));
}

/**
 * Whether a stream fills so much of a small flow control that the messages of other streams cannot
 * arrive, unless its deliveries give up their places in the queue.
 * @param ofStream how many of the `waiting` deliveries belong to the stream
 */
export const crowdsOutOthers = (ofStream: number, waiting: number): boolean =>
  ofStream > 0 && ofStream >= waiting / 4;

/**
 * Pub/Sub charges an attempt to each delivery of a worker that dies. A delivery that has been charged
 * is therefore stored once it has waited this long for a slot, a connection or a batch.
 */
export const chargedWaitMs = 1_000;

export const chargedWaitLeftMs = (heldMs: number): number => Math.max(chargedWaitMs - heldMs, 0);
