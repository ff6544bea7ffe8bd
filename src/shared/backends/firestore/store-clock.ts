import type { Timestamp } from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';
import { withStoreErrors } from './errors.ts';

type Read = { readonly readTime: Timestamp };

/**
 * Estimates Firestore's clock from its responses. Uses the local clock unless a read shows a
 * difference greater than the read's duration.
 */
export function storeClock(clock: Pick<Clock, 'nowMs'>) {
  let aheadMs = 0;
  return {
    nowMs: () => clock.nowMs() + aheadMs,
    /** How far Firestore's clock is ahead of this machine's. */
    aheadMs: () => aheadMs,
    /**
     * Only for reads outside transactions, because a transaction's reads may report an earlier
     * time.
     * @throws STORE_UNAVAILABLE
     */
    async asked<T extends Read | readonly Read[]>(read: () => Promise<T>): Promise<T> {
      const sentAtMs = clock.nowMs();
      const answer = await withStoreErrors(read);
      const readAtMs = [answer].flat()[0]?.readTime.toMillis();
      if (readAtMs !== undefined)
        aheadMs = Math.min(Math.max(aheadMs, readAtMs - clock.nowMs()), readAtMs - sentAtMs);
      return answer;
    },
  };
}

const streamClocks = new WeakMap<object, WeakMap<object, ReturnType<typeof storeClock>>>();

/** The clock that stamps a client's streams. Several stores correct it with their reads. */
export function streamClockOf(db: object, clock: Pick<Clock, 'nowMs'>) {
  const byClock = streamClocks.getOrInsertComputed(db, () => new WeakMap());
  return byClock.getOrInsertComputed(clock, () => storeClock(clock));
}

type Sentinels = { readonly FieldValue?: { serverTimestamp(): unknown } };

/**
 * The commit timestamp, for a transaction that may not have read anything. It comes from the
 * client's own copy of the package, because the client accepts no other.
 */
export const instantOfCommit = (db: object, atMs: number): unknown =>
  (db.constructor as Sentinels).FieldValue?.serverTimestamp() ?? new Date(atMs);
