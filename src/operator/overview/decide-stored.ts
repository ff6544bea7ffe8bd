import type { Count, StoredRetryRow } from '../../shared/backends/store/inspection.ts';

/** The stored retries of one subscription, without the timers of streams and operators' copies. */
export type StoredRetries = Readonly<ReturnType<typeof storedRetriesOf>>;

type StoredCounts = {
  readonly consumer: string;
  /** All records, and those that were due by `lateByMs`. */
  readonly all: Count;
  readonly late: number;
  readonly lateByMs: number;
  /** The records that are due first. */
  readonly sample: readonly StoredRetryRow[];
};

/** A message that has not failed waits as planned until it is due. */
const waitSinceMs = ({ failures, createdAtMs, dueAtMs, waitsUntilMs }: StoredRetryRow): number =>
  failures > 0 ? createdAtMs : Math.max(createdAtMs, dueAtMs, waitsUntilMs);

/** A replay also queues messages that have had an attempt, and their dedup records count them. */
const awaitsFirstAttempt = ({ isQueued, waitsUntilMs }: StoredRetryRow): boolean =>
  isQueued && waitsUntilMs === 0;

/**
 * No index tells messages from timers, so their shares are taken from the sample. The result is
 * exact if the sample is complete, or if all records are of one kind.
 */
export function storedRetriesOf(counts: StoredCounts) {
  const { consumer, all, late, lateByMs, sample } = counts;
  const scaled = (total: number, part: readonly unknown[], whole: readonly unknown[]) =>
    whole.length === 0 ? 0 : Math.round((total * part.length) / whole.length);
  const isLate = ({ dueAtMs }: StoredRetryRow) => dueAtMs <= lateByMs;
  const messages = sample.filter(({ key }) => key !== undefined);
  const overdue = messages.filter((row) => isLate(row) && row.waitsUntilMs <= lateByMs);
  const overdueAttempts = overdue.filter((row) => !awaitsFirstAttempt(row));
  return {
    consumer,
    count: scaled(all.count, messages, sample),
    isMore: all.isMore,
    /** Those that are so late that no dedup record counts them as retrying. */
    overdue: scaled(late, overdue, sample.filter(isLate)),
    /** The overdue ones that are not queued. */
    overdueAttempts: scaled(late, overdueAttempts, sample.filter(isLate)),
    /** The queued messages among those that were read. */
    queuedInSample: messages.filter(awaitsFirstAttempt).length,
    /** The sample is cut, and has a message of an ordering key. */
    mayHaveMoreQueued: all.count > sample.length && messages.some(({ queue }) => queue !== ''),
    /** The start of the longest wait among the retries that were read. */
    sinceMs: messages.length > 0 ? Math.min(...messages.map(waitSinceMs)) : undefined,
  };
}

/**
 * Adds a consumer's stored retries to the count of its dedup records. A stored retry has such a
 * record, and must not count twice, unless it is overdue or queued behind its ordering key.
 *
 * No index has the queued messages. Beyond the sample, they are the stored retries that neither have
 * a record nor are overdue.
 * @param recorded `undefined` if the dedup records cannot be counted
 */
export function withStored(
  recorded: Count | undefined,
  stored: readonly StoredRetries[],
): { readonly retrying: Count | undefined; readonly queued: Count } {
  const sumOf = (part: 'count' | 'overdue' | 'overdueAttempts' | 'queuedInSample') =>
    stored.reduce((sum, one) => sum + one[part], 0);
  if (sumOf('count') === 0) return { retrying: recorded, queued: { count: 0, isMore: false } };
  const withoutRecord = Math.max(
    sumOf('overdue'),
    sumOf('overdueAttempts') + sumOf('queuedInSample'),
  );
  const retrying = {
    count: Math.max((recorded?.count ?? 0) + withoutRecord, sumOf('count')),
    isMore: (recorded?.isMore ?? true) || stored.some(({ isMore }) => isMore),
  };
  const mayHaveMore = stored.some(({ mayHaveMoreQueued }) => mayHaveMoreQueued);
  const count =
    mayHaveMore && recorded && !recorded.isMore
      ? retrying.count - recorded.count - sumOf('overdueAttempts')
      : sumOf('queuedInSample');
  return { retrying, queued: { count, isMore: mayHaveMore && retrying.isMore } };
}
