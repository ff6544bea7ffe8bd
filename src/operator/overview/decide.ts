import type { Count, LimitedRows } from '../../shared/backends/store/inspection.ts';
import { malformed } from '../../shared/core/errors.ts';
import { consumerIn, encodeName } from '../../shared/core/message.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { OverviewRow } from './overview.ts';

/** A row before its counts are read. `id` sorts as the ids of the consumer's records do. */
export type OverviewSubject = Pick<OverviewRow, 'consumer' | 'name' | 'registered'> & {
  readonly id: string;
};

const subjectOf = (consumer: string, registered?: RegisteredSubscription): OverviewSubject => ({
  id: `${encodeName(consumer, 'the consumer')}~${registered?.name ?? ''}`,
  consumer,
  name: registered?.name || consumer,
  registered,
});

/** @throws MALFORMED_MESSAGE for a string that no page returned */
export function consumerOfPage(after: string): string {
  const consumer = consumerIn(after);
  if (!consumer) throw malformed('invalid page cursor');
  return consumer;
}

/** The rows that follow `after`: the registered subscriptions, and the other consumers. */
export function subjectsOf(
  registered: readonly RegisteredSubscription[],
  consumers: readonly string[],
  after = '',
): OverviewSubject[] {
  const known = new Set(registered.map(({ consumer }) => consumer));
  const others = [...new Set(consumers)].filter((consumer) => !known.has(consumer));
  return [
    ...registered.map((one) => subjectOf(one.consumer, one)),
    ...others.map((consumer) => subjectOf(consumer)),
  ]
    .filter(({ id }) => id > after)
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/**
 * Firestore bills a count as one read for each 1,000 index entries, and a count looks one beyond
 * its limit.
 */
const countedPerRead = 1_000;
export const countedInOneRead = countedPerRead - 1;

/**
 * The highest limit at which `counts` counts take no more than `reads`. None can find more than the
 * total of its kind.
 */
export function limitWithin(reads: number, counts: readonly Count[], most: number): number {
  const cost = counts.reduce((sum, { count }) => sum + Math.ceil((count + 1) / countedPerRead), 0);
  return cost <= reads
    ? most
    : Math.min(Math.max(Math.floor(reads / counts.length), 1) * countedPerRead - 1, most);
}

export const isAny = <Total extends Count>(total: Total | undefined): total is Total =>
  total !== undefined && total.count > 0;

/** Whether a subscription keeps its dedup records in the database. */
export const hasCountableRecords = (registered: RegisteredSubscription | undefined): boolean =>
  !registered || registered.keys === 'database' || registered.keys === 'two-tier';

/** The rows of a list that belong to a consumer. */
export const shareOf = <Row extends { readonly consumer: string }>(
  { rows, isMore }: LimitedRows<Row>,
  consumer: string,
): LimitedRows<Row> => ({ rows: rows.filter((row) => row.consumer === consumer), isMore });

export const countOf = ({ rows, isMore }: LimitedRows<unknown>): Count => ({
  count: rows.length,
  isMore,
});

/** A stored record may lack the field that a count reads, and is then only in the list. */
export const largerOf = (counted: Count | undefined, listed: Count): Count | undefined =>
  counted && (listed.count > counted.count ? listed : counted);

/** The length of a list: counted if the list is cut, and a lower bound only without an index. */
export const lengthOf = async (
  list: LimitedRows<unknown>,
  count: () => Promise<Count | undefined>,
): Promise<Count> => (list.isMore && largerOf(await count(), countOf(list))) || countOf(list);

export const sumOf = (counts: readonly Count[]): Count => ({
  count: counts.reduce((sum, { count }) => sum + count, 0),
  isMore: counts.some(({ isMore }) => isMore),
});

/**
 * Adds retries that no dedup record shows. Where the other retrying messages cannot be counted,
 * these are a lower bound.
 */
export const withUncounted = (
  retrying: Count | undefined,
  ...others: readonly (Count | undefined)[]
): Count | undefined =>
  others.reduce(
    (sum, other) =>
      other?.count
        ? { count: (sum?.count ?? 0) + other.count, isMore: (sum?.isMore ?? true) || other.isMore }
        : sum,
    retrying,
  );
