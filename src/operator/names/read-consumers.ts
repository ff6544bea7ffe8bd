import type {
  ConsumerStream,
  LimitedRows,
  Queries,
} from '../../shared/backends/store/inspection.ts';

export const maxConsumers = 40;

/** The toolkit's own consumers, which hold no user's keys. */
export const isOwnConsumer = (consumer: string): boolean =>
  /^ptk-(check|delay|release)$/.test(consumer);

/**
 * The known consumers, then those with a cursor, a parked message or a dedup record; 40 at most.
 */
export const consumersIn = async (
  queries: Queries,
  known: readonly string[] = [],
): Promise<readonly string[]> =>
  (await searchConsumers(queries, known, maxConsumers)).rows.slice(0, maxConsumers);

/**
 * All known consumers, and up to `most` from each of three places in the store, at one read each.
 */
export async function searchConsumers(
  queries: Queries,
  known: readonly string[],
  most: number,
): Promise<LimitedRows<string>> {
  const found = await Promise.all([
    queries.cursorConsumers(most),
    // A consumer may have parked messages before it has a cursor.
    longestUnswept(queries, most).then((rows) => rows.map(({ consumer }) => consumer)),
    queries.recordConsumers(most),
  ]);
  const others = found.flat().filter((consumer) => !isOwnConsumer(consumer));
  return {
    rows: [...new Set([...known, ...others.sort()])],
    isMore: found.some(({ length }) => length >= most),
  };
}

/** For each consumer, the stream that has waited longest for a sweep. */
export const longestUnswept = (queries: Queries, most: number) =>
  firstOfEach<ConsumerStream>(most, (after) => queries.parkedByDueTime(after?.consumer ?? '', 1));

/** The first row of up to `most` groups. `next` skips the rest of the group of `after`. */
export async function firstOfEach<Row>(
  most: number,
  next: (after: Row | undefined) => Promise<readonly Row[]>,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  while (rows.length < most) {
    const [row] = await next(rows.at(-1));
    if (!row) break;
    rows.push(row);
  }
  return rows;
}
