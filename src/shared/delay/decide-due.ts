import type { Stored } from '../core/ports.ts';
import { isReadable } from '../core/records.ts';
import { defaultBackOff } from '../core/retry-policy.ts';
import { isActive } from './decide.ts';
import { type DelayRecord, hasTask, type LedgerPageCursor } from './ledger.ts';

// When a process releases an entry without being called by its task (protocol 5.8).

export type WaitingState = 'pending' | 'releasing';

/** What decides when an entry may be released. `key` is its key in the ledger. */
export type WaitingEntry = Pick<
  DelayRecord,
  'v' | 'state' | 'dueAtMs' | 'target' | 'queue' | 'runId' | 'leaseMs'
> & { readonly key: string; readonly writtenAtMs: number };

/** A task usually comes within this time, and would find its entry held by another process. */
export const taskHeadStartMs = 1_000;

const headStartMs = (entry: Pick<DelayRecord, 'queue'>): number =>
  hasTask(entry) ? taskHeadStartMs : 0;

/** By the store's clock. The `leaseMs` of an entry that no run holds is the back-off of its release. */
export function releaseTimeOf(entry: Omit<WaitingEntry, 'key'>): number {
  if (!isReadable(entry)) return Number.POSITIVE_INFINITY;
  // Protection: an entry is not released while another run holds it.
  if (entry.state === 'releasing')
    return Math.max(entry.writtenAtMs + entry.leaseMs, entry.dueAtMs) + headStartMs(entry);
  return entry.dueAtMs + headStartMs(entry);
}

export const belongsToAnotherService = (
  entry: Pick<DelayRecord, 'queue'>,
  ownQueues: readonly string[],
): boolean => hasTask(entry) && !ownQueues.includes(entry.queue);

/** How long to wait if the release of this entry fails. Each failure in a row doubles the wait. */
export const backOffAfter = ({ runId, leaseMs }: Pick<DelayRecord, 'runId' | 'leaseMs'>): number =>
  Math.min(Math.max(runId === '' ? 2 * leaseMs : 0, defaultBackOff.minMs), defaultBackOff.maxMs);

/**
 * The earliest time at which any entry of a state may be released, given the first `limit` of them.
 * @param timeOf when this process may release an entry
 */
export function nextReleaseMs(
  first: readonly WaitingEntry[],
  limit: number,
  timeOf: (entry: WaitingEntry) => number,
): number {
  const last = first[limit - 1];
  return Math.min(...first.map(timeOf), last ? last.dueAtMs + headStartMs(last) : Infinity);
}

/** The earliest entries of a state, if this process has found that it may release none of them yet. */
export type Skipped = {
  readonly last: LedgerPageCursor;
  readonly count: number;
  /** When the first of them was read. */
  readonly sinceMs: number;
  /** When the first of them may be released. */
  readonly releaseAtMs: number;
};

export const withSkipped = (
  before: Skipped | undefined,
  { dueAtMs, key }: WaitingEntry,
  releaseAtMs: number,
  nowMs: number,
): Skipped => ({
  last: { dueAtMs, key },
  count: (before?.count ?? 0) + 1,
  sinceMs: before?.sinceMs ?? nowMs,
  releaseAtMs: Math.min(releaseAtMs, before?.releaseAtMs ?? releaseAtMs),
});

/** Finds what others have written among the skipped entries. */
const rereadMs = 45_000;

/** When skipped entries are read again. Beyond the first thousand, that costs 100 reads a second. */
export function rereadTimeOf({ count, sinceMs, releaseAtMs }: Skipped): number {
  const affordableMs = sinceMs + Math.max(count - 1_000, 0) * 10;
  return Math.max(Math.min(releaseAtMs, sinceMs + rereadMs), affordableMs);
}

const checkEveryMs = 30_000;
const dayMs = 86_400_000;

/**
 * When a service without CPU checks that a task has released the next entry. The entries of half a
 * minute share one check, and so do all calls of a day while the next entry is far off.
 */
export const taskCheckTimeOf = (releaseAtMs: number, nowMs: number): number =>
  Math.min(
    Math.ceil(releaseAtMs / checkEveryMs) * checkEveryMs,
    Math.ceil(nowMs / dayMs + 1) * dayMs,
  );

/** A stored task of a release up to 0.7.0. */
export type OldTask = { readonly generation: number | undefined; readonly dueAtMs: number };

/**
 * Whether a mark or a stored task must stay, because a process of 0.7.0 may be the only one that may
 * publish its message (protocol 5.11). Tombstones do not wait, and show that this process may too.
 * @param task absent for a mark
 */
export function isNeededByOldRelease(
  { record, writtenAtMs, nowMs }: Stored<DelayRecord>,
  task?: OldTask,
): boolean {
  if (!isReadable(record) || !isActive(record) || record.owed.length > 0) return false;
  if (task && task.generation !== record.generation) return false;
  return record.dueAtMs <= nowMs || nowMs < (task?.dueAtMs ?? writtenAtMs) + dayMs;
}
