import type { Count, StoredRetryRow } from '../../shared/backends/store/inspection.ts';

/** The stored retries of one subscription, without the timers of streams and operators' copies. */
export type StoredRetries = {
  readonly consumer: string;
  readonly count: number;
  /** Those that are so late that their dedup records no longer count as retrying. */
  readonly overdue: number;
  /** The start of the longest wait among the retries that were read. */
  readonly sinceMs: number | undefined;
};

type StoredCounts = {
  readonly consumer: string;
  /** All records, and those that were due by `lateByMs`. */
  readonly all: number;
  readonly late: number;
  readonly lateByMs: number;
  /** The records that are due first. */
  readonly sample: readonly StoredRetryRow[];
};

/** A message that has not failed waits as planned until it is due. */
const waitSinceMs = ({ failures, createdAtMs, dueAtMs, waitsUntilMs }: StoredRetryRow): number =>
  failures > 0 ? createdAtMs : Math.max(createdAtMs, dueAtMs, waitsUntilMs);

/**
 * No index tells messages from timers, so their shares are taken from the sample. The result is
 * exact if the sample is complete, or if all records are of one kind.
 */
export function storedRetriesOf(counts: StoredCounts): StoredRetries {
  const { consumer, all, late, lateByMs, sample } = counts;
  const scaled = (total: number, part: readonly unknown[], whole: readonly unknown[]) =>
    whole.length === 0 ? 0 : Math.round((total * part.length) / whole.length);
  const isLate = ({ dueAtMs }: StoredRetryRow) => dueAtMs <= lateByMs;
  const messages = sample.filter(({ key }) => key !== undefined);
  const overdue = messages.filter((row) => isLate(row) && row.waitsUntilMs <= lateByMs);
  return {
    consumer,
    count: scaled(all, messages, sample),
    overdue: scaled(late, overdue, sample.filter(isLate)),
    sinceMs: messages.length > 0 ? Math.min(...messages.map(waitSinceMs)) : undefined,
  };
}

/**
 * Adds a consumer's stored retries to the count of its dedup records. Those that are not overdue
 * usually have such a record, and must not count twice.
 */
export function withStored(
  recorded: Count | undefined,
  stored: readonly StoredRetries[],
): Count | undefined {
  const sumOf = (part: 'count' | 'overdue') => stored.reduce((sum, one) => sum + one[part], 0);
  if (sumOf('count') === 0) return recorded;
  return {
    count: Math.max((recorded?.count ?? 0) + sumOf('overdue'), sumOf('count')),
    isMore: recorded?.isMore ?? true,
  };
}
