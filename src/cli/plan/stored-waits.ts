import type { Counts } from './ways.ts';

// Stored retries, and delays without a queue, cost reads that depend on their rate and on the number
// of workers. The constants are fitted to the counts of test/cli/unit/plan-fleet.release.test.ts.

/**
 * The database operations for a retry that waits in the database: its record is
 * written, claimed by a worker, and deleted.
 * @param perSecond the rate of such records
 */
export function storedWaitCounts(collection: string, perSecond: number): Counts {
  // Records that are due close together share their queries and listener updates.
  const sharedReads = 3 / (1 + perSecond / 4);
  const readsAfterIdle = 4.5 / (1 + perSecond / 0.04);
  return {
    [`reads ${collection}`]: 3 + sharedReads + readsAfterIdle,
    [`writes ${collection}`]: 2,
    [`deletes ${collection}`]: 1,
  };
}

/**
 * The extra reads per stored retry or delayed message that the other workers cause. While one worker runs the
 * due records, the others poll at intervals in case it fails, until no work is left.
 */
export function standbyReads(workers: number, perSecond: number): number {
  const others = workers - 1;
  if (others === 0) return 0;
  const checksPerSecond = (2 / 3) * (1 - 2 ** -others) + 0.065 * others;
  const checksUntilIdle = 5 * workers;
  const writerChecks = 0.5 * Math.min(1, others / perSecond);
  return 1 / (perSecond / checksPerSecond + 1 / checksUntilIdle) + writerChecks;
}

/** Workers watch two states of the ledger, which costs this multiple of `standbyReads`. */
export const ledgerStandbyFactor = 1.7;

/**
 * The reads by which a worker finds a delayed message that is due, compared with those of a lone
 * message that has a task. Messages that are due close together share them.
 */
export const dueEntryReads = (perSecond: number): number => 7.5 / (1 + perSecond / 2.2) - 3;
