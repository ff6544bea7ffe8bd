import { maxCounted, maxCountedInFull } from '../diagnosis/sources.ts';
import { countedInOneRead } from './decide.ts';

/** How far the counts look. It changes how exact they are in a large backlog, never their meaning. */
export type CountBudget = {
  /** A count stops here. */
  readonly limit: number;
  /** The length of the lists of running and retrying messages. */
  readonly listed: number;
  /** The reads for the stored retries of all subscriptions. */
  readonly storedReads: number;
  /** How many blocked streams are read at a time, and at most, to find those that continue. */
  readonly blockedPage: number;
  readonly mostBlocked: number;
};

/** The budget of the console's menu, which every page pays. */
export const badgeReads = 20;

/** @param reads infinite if the reads may grow with what is counted */
export function budgetOf(reads: number): CountBudget {
  if (reads <= badgeReads)
    return {
      limit: countedInOneRead,
      listed: 0,
      storedReads: reads,
      blockedPage: 5,
      mostBlocked: reads,
    };
  return {
    limit: Number.isFinite(reads) ? maxCounted : maxCountedInFull,
    listed: 10,
    storedReads: Math.floor(reads / 3),
    blockedPage: 100,
    mostBlocked: reads,
  };
}
