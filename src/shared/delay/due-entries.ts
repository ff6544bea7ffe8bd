import type { Denials } from '../core/denials.ts';
import type { Clock } from '../core/ports.ts';
import { requestTimeLimit } from '../core/time.ts';
import type { DueTimes } from '../execution/scheduling/standby-checks.ts';
import {
  nextReleaseMs,
  releaseTimeOf,
  rereadTimeOf,
  type Skipped,
  taskHeadStartMs,
  type WaitingEntry,
  type WaitingState,
  withSkipped,
} from './decide-due.ts';
import type { LedgerPageCursor } from './ledger.ts';

/** Up to `limit` entries of a state, in the order of `DelayLedger.inState`. */
export type LedgerRange = {
  readonly state: WaitingState;
  readonly limit: number;
  readonly after?: LedgerPageCursor | undefined;
};

/** The queries for the entries that are due. They read no message. */
export interface WaitingEntries {
  /** The store's clock, as far as its responses have shown it. It sends no request. */
  nowMs(): number;
  /**
   * @param onlyDue leaves out the entries that are not due by the store's clock
   * @throws STORE_UNAVAILABLE
   */
  list(range: LedgerRange, onlyDue: boolean): Promise<readonly WaitingEntry[]>;
  /**
   * Reports a range, at first and after each change. It may leave out a change that makes nothing
   * due sooner.
   * @returns a function that stops watching
   */
  watch(
    range: LedgerRange,
    onNext: (entries: readonly WaitingEntry[]) => void,
    onError: (error: unknown) => void,
    mayLag?: boolean,
  ): () => void;
}

const states = ['releasing', 'pending'] as const;
/** Pending entries are released in their order. The others are few, and end in any order. */
const watched = { pending: 1, releasing: 20 };
/** A pass has many pages, and rarely finds a release that has failed. */
const releasingEveryMs = 1_000;
const stalledEveryMs = 1_000;

const finite = (atMs: number) => (Number.isFinite(atMs) ? atMs : undefined);

/**
 * Finds the entries that this process may release. Those of a denied topic, and those that are held
 * or back off, stay first in the index. They are skipped without a write, and hide no other entry.
 * @param clock the store's
 * @param stalled the keys whose claims this process still waits for
 */
export function createDueEntries(
  ledger: WaitingEntries,
  denials: Denials,
  clock: Clock,
  stalled: ReadonlySet<string>,
) {
  const skipped: Partial<Record<WaitingState, Skipped | undefined>> = {};
  let hasSkippedPending = false;
  let readReleasingAtMs = 0;

  const timeOf = (entry: WaitingEntry): number => {
    const waitMs = stalled.has(entry.key) ? stalledEveryMs : denials.leftMs(entry.target);
    return Math.max(releaseTimeOf(entry), waitMs > 0 ? clock.nowMs() + waitMs : 0);
  };

  const stillSkipped = (state: WaitingState) => {
    const known = skipped[state];
    return known && rereadTimeOf(known) > clock.nowMs() ? known : undefined;
  };

  /** @param fromMs entries that were due earlier are left out */
  const scan = async (state: WaitingState, most: number, fromMs?: number) => {
    const hasTime = requestTimeLimit(clock);
    const keys: string[] = [];
    let front = stillSkipped(state);
    let after = fromMs === undefined ? front?.last : { dueAtMs: fromMs, key: '0' };
    let hasSkipped = front !== undefined;
    for (let limit = most; keys.length < most && hasTime(); limit = Math.min(4 * limit, 1_000)) {
      const page = await ledger.list({ state, limit, after }, true);
      const nowMs = clock.nowMs();
      for (const entry of page) {
        const atMs = timeOf(entry);
        // The query has compared the due time with the store's own clock.
        if (atMs <= Math.max(nowMs, entry.dueAtMs)) keys.push(entry.key);
        else hasSkipped = true;
        // An entry of a denied topic hides no other entry.
        if (keys.length === 0 && fromMs === undefined)
          front = withSkipped(front, entry, atMs, nowMs);
      }
      after = page.at(-1);
      if (page.length < limit) break;
    }
    skipped[state] = front && front.count >= watched[state] ? front : undefined;
    if (state === 'pending') hasSkippedPending = hasSkipped;
    else readReleasingAtMs = keys.length > 0 ? 0 : clock.nowMs() + releasingEveryMs;
    return keys.slice(0, most);
  };

  /** The entries that decide when a state next has one to release, and that time. */
  const viewOf = (state: WaitingState) => {
    const [front, limit] = [stillSkipped(state), watched[state]];
    return {
      range: { state, limit, after: front?.last },
      nextMs(entries: readonly WaitingEntry[]): number {
        const rereadMs = front ? rereadTimeOf(front) : Number.POSITIVE_INFINITY;
        const atMs = Math.min(nextReleaseMs(entries, limit, timeOf), rereadMs);
        if (state === 'releasing') readReleasingAtMs = Math.min(readReleasingAtMs, atMs);
        return atMs;
      },
    };
  };

  const watch: DueTimes['watch'] = (_, onNext, onError, mayLag) => {
    const times = new Map<WaitingState, number>();
    const stops = states.map((state) => {
      const { range, nextMs } = viewOf(state);
      const report = (entries: readonly WaitingEntry[]) => {
        if (times.set(state, nextMs(entries)).size === states.length)
          onNext(finite(Math.min(...times.values())));
      };
      return ledger.watch(range, report, onError, mayLag);
    });
    return () => {
      for (const stop of stops) stop();
    };
  };

  return {
    watch,
    /** @param fromMs entries that could be released earlier may be left out */
    async due(limit: number, fromMs?: number): Promise<readonly string[]> {
      const isBounded = fromMs !== undefined && !hasSkippedPending;
      const [pending, releasing] = await Promise.all([
        scan('pending', limit, isBounded ? fromMs - taskHeadStartMs : undefined),
        // Protection: a release that has failed or crashed is retried without a task.
        readReleasingAtMs <= clock.nowMs() ? scan('releasing', limit) : [],
      ]);
      // Releases that keep failing get at most half of a page.
      const retried = releasing.slice(0, Math.max(limit - pending.length, Math.ceil(limit / 2)));
      return [...retried, ...pending].slice(0, limit);
    },
    async nextDueAtMs(): Promise<number | undefined> {
      const times = states
        .map(viewOf)
        .map(async ({ range, nextMs }) => nextMs(await ledger.list(range, false)));
      return finite(Math.min(...(await Promise.all(times))));
    },
    /** Makes the next call of `due` read both states, from their start unless that is too costly. */
    refresh(): void {
      readReleasingAtMs = 0;
      for (const state of states) skipped[state] &&= { ...skipped[state], releaseAtMs: 0 };
    },
    /** This process has written an entry that no run holds. */
    expect({ state, dueAtMs }: Pick<WaitingEntry, 'state' | 'dueAtMs'>, atMs: number): void {
      const of = state === 'pending' ? state : 'releasing';
      const front = skipped[of];
      if (front && dueAtMs <= front.last.dueAtMs)
        skipped[of] = { ...front, releaseAtMs: Math.min(front.releaseAtMs, atMs) };
      if (of === 'releasing') readReleasingAtMs = Math.min(readReleasingAtMs, atMs);
    },
  };
}
