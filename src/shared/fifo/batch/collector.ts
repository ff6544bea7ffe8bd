import type { Clock } from '../../core/ports.ts';
import { retryPauseMs, retrySlotsOf } from '../../execution/decide-slots.ts';
import { candidatesOf, decideBatch, type Sortable } from './decide.ts';
import type { BatchLimits } from './options.ts';

/** `lastClaim`: set when the wait expires, to the last claim that the batch still waits for. */
type Queued<Entry> = {
  readonly entries: Entry[];
  isDue: boolean;
  lastClaim?: number;
  cancel(): void;
};

/** How long a slow store may keep a batch waiting beyond `waitMs`. */
const longestClaimMs = 10_000;

/**
 * Collects messages into batches. A stream never has messages in two running batches.
 * Retries get their share of `capacity`, which is below the concurrency if there are fewer
 * connections.
 * @param handle ends every entry that it is given, and never rejects
 */
export function createCollector<Entry extends Sortable>(
  { size, concurrency, capacity = concurrency }: BatchLimits & { readonly capacity?: number },
  clock: Clock,
  handle: (batch: readonly Entry[]) => Promise<void>,
) {
  /** Keyed by line, or by entry for messages without a line. Oldest first. */
  const queue = new Map<object, Queued<Entry>>();
  const busy = new Set<object>();
  /** The claims in flight, numbered in the order of their start. */
  const claims = new Set<number>();
  let claimCount = 0;
  let waiting = 0;
  let running = 0;
  let retrying = 0;
  let retryPauseEndMs = 0;
  let isStartScheduled = false;
  const keyOf = (entry: Entry): object => entry.line ?? entry;

  const remove = (key: object, count = Number.POSITIVE_INFINITY): Entry[] => {
    const queued = queue.get(key);
    const removed = queued?.entries.splice(0, count) ?? [];
    waiting -= removed.length;
    if (queued?.entries.length === 0) {
      queued.cancel();
      queue.delete(key);
    }
    return removed;
  };

  const run = async (batch: readonly Entry[]) => {
    const keys = batch.map(keyOf);
    const retries = Number(batch[0]?.isRetry === true);
    const sinceMs = clock.monotonicMs();
    running += 1;
    retrying += retries;
    for (const key of keys) remove(key, 1);
    for (const key of keys) busy.add(key);
    try {
      await handle(batch);
    } finally {
      for (const key of keys) busy.delete(key);
      running -= 1;
      retrying -= retries;
      const nowMs = clock.monotonicMs();
      if (retries > 0) retryPauseEndMs = nowMs + retryPauseMs(capacity, nowMs - sinceMs);
      start();
    }
  };

  const start = () => {
    while (running < concurrency) {
      const [oldestClaim = Number.POSITIVE_INFINITY] = claims;
      const free: Queued<Entry>[] = [];
      for (const [key, queued] of queue) {
        queued.isDue ||= queued.lastClaim !== undefined && queued.lastClaim < oldestClaim;
        if (!busy.has(key)) free.push(queued);
      }
      const mayRetry = retrying < retrySlotsOf(capacity);
      const isRetryPaused = clock.monotonicMs() < retryPauseEndMs;
      const batch = decideBatch(candidatesOf(free, mayRetry, isRetryPaused), size);
      if (batch.length === 0) return;
      void run(batch);
    }
  };

  /** `start` scans the queue, so the claims that end together share one call. */
  const startSoon = () => {
    if (isStartScheduled) return;
    isStartScheduled = true;
    clock.after(0, () => {
      isStartScheduled = false;
      start();
    });
  };

  const endWait = (key: object) => {
    const queued = queue.get(key);
    if (!queued) return;
    queued.isDue = true;
    start();
  };

  const timeOut = (key: object) => {
    const queued = queue.get(key);
    if (!queued) return;
    queued.lastClaim = claimCount;
    queued.cancel = clock.after(longestClaimMs, () => endWait(key));
    start();
  };

  return {
    add(entry: Entry, waitMs: number): void {
      const key = keyOf(entry);
      const queued = queue.get(key) ?? {
        entries: [],
        isDue: false,
        cancel: clock.after(waitMs, () => timeOut(key)),
      };
      queue.set(key, queued);
      queued.entries.push(entry);
      waiting += 1;
      if (waiting >= size || entry.isAlone) start();
    },
    /**
     * Registers a claim in flight. A batch whose wait has expired still waits for earlier claims.
     * @returns a function to call when the claim ends
     */
    expect(): () => void {
      const claim = ++claimCount;
      claims.add(claim);
      return () => {
        const [oldest] = claims;
        // After a timer, so that the message has passed the steps in front of the handler, unless
        // they wait.
        if (claims.delete(claim) && claim === oldest) startSoon();
      };
    },
    /** Ends the wait for a full batch, for the messages of a stream or a message without one. */
    hurry: endWait,
    /** Removes the waiting messages of a stream, or a waiting message without one, and returns them. */
    withdraw: (key: object): readonly Entry[] => remove(key),
    isWaiting: (entry: Entry): boolean => queue.get(keyOf(entry))?.entries.includes(entry) ?? false,
    /** Whether a full batch waits for a call to end. */
    hasWaitingBatch: (): boolean => running >= concurrency && waiting >= size,
    /**
     * Ends the wait of all messages that are here now. Their batches start at once, as far as the
     * concurrency allows.
     */
    flush(): void {
      for (const queued of queue.values()) queued.isDue = true;
      start();
    },
    /** Removes all waiting messages, and returns them. */
    withdrawAll: (): readonly Entry[] => [...queue.keys()].flatMap((key) => remove(key)),
  };
}
