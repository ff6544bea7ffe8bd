import type { Message } from '../../core/message.ts';

export interface Sortable {
  /** The message is handled in a call of its own. */
  readonly isAlone: boolean;
  /** The message has failed before, and so is also alone. */
  readonly isRetry?: boolean;
  /** See `Outcome`. */
  readonly maxBatch?: number | undefined;
  /** The same object for consecutive messages of one stream. */
  readonly line?: object | undefined;
}

/**
 * Consecutive messages of one stream, or one message without a stream. `isDue`: they wait no longer
 * for a full batch.
 */
export type Waiting<Entry> = { readonly entries: readonly Entry[]; readonly isDue: boolean };

/**
 * The next batch; empty if it should fill further. Messages of one stream stay together and in
 * order.
 * @param waiting the oldest first, and none of a stream that has messages in a running batch
 */
export function decideBatch<Entry extends Sortable>(
  waiting: readonly Waiting<Entry>[],
  size: number,
): Entry[] {
  const batch: Entry[] = [];
  let isDue = false;
  for (const { entries, isDue: isLate } of waiting) {
    const alone = entries.findIndex(({ isAlone }) => isAlone);
    if (alone === 0 && batch.length === 0) return entries.slice(0, 1);
    batch.push(...(alone === -1 ? entries : entries.slice(0, alone)));
    isDue ||= isLate || alone !== -1;
    size = Math.min(size, entries[0]?.maxBatch ?? size);
    // Protection: a batch never exceeds its size.
    if (batch.length >= size) return batch.slice(0, size);
  }
  return isDue ? batch : [];
}

/**
 * The waiting messages from which the next call is chosen, in that order.
 * @param mayRetry false while retries have their share of the calls
 * @param isRetryPaused true for a while after a slow retry has had the only call
 */
export function candidatesOf<Queued extends Waiting<Sortable>>(
  waiting: readonly Queued[],
  mayRetry: boolean,
  isRetryPaused: boolean,
): readonly Queued[] {
  if (mayRetry && !isRetryPaused) return waiting;
  const isRetry = ({ entries }: Queued) => entries[0]?.isRetry === true;
  const others = waiting.filter((queued) => !isRetry(queued));
  return mayRetry ? [...others, ...waiting.filter(isRetry)] : others;
}

/**
 * The entries that can share a call now. Excludes entries that must run alone and any that follow
 * them in a stream.
 */
export function entriesSharingTransaction<Entry extends Sortable>(
  entries: readonly Entry[],
): Entry[] {
  const held = new Set<object>();
  return entries.filter((entry) => {
    if (entry.isAlone) held.add(entry.line ?? entry);
    return !held.has(entry.line ?? entry);
  });
}

/** The entries that have no earlier one in their stream. */
export function headsOf<Entry extends Sortable>(entries: readonly Entry[]): Entry[] {
  const heads = new Map<object, Entry>();
  for (const entry of entries) heads.getOrInsert(entry.line ?? entry, entry);
  return [...heads.values()];
}

/** Enough for the messages of other ordering keys that were released by the same batch. */
const shortestWaitMs = 10;

/**
 * How long a message waits for its batch to fill. The next message of an ordering key arrives only
 * after its predecessor is acked, so its wait counts from its publish time. Otherwise a backlog
 * would move by one message per `waitMs`.
 */
export const batchWaitMs = (
  { orderingKey, publishTimeMs }: Message,
  waitMs: number,
  nowMs: number,
): number =>
  orderingKey === '' || publishTimeMs === undefined
    ? waitMs
    : Math.min(Math.max(publishTimeMs + waitMs - nowMs, shortestWaitMs), waitMs);
