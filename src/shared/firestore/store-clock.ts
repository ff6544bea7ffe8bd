import type { Timestamp } from '@google-cloud/firestore';
import type { Clock } from '../core/ports.ts';
import { guarded } from './errors.ts';

type Read = { readonly readTime: Timestamp };

/** Firestore's wall clock as its answers tell it: this machine's, unless a read shows that the two differ by more than the read took. */
export function storeClock(clock: Pick<Clock, 'nowMs'>) {
  let aheadMs = 0;
  return {
    nowMs: () => clock.nowMs() + aheadMs,
    /** How far Firestore's clock is ahead of this machine's. */
    aheadMs: () => aheadMs,
    /** A read outside of transactions, whose reads may tell an earlier instant. @throws STORE_UNAVAILABLE */
    async asked<T extends Read | readonly Read[]>(read: () => Promise<T>): Promise<T> {
      const sentAtMs = clock.nowMs();
      const answer = await guarded(read);
      const readAtMs = [answer].flat()[0]?.readTime.toMillis();
      if (readAtMs !== undefined) aheadMs = Math.min(Math.max(aheadMs, readAtMs - clock.nowMs()), readAtMs - sentAtMs);
      return answer;
    },
  };
}

type Sentinels = { readonly FieldValue?: { serverTimestamp(): unknown } };

/** The instant of the commit, for a transaction, which may have asked Firestore nothing. It is of the client's own copy of the package, as that takes no other. */
export const instantOfCommit = (db: object, atMs: number): unknown =>
  (db.constructor as Sentinels).FieldValue?.serverTimestamp() ?? new Date(atMs);
