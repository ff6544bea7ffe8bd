import { maxCounted, maxCountedInFull } from '../diagnosis/sources.ts';
import { countedInOneRead } from './decide.ts';

/** How far the counts look. It changes how exact they are in a large backlog, never their meaning. */
export type CountBudget = ReturnType<typeof budgetOf>;

/** The budget of the console's menu, which every page pays. */
export const badgeReads = 20;

/** @param reads infinite if the reads may grow with what is counted */
export function budgetOf(reads: number) {
  if (reads <= badgeReads)
    return {
      limit: countedInOneRead,
      listed: 0,
      storedReads: reads,
      blockedPage: 5,
      mostBlocked: reads,
    };
  return {
    /** A count stops here. */
    limit: Number.isFinite(reads) ? maxCounted : maxCountedInFull,
    /** The length of the lists of running and retrying messages. */
    listed: 10,
    /** The reads for the stored retries of all subscriptions. */
    storedReads: Math.floor(reads / 3),
    /** How many blocked streams are read at a time, and at most, to find those that continue. */
    blockedPage: 100,
    mostBlocked: reads,
  };
}
