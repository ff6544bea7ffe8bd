import type { SlotSharing } from '../../core/slot-sharing.ts';
import { createDuePage, type DuePage, type DueRecords } from './due-page.ts';
import type { DueResult, FanOut, Scope } from './due-source.ts';

type Counts = { done: number; failed: number };

type Parts = {
  readonly records: DueRecords;
  /** Runs a record in a slot. `isChanged` resolves after the claim. Neither promise rejects. */
  begin(
    id: string,
    scope: Scope,
    counts: Counts,
  ): { readonly isChanged: Promise<boolean>; readonly ended: Promise<void> };
  inRequest<T>(pass: (scope: Scope) => Promise<T>): Promise<T>;
};

/** Records that start within this time need no other instance. */
const firstReportMs = 100;
const reportEveryMs = 500;

/**
 * Runs due records within a request. A pass waits for one slot at a time, and chooses a record only
 * when it has the slot.
 */
export function createRequestPass({ records, begin, inRequest }: Parts) {
  const { clock } = records.system;
  let shared: { readonly page: DuePage; passes: number } | undefined;

  /** @returns a function that ends the reports */
  const reportWaiting = (page: DuePage, { onWaiting }: FanOut) => {
    const report = () => {
      onWaiting(page.waiting());
      cancel = clock.after(reportEveryMs, report);
    };
    let cancel = clock.after(firstReportMs, report);
    return () => cancel();
  };

  const pass = async (scope: Scope, fanOut: FanOut | undefined): Promise<DueResult> => {
    const counts = { done: 0, failed: 0 };
    const running = new Set<Promise<void>>();

    const runNext = async (page: DuePage, slot: SlotSharing | undefined): Promise<void> => {
      const inSlot: Scope = { ...scope, inPlace: async (work) => void (await work(slot)) };
      const own = { done: 0, failed: 0 };
      let ended: Promise<void> | undefined;
      page.take(async (id) => {
        const run = begin(id, inSlot, own);
        ({ ended } = run);
        if (await run.isChanged) return 'changed';
        return own.failed > 0 ? 'failed' : 'lost';
      });
      await ended;
      counts.done += own.done;
      counts.failed += own.failed;
    };

    /** @returns false if the request got no slot in time */
    const startNext = (page: DuePage): Promise<boolean> =>
      new Promise((resolve) => {
        const run: Promise<void> = scope
          .inPlace((slot) => {
            resolve(true);
            return runNext(page, slot);
          })
          .finally(() => {
            running.delete(run);
            resolve(false);
          });
        running.add(run);
      });

    const startAll = async (): Promise<void> => {
      shared ??= { page: createDuePage(records), passes: 0 };
      const joined = shared;
      const { page } = joined;
      joined.passes += 1;
      page.markOutdated();
      if (fanOut?.isExtra) page.markShared();
      let endReports: (() => void) | undefined;
      try {
        while (await page.fill(scope.mayBegin)) {
          endReports ??= fanOut && reportWaiting(page, fanOut);
          if (!scope.mayBegin() || !(await startNext(page))) return;
        }
      } finally {
        endReports?.();
        joined.passes -= 1;
        if (joined.passes === 0) shared = undefined;
      }
    };

    try {
      await startAll();
    } finally {
      await Promise.all(running);
    }
    return { ...counts, more: !scope.mayBegin() };
  };

  return (fanOut?: FanOut): Promise<DueResult> =>
    (fanOut?.inRequest ?? inRequest)((scope) => pass(scope, fanOut));
}
