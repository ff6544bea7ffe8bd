import type { System } from '../../core/ports.ts';
import { requestRunMs } from '../../core/time.ts';
import { isContended, isStuck, isUsedUp, type PageClaims, pageSize } from './decide-page.ts';

/** `system` has the store's clock. */
export type DueRecords = {
  readonly system: System;
  due(limit: number, fromMs?: number): Promise<readonly string[]>;
  nextDueAtMs(): Promise<number | undefined>;
};

export type DuePage = ReturnType<typeof createDuePage>;

/** Each empty query halves the range of due times on average. */
const maxSeeks = 8;

/**
 * The ids of the due records that the concurrent passes of a process share. A process that works
 * alone takes the oldest records first. Beside other processes, it takes a page in random order, and
 * moves to a random due time if the others take the same page.
 */
export function createDuePage(records: DueRecords) {
  const { system } = records;
  const { clock } = system;
  const claiming = new Set<Promise<unknown>>();
  let ids: string[] = [];
  let claims: PageClaims = { changed: 0, lost: 0, failed: 0 };
  let listedAtMs = clock.monotonicMs();
  let listing: Promise<void> | undefined;
  let unchangedPages = 0;
  let hasMore = false;
  let isOutdated = false;
  let isShared = false;
  /** Where this process works if not on the oldest records, and the oldest due time that it saw. */
  let range: { readonly fromMs: number; readonly oldestMs: number } | undefined;

  const queryOwnRange = async (): Promise<readonly string[] | undefined> => {
    const before = range;
    range = undefined;
    const oldestMs = await records.nextDueAtMs();
    // If the oldest record is still the same, no process is working there.
    if (oldestMs === undefined || oldestMs === before?.oldestMs) return undefined;
    const anyTimeBefore = (untilMs: number) =>
      Math.floor(oldestMs + system.random() * (untilMs - oldestMs));
    let fromMs = before && !isContended(claims) ? before.fromMs : anyTimeBefore(clock.nowMs());
    for (let seeks = 0; seeks < maxSeeks && fromMs > oldestMs; seeks++) {
      const found = await records.due(pageSize, fromMs);
      if (found.length > 0) {
        range = { fromMs, oldestMs };
        return found;
      }
      fromMs = anyTimeBefore(fromMs);
    }
    return undefined;
  };

  const list = async (): Promise<void> => {
    // A record stays due until it is claimed.
    await Promise.all(claiming);
    unchangedPages = hasMore && claims.changed === 0 ? unchangedPages + 1 : 0;
    hasMore &&= !isStuck(claims, unchangedPages);
    if (!hasMore) range = undefined;
    if (!hasMore && !isOutdated) return;
    isOutdated = false;
    const own = hasMore && (range || isContended(claims)) ? await queryOwnRange() : undefined;
    ids = [...(own ?? (await records.due(pageSize)))];
    hasMore = own !== undefined || ids.length === pageSize;
    claims = { changed: 0, lost: 0, failed: 0 };
    listedAtMs = clock.monotonicMs();
  };

  return {
    /** Call this when records may have become due since the last query. */
    markOutdated(): void {
      isOutdated = true;
      if (clock.monotonicMs() - listedAtMs >= requestRunMs) ids = [];
    },
    /** Call this when other processes are known to run the same records. */
    markShared(): void {
      isShared = true;
    },
    /** @returns whether a record waits @throws STORE_UNAVAILABLE */
    async fill(mayQuery: () => boolean): Promise<boolean> {
      while (ids.length === 0 && (listing || hasMore || isOutdated) && mayQuery()) {
        listing ??= list().finally(() => (listing = undefined));
        await listing;
      }
      return ids.length > 0;
    },
    /** Passes the next id to `claim`, unless another pass has taken the last id. */
    take(claim: (id: string) => Promise<keyof PageClaims>): void {
      const [id] = ids.splice(isShared ? Math.floor(system.random() * ids.length) : 0, 1);
      if (id === undefined) return;
      const claimed: Promise<void> = claim(id).then((result) => {
        claiming.delete(claimed);
        claims[result] += 1;
        isShared ||= result === 'lost';
        if (ids.length === 0 || !isUsedUp(claims)) return;
        ids = [];
        isOutdated = true;
      });
      claiming.add(claimed);
    },
    /** How many due records have not started; infinite if they exceed a page. */
    waiting: (): number => (hasMore ? Number.POSITIVE_INFINITY : ids.length),
  };
}
