import { exponentialBackOff } from '../core/back-off.ts';

/** After this many conflicts in a row the message is nacked, without using an attempt. */
export const mostConflicts = 8;

/** The first pause is short, because two copies of one message also conflict. */
export const conflictPauseMs = (conflicts: number): number =>
  exponentialBackOff(conflicts - 1, 100, 2_000);

/** How many transactions of one consumer may be open in a process. */
export type TransactionLimit = {
  /** Fractional: it grows by less than one with each commit. */
  readonly limit: number;
  /** How many commits raise the limit from one to two. */
  readonly commitsPerProbe: number;
};

export const noLimit: TransactionLimit = { limit: Number.POSITIVE_INFINITY, commitsPerProbe: 2 };

const mostCommitsPerProbe = 64;
/** From this limit on, the transactions evidently do not all need one document. */
const severalDocuments = 4;
const lowestLiftedLimit = 8;

/**
 * With the increase of `limitAfterCommit`, the limit settles where a third of the transactions
 * conflict. On one hot document every second transaction does, so two are tried ever more rarely.
 * @param open includes the transaction that conflicted
 */
export function limitAfterConflict(before: TransactionLimit, open: number): TransactionLimit {
  const limit = Math.max(Math.min(before.limit, open) - 1, 1);
  const hasProbeFailed = limit < 2 && before.limit >= 2;
  return hasProbeFailed
    ? { limit: 1, commitsPerProbe: Math.min(before.commitsPerProbe * 2, mostCommitsPerProbe) }
    : { ...before, limit };
}

/** @param demand the transactions that are open or waiting */
export function limitAfterCommit(before: TransactionLimit, demand: number): TransactionLimit {
  const limit = before.limit + (before.limit < 2 ? 1 / before.commitsPerProbe : 0.5);
  if (limit >= Math.max(2 * demand, lowestLiftedLimit)) return noLimit;
  return limit >= severalDocuments ? { ...noLimit, limit } : { ...before, limit };
}

/** The transactions that have ended since a conflict. */
export type ContentionCount = {
  readonly sinceMs: number;
  readonly transactions: number;
  readonly conflicts: number;
  /** The transactions that conflicted or waited for their turn. */
  readonly delayed: number;
};

export const contentionCountMs = 10_000;
export const contentionWarningGapMs = 300_000;

/** Whether contention limits the throughput. */
export const isContentionLasting = ({ transactions, delayed }: ContentionCount): boolean =>
  delayed >= Math.max(transactions / 3, 5);
